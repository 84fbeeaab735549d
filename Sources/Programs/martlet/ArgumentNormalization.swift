import ArgumentParser

/// Converts arguments as etcdctl accepts them (Go's cobra) into the form that ArgumentParser accepts. Global flags may
/// stand before the command, a boolean may have `=true` or `=false`, and the value of `-w` may follow without a space.
enum ArgumentNormalization {
    private static let globalsWithValue: Set<String> = [
        "--endpoints", "--write-out", "-w", "--command-timeout", "--dial-timeout", "--keepalive-time",
        "--keepalive-timeout", "--max-request-bytes", "--max-recv-bytes", "--cert", "--key", "--cacert", "--user",
        "--password", "--discovery-srv", "-d", "--discovery-srv-name",
    ]
    private static let booleans: Set<String> = [
        "--hex", "--debug", "--insecure-skip-tls-verify", "--prefix", "--from-key", "--keys-only", "--count-only",
        "--print-value-only", "--prev-kv", "--ignore-value", "--ignore-lease", "--range", "--cluster", "--learner",
        "--interactive", "-i", "--progress-notify", "--physical", "--keys", "--once", "--listen", "-l",
        "--auto-compact", "--auto-defrag", "--no-dest-prefix", "--skip-hash-check",
        "--mark-compacted", "--no-password", "--detail",
    ]
    /// Booleans whose default is true.
    private static let booleansByDefault: Set<String> = [
        "--insecure-transport", "--insecure-discovery", "--dest-insecure-transport",
    ]
    /// The commands for which `--prefix` has a value; for all others it is a boolean.
    private static let prefixWithValue: Set<String> = ["check", "make-mirror"]

    /// The command for which `--interactive` is true by default; for all others it is false.
    private static let interactiveByDefault = "user"

    /// The commands that have subcommands.
    static var groups: Set<String> {
        Set(
            Martlet.configuration.subcommands.filter { !$0.configuration.subcommands.isEmpty }
                .compactMap { $0.configuration.commandName })
    }

    static func normalize(_ arguments: [String]) -> [String] {
        let end = arguments.firstIndex(of: "--") ?? arguments.count
        let groups = groups
        let hasPrefixValue = arguments[..<end].contains(where: prefixWithValue.contains)
        let isInteractive = arguments[..<end].contains(interactiveByDefault)
        var rest = arguments[..<end].compactMap { argument in
            hasPrefixValue && argument.hasPrefix("--prefix=")
                ? argument : rewrite(argument, isInteractive: isInteractive)
        }[...]
        var path: [String] = []
        var leading: [String] = []
        while let argument = rest.first, path.count < 2 {
            if argument.hasPrefix("-") {
                let isKnown =
                    globalsWithValue.contains(argument) || booleans.contains(argument)
                    || booleansByDefault.contains(argument) || argument.contains("=")
                guard isKnown else { break }
                leading.append(rest.removeFirst())
                if globalsWithValue.contains(argument), !rest.isEmpty { leading.append(rest.removeFirst()) }
            } else if path.isEmpty || groups.contains(path[0]) {
                path.append(rest.removeFirst())
            } else {
                break
            }
        }
        return path + leading + rest + arguments[end...]
    }

    /// Converts one argument; nil if it can be left out, as `--prefix=false` can.
    private static func rewrite(_ argument: String, isInteractive: Bool) -> String? {
        if argument.hasPrefix("-w"), argument.count > 2 {
            let value = argument.dropFirst(2)
            return "--write-out=" + (value.hasPrefix("=") ? value.dropFirst() : value)
        }
        guard let equals = argument.firstIndex(of: "=") else { return argument }
        let flag = String(argument[..<equals])
        let isByDefault = booleansByDefault.contains(flag) || isInteractive && flag == "--interactive"
        guard isByDefault || booleans.contains(flag) else { return argument }
        guard let isOn = boolean(argument[argument.index(after: equals)...]) else { return argument }
        return isOn ? flag : isByDefault ? "--no-" + flag.dropFirst(2) : nil
    }

    /// As Go reads it; nil for other words.
    static func boolean(_ text: Substring) -> Bool? {
        switch text {
        case "true", "1", "t", "T", "TRUE", "True": true
        case "false", "0", "f", "F", "FALSE", "False": false
        default: nil
        }
    }
}
