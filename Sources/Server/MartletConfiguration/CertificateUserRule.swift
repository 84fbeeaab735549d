package import Certificates

/// Finds a user's name in a client's certificate (`--client-cert-user`): `uri:spiffe://example.org/sa/*`.
package struct CertificateUserRule: Equatable, Sendable {
    private enum Field: String, CaseIterable {
        case commonName = "cn"
        case dns, uri
    }

    private var field = Field.commonName
    /// What stands before and after the star.
    private var prefix = ""
    private var suffix = ""

    /// etcd's only rule.
    package static let commonName = CertificateUserRule()

    package static func list(parsing text: String) throws(ConfigurationError) -> [CertificateUserRule] {
        try FlagText.list(text).map { rule throws(ConfigurationError) in
            let pattern = rule.drop { $0 != ":" }.dropFirst().split(separator: "*", omittingEmptySubsequences: false)
            guard let field = Field(rawValue: String(rule.prefix { $0 != ":" })), pattern.count == 2 else {
                throw ConfigurationError(
                    "\"\(rule)\" is no rule; write cn:, dns: or uri: and a pattern with one star for the user's name, "
                        + "as in dns:*.clients.example.org")
            }
            let parts = pattern.map { field == .dns ? $0.lowercased() : String($0) }
            return CertificateUserRule(field: field, prefix: parts[0], suffix: parts[1])
        }
    }

    /// What the star matches in the first name that fits, as UTF-8.
    package func user(in subject: CertificateSubject) -> [UInt8]? {
        switch field {
        case .commonName: match(subject.commonName, separator: nil)
        case .dns: subject.dnsNames.lazy.compactMap { match($0.lowercased(), separator: UInt8(ascii: ".")) }.first
        case .uri: subject.uris.lazy.compactMap { match($0, separator: UInt8(ascii: "/")) }.first
        }
    }

    /// A star within a pattern matches one label or segment. A star alone matches the whole name.
    private func match(_ name: String, separator: UInt8?) -> [UInt8]? {
        guard name.utf8.starts(with: prefix.utf8), name.utf8.reversed().starts(with: suffix.utf8.reversed()) else {
            return nil
        }
        let user = Array(name.utf8.dropFirst(prefix.utf8.count).dropLast(suffix.utf8.count))
        if let separator, user.count < name.utf8.count, user.contains(separator) { return nil }
        return user.isEmpty ? nil : user
    }
}
