import Encodings

/// A URL on which a server listens or under which others find it: `http://host:port`, or `unix://path` for a socket on
/// this machine. `https` and `unixs` are the same with TLS.
package struct ServerURL: Hashable, Sendable, CustomStringConvertible {
    package enum Scheme: String, Sendable {
        case http
        case https
        case unix
        case unixs
    }

    package let scheme: Scheme
    /// A name or an address (IPv6 without brackets), or the path of a unix socket.
    package let host: String
    /// 0 for a unix socket.
    package let port: Int

    package init(host: String, port: Int, isSecure: Bool = false) {
        self.init(scheme: isSecure ? .https : .http, host: host, port: port)
    }

    package init(socketPath: String, isSecure: Bool = false) {
        self.init(scheme: isSecure ? .unixs : .unix, host: socketPath, port: 0)
    }

    private init(scheme: Scheme, host: String, port: Int) {
        self.scheme = scheme
        self.host = host
        self.port = port
    }

    package var description: String {
        "\(scheme.rawValue)://\(isSocket ? host : hostAndPort)"
    }

    /// Host and port as in a URL: `127.0.0.1:2379` or `[::1]:2379`. For a unix socket, it is `unix:/path`.
    package var hostAndPort: String {
        if isSocket { return "unix:\(host)" }
        return HostAndPort(host: host, port: port).text
    }

    /// The path of a unix socket; nil for other URLs.
    package var socketPath: String? { isSocket ? host : nil }

    private var isSocket: Bool { scheme == .unix || scheme == .unixs }

    /// Whether the URL uses TLS.
    package var isSecure: Bool { scheme == .https || scheme == .unixs }

    /// Parses one URL. Errors name the URL; the caller adds the flag.
    package init(parsing text: String) throws(ConfigurationError) {
        let quoted = "\"\(text)\""
        // The form that gRPC's clients use.
        if text.lowercased().hasPrefix("unix:"), !text.lowercased().hasPrefix("unix://") {
            self = try Self.socket(text.dropFirst("unix:".count), quoted)
            return
        }
        guard let schemeEnd = text.firstRange(of: "://") else {
            throw ConfigurationError("\(quoted) is not a URL; write it as http://host:port")
        }
        let name = text[..<schemeEnd.lowerBound].lowercased()
        let scheme: Scheme
        switch name {
        case "http": scheme = .http
        case "https": scheme = .https
        case "unix", "unixs":
            self = try Self.socket(text[schemeEnd.upperBound...], quoted, isSecure: name == "unixs")
            return
        default:
            throw ConfigurationError("\(quoted) has the scheme \"\(name)\"; use http://host:port")
        }
        var rest = text[schemeEnd.upperBound...]
        if rest.hasSuffix("/") { rest = rest.dropLast() }
        guard !rest.contains(where: { "/?#@".contains($0) }) else {
            throw ConfigurationError("\(quoted) has more than a host and a port; use http://host:port")
        }
        var host: String
        let portText: Substring
        if rest.hasPrefix("[") {
            guard let close = rest.firstIndex(of: "]") else {
                throw ConfigurationError("\(quoted) opens a bracket and does not close it; use http://[address]:port")
            }
            host = String(rest[rest.index(after: rest.startIndex)..<close])
            // In a URL, the percent sign before the name of an interface is escaped.
            if let zone = host.firstRange(of: "%25") { host.replaceSubrange(zone, with: "%") }
            let tail = rest[rest.index(after: close)...]
            guard tail.hasPrefix(":") else {
                throw ConfigurationError("\(quoted) has no port; use http://host:port")
            }
            portText = tail.dropFirst()
            guard IPAddressText.isIPv6(host[...]) else {
                throw ConfigurationError("\(quoted) has no IPv6 address between its brackets")
            }
        } else {
            guard let colon = rest.lastIndex(of: ":") else {
                throw ConfigurationError("\(quoted) has no port; use http://host:port")
            }
            host = String(rest[..<colon])
            portText = rest[rest.index(after: colon)...]
            guard !host.contains(":") else {
                throw ConfigurationError("\(quoted) has an IPv6 address without brackets; use http://[address]:port")
            }
        }
        guard !host.isEmpty else {
            throw ConfigurationError(
                "\(quoted) has no host; to listen on every address, use http://0.0.0.0:\(portText)")
        }
        guard host.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
            throw ConfigurationError("\(quoted) has a host with characters that no host has; use http://host:port")
        }
        guard portText.utf8.allSatisfy({ (0x30...0x39).contains($0) }), let port = Int(portText), port <= 65_535 else {
            throw ConfigurationError("\(quoted) has \"\(portText)\" for a port; a port is a number up to 65535")
        }
        self.init(scheme: scheme, host: host, port: port)
    }

    /// Parses `host:port` or a URL.
    init(parsingAddress text: String) throws(ConfigurationError) {
        try self.init(parsing: text.contains("://") ? text : "http://" + text)
    }

    /// A socket with an absolute path, or a path relative to the working directory. etcd also accepts `localhost:m1` as
    /// a path.
    private static func socket(
        _ path: Substring, _ quoted: String, isSecure: Bool = false
    ) throws(ConfigurationError) -> ServerURL {
        guard !path.isEmpty, !path.utf8.contains(0) else {
            throw ConfigurationError("\(quoted) names no unix socket; use unix:///path")
        }
        return ServerURL(socketPath: String(path), isSecure: isSecure)
    }

    /// Parses a list of URLs with commas between them. Duplicates and empty elements are ignored.
    package static func list(parsing text: String) throws(ConfigurationError) -> [ServerURL] {
        var urls: [ServerURL] = []
        for part in text.split(separator: ",").map(\.trimmed) where !part.isEmpty {
            let url = try ServerURL(parsing: part)
            if !urls.contains(url) { urls.append(url) }
        }
        guard !urls.isEmpty else { throw ConfigurationError("\"\(text)\" names no URL; write it as http://host:port") }
        return urls
    }

    /// Whether the server can listen on the host. That needs an address of this machine. A name would have to be looked
    /// up, and might belong to another machine.
    package var isBindable: Bool {
        isSocket || isLocalhost || IPAddressText.isIPv4(host[...]) || IPAddressText.isIPv6(host[...])
    }

    /// Whether only this machine can reach a port that listens here.
    var isLocal: Bool { isSocket || isLocalhost || host == "::1" || host.hasPrefix("127.") }

    package var isLocalhost: Bool { !isSocket && host.lowercased() == "localhost" }

    /// Whether this stands for every address of this machine. Both `0.0.0.0` and `::` include IPv4 and IPv6.
    package var isEveryAddress: Bool { !isSocket && ["0.0.0.0", "::"].contains(host) }
}

