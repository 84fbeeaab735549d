import NIOCore

/// What each user, or each address, may ask of one member (`--user-limits`, `--address-limits`).
///
///     requests=1000,bytes=10MiB;backup:bytes=1GiB;root:none
package struct ClientLimits: Equatable, Sendable {
    package enum Resource: String, CaseIterable, Sendable {
        /// Per second.
        case requests, bytes
        /// At a time.
        case watches, connections
    }

    /// A resource that is missing has no limit.
    package typealias Rule = [Resource: Int]

    private var general = Rule()
    private var named: [String: Rule] = [:]

    private static let units = [
        "": 1, "KB": 1_000, "MB": 1_000_000, "GB": 1_000_000_000, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30,
    ]

    package init() {}

    package init(parsing text: String) throws(ConfigurationError) {
        for rule in text.split(separator: ";").map(\.trimmed) where !rule.isEmpty {
            // The last colon, because an IPv6 address has some of its own.
            if let colon = rule.lastIndex(of: ":") {
                named[rule[..<colon].trimmed] = try Self.rule(rule[colon...].dropFirst().trimmed)
            } else {
                general.merge(try Self.rule(rule)) { $1 }
            }
        }
    }

    /// For addresses, which may be written in several ways.
    init(parsingAddresses text: String) throws(ConfigurationError) {
        try self.init(parsing: text)
        let written = named
        named = [:]
        for (name, rule) in written {
            guard let address = (try? SocketAddress(ipAddress: name, port: 0))?.ipAddress else {
                throw ConfigurationError("\"\(name)\" is no IP address; write a rule as 10.0.0.7:requests=100")
            }
            named[address] = rule
        }
    }

    private static func rule(_ text: String) throws(ConfigurationError) -> Rule {
        var rule = Rule()
        for item in FlagText.list(text) where text != "none" {
            let resource: Resource = try FlagText.choice(item.prefix { $0 != "=" }.trimmed)
            let amount = item.drop { $0 != "=" }.dropFirst().trimmed
            let digits = amount.prefix(while: \.isNumber)
            guard let number = UInt32(digits), number > 0, let unit = units[amount.dropFirst(digits.count).trimmed],
                unit == 1 || resource == .bytes
            else {
                throw ConfigurationError(
                    "\"\(item)\" needs a number above 0, as in requests=1000,bytes=10MiB; leave it out for no limit")
            }
            rule[resource] = Int(number) * unit
        }
        return rule
    }

    package var isEmpty: Bool { general.isEmpty && named.isEmpty }

    /// A rule with a name replaces the general one as a whole.
    package func rule(for name: String) -> Rule { named[name] ?? general }
}
