/// One row of ``ServerFlags``, the table of flags: a flag's name, its meaning, and the effect of its text.
struct ServerFlag: Sendable {
    enum Group: String, CaseIterable, Sendable {
        case member = "Member"
        case storage = "Storage (Martlet's own)"
        case clustering = "Clustering"
        case security = "Security"
        case auth = "Auth"
        case audit = "Audit and limits (Martlet's own)"
        case monitoring = "Profiling and monitoring"
        case logging = "Logging"
        case tracing = "Distributed tracing"
        case features = "Features"
        case services = "Service discovery"
        case unsafe = "Unsafe features"
        case file = "Configuration file"
        case older = "Of older versions of etcd"
    }

    enum Kind: Sendable {
        /// Without a value, it means true.
        case boolean
        /// Needs a value. The placeholder appears in the help.
        case value(String)
        /// As a flag it has the form `5s`. In etcd's files it is an integer in nanoseconds.
        case duration
        /// The value is optional and may be anything.
        case word
    }

    enum Effect: Sendable {
        /// Sets a value. Errors do not name the flag, because the parser adds it.
        case set(FlagValue.Setter)
        /// etcd has this flag, and this server will not support it. Any value but the default is refused, with advice
        /// what to do instead.
        case refused(String)
        /// etcd has this flag, and it would have no useful effect here. It is accepted, with a warning that gives this
        /// reason.
        case ignored(String)
    }

    let name: String
    let group: Group
    let kind: Kind
    /// The default, as in etcd. The help shows it.
    let defaultText: String
    let help: String
    let effect: Effect

    /// The environment variable without its prefix: `DATA_DIR` for `--data-dir`.
    var environmentSuffix: String { String(name.uppercased().map { $0 == "-" ? "_" : $0 }) }

    var mayStandAlone: Bool {
        switch kind {
        case .boolean, .word: true
        case .value, .duration: false
        }
    }

    var isAvailable: Bool {
        if case .set = effect { true } else { false }
    }
}

/// How a flag's text is parsed, and which property of the configuration it sets.
struct FlagValue: Sendable {
    typealias Setter = @Sendable (inout ConfigurationDraft, String) throws(ConfigurationError) -> Void
    typealias Reader<Value> = @Sendable (String) throws(ConfigurationError) -> Value
    typealias Place<Value> = WritableKeyPath<ConfigurationDraft, Value> & Sendable

    let kind: ServerFlag.Kind
    let set: Setter

    private init(kind: ServerFlag.Kind, set: @escaping Setter) {
        self.kind = kind
        self.set = set
    }

    /// Parses the text with a function of ``FlagText``, and stores the result.
    init<Value>(_ kind: ServerFlag.Kind, _ place: any Place<Value>, _ read: @escaping Reader<Value>) {
        self.init(kind: kind) { (draft, text) throws(ConfigurationError) in draft[keyPath: place] = try read(text) }
    }

    static func value<Value>(
        _ placeholder: String, _ place: any Place<Value>, _ read: @escaping Reader<Value>
    ) -> FlagValue {
        FlagValue(.value(placeholder), place, read)
    }

    static func boolean(_ place: any Place<Bool>) -> FlagValue { FlagValue(.boolean, place, FlagText.boolean) }

    static func duration(
        _ place: any Place<Duration>, _ read: @escaping Reader<Duration> = FlagText.duration
    ) -> FlagValue {
        FlagValue(.duration, place, read)
    }

    static func number<Number: FixedWidthInteger & Sendable>(
        _ placeholder: String, _ range: ClosedRange<Number>, _ place: any Place<Number>
    ) -> FlagValue {
        .value(placeholder, place) { (text) throws(ConfigurationError) in try FlagText.integer(text, range) }
    }

    static func text(_ placeholder: String, _ place: any Place<String>) -> FlagValue {
        .value(placeholder, place, FlagText.asItIs)
    }

    static func choice<Choice: RawRepresentable<String> & CaseIterable & Sendable>(
        _ placeholder: String, _ place: any Place<Choice>
    ) -> FlagValue {
        .value(placeholder, place, FlagText.choice)
    }

    /// Keeps the default if there are no URLs.
    static func urls(_ place: any Place<[ServerURL]>, _ read: @escaping Reader<[ServerURL]?>) -> FlagValue {
        .other(.value("urls")) { (draft, text) throws(ConfigurationError) in
            if let urls = try read(text) { draft[keyPath: place] = urls }
        }
    }

    /// Checks the text and ignores it. For flags that are accepted only for compatibility with etcd.
    static func unused<Value>(_ kind: ServerFlag.Kind, _ read: @escaping Reader<Value>) -> FlagValue {
        .other(kind) { (_, text) throws(ConfigurationError) in _ = try read(text) }
    }

    /// For flags that do more than set one value.
    static func other(_ kind: ServerFlag.Kind, _ set: @escaping Setter) -> FlagValue {
        FlagValue(kind: kind, set: set)
    }
}
