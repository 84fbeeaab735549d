import TransportSecurity

/// Which web pages may send requests (CORS), and which host names requests may have.
package struct AccessRules: Sendable {
    package enum Allowed: Equatable, Sendable {
        case everything
        case only(Set<String>)

        func allows(_ text: String) -> Bool {
            switch self {
            case .everything: true
            case .only(let allowed): allowed.contains(text)
            }
        }
    }

    package var origins = Allowed.everything
    package var hosts = Allowed.everything

    package init(origins: Allowed = .everything, hosts: Allowed = .everything) {
        self.origins = origins
        self.hosts = hosts
    }

    /// The CORS fields of an answer, which tell a browser what it may do.
    package func fields(for request: HTTPRequest) -> [(name: String, value: String)] {
        let origin: String
        switch origins {
        case .everything: origin = "*"
        case .only(let allowed):
            guard let asked = request.field("origin"), allowed.contains(asked) else { return [] }
            origin = asked
        }
        return [
            ("access-control-allow-methods", "POST, GET, OPTIONS, PUT, DELETE"),
            ("access-control-allow-origin", origin),
            ("access-control-allow-headers", "accept, content-type, authorization"),
        ]
    }

    package func refusal(of request: HTTPRequest) -> HTTPResponse? {
        let authority = request.field("host") ?? request.field(":authority") ?? ""
        return refusal(ofHost: authority, request) ?? refusal(ofOtherOrigin: authority, request)
    }

    /// Keeps pages of other sites from writing (CVE-2018-1098), unless the operator has named their origin.
    ///
    /// A browser posts forms and opens WebSockets without asking the server first, and adds the password or the
    /// certificate of its user. So "every origin" allows only scripts that bring their own token, or need none.
    private func refusal(ofOtherOrigin authority: String, _ request: HTTPRequest) -> HTTPResponse? {
        guard let origin = request.field("origin"), !origin.hasSuffix("://" + authority),
            request.field("sec-fetch-site") != "same-origin",
            !["GET", "HEAD", "OPTIONS"].contains(request.method) || request.field("upgrade") != nil
        else { return nil }
        if origins == .everything {
            let type = request.field("content-type")?.lowercased() ?? ""
            let isForm =
                request.method == "POST" && request.field("upgrade") == nil && !type.hasPrefix("application/json")
            let authorization = request.field("authorization")
            let isSignedInByBrowser = request.hasPassword || authorization == nil && request.client?.certificate != nil
            guard isSignedInByBrowser || isForm && authorization == nil else { return nil }
        } else if origins.allows(origin) {
            return nil
        }
        return .text(403, "Pages of another origin may send this request only if --cors names that origin.")
    }

    /// Refuses requests for other host names. A page whose own host name was changed to point here would use that name
    /// (DNS rebinding, CVE-2018-5702). With TLS, the browser notices that by the certificate.
    private func refusal(ofHost authority: String, _ request: HTTPRequest) -> HTTPResponse? {
        let host = Self.hostName(authority)
        guard !hosts.allows(host), request.client?.isSecure != true else { return nil }
        return .text(
            421,
            "The host \"\(host)\" that was asked for is not one of this server's names (--host-whitelist), so the "
                + "request was refused: it may come from a page that abuses a name it does not own (CVE-2018-5702).")
    }

    /// The host without its port. IPv6 addresses lose their brackets.
    package static func hostName(_ text: String) -> String {
        if text.hasPrefix("["), let close = text.firstIndex(of: "]") {
            return String(text[text.index(after: text.startIndex)..<close])
        }
        guard let colon = text.firstIndex(of: ":"), text[text.index(after: colon)...].allSatisfy(\.isNumber) else {
            return text
        }
        return String(text[..<colon])
    }
}