/// Recognises addresses without a name lookup.
enum IPAddressText {
    static func isIPv4(_ text: Substring) -> Bool {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        return parts.count == 4
            && parts.allSatisfy { part in
                (1...3).contains(part.utf8.count) && part.utf8.allSatisfy { (0x30...0x39).contains($0) }
                    && Int(part)! <= 255
            }
    }

    static func isIPv6(_ text: Substring) -> Bool {
        let address = text.split(separator: "%", maxSplits: 1, omittingEmptySubsequences: false)[0]
        guard address.contains(":") else { return false }
        var groups = address.split(separator: ":", omittingEmptySubsequences: false)
        if let last = groups.last, last.contains(".") {
            guard isIPv4(last) else { return false }
            groups[groups.count - 1] = "0"
            groups.append("0")
        }
        let doubled = address.contains("::")
        guard doubled ? groups.count <= 9 : groups.count == 8 else { return false }
        guard groups.allSatisfy({ $0.utf8.count <= 4 && $0.allSatisfy(\.isHexDigit) }) else { return false }
        let empty = groups.count(where: \.isEmpty)
        return doubled ? empty >= 1 && empty <= 3 : empty == 0
    }
}

extension StringProtocol {
    /// The text without blanks at its ends.
    package var trimmed: String {
        var slice = self[...]
        while let first = slice.first, first.isWhitespace { slice = slice.dropFirst() }
        while let last = slice.last, last.isWhitespace { slice = slice.dropLast() }
        return String(slice)
    }
}
