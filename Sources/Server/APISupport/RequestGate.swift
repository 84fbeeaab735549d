import Certificates
import Encodings
package import HTTPServer
import MartletConfiguration
package import NIOCore
package import StoreAccess
import TransportSecurity

/// What each HTTP request passes before its route.
///
/// The gate replaces `Authorization: Basic` (RFC 7617) by the user's token, so that routes know only tokens. Then it
/// counts the request against the limits.
package struct RequestGate: Sendable {
    package enum RouteKind: Sendable {
        /// Health, metrics and the version. Everybody gets an answer.
        case open
        /// The request becomes a gRPC call, and is counted as one.
        case gateway
        case other
    }

    private let store: LocalStore
    private let access: AccessRules
    private let kind: @Sendable (_ path: String) -> RouteKind

    package init(store: LocalStore, access: AccessRules, kind: @escaping @Sendable (_ path: String) -> RouteKind) {
        self.store = store
        self.access = access
        self.kind = kind
    }

    /// Nil if the request goes on as it is.
    package func pass(_ request: HTTPRequest, on eventLoop: any EventLoop) -> EventLoopFuture<HTTPRequest>? {
        guard store.hasUsers || store.security.isObserving, kind(request.path) != .open else { return nil }
        let client = store.client(on: eventLoop)
        var request = request
        guard store.hasUsers, let place = request.fields.firstIndex(where: { $0.name.lowercased() == "authorization" }),
            let (name, password) = Self.login(in: request.fields[place].value)
        else {
            request.refusal = refusal(of: request, client)
            return request.refusal == nil ? nil : eventLoop.makeSucceededFuture(request)
        }
        let passing = eventLoop.makePromise(of: HTTPRequest.self)
        client.knownToken(name, password: password, as: request.caller) { result in
            switch result {
            case .success(let token):
                request.fields[place].value = "Bearer " + token
                request.hasPassword = true
                request.refusal = refusal(of: request, client)
            case .failure(let error): request.refusal = APIError(error).answering(request).response
            }
            passing.succeed(request)
        }
        return passing.futureResult
    }

    private func refusal(of request: HTTPRequest, _ client: StoreClient) -> HTTPResponse? {
        let isForGateway = kind(request.path) == .gateway
        let refusal = access.refusal(of: request) ?? (isForGateway ? refusal(ofCertificate: request) : nil)
        if refusal != nil || !isForGateway, let error = client.admit(request.caller, isNewWork: request.isNewWork) {
            return APIError(error).response
        }
        if let refusal { client.record("request", of: request.caller, refusal: String(buffer: refusal.body)) }
        return refusal
    }

    private func refusal(ofCertificate request: HTTPRequest) -> HTTPResponse? {
        // etcd's gateway refuses a certificate with a common name, so a proxy that has one cannot lend its rights to
        // its clients. The console marks its requests: there the certificate is that of the browser's user.
        guard store.hasUsers, let subject = request.client?.certificate, request.field("x-requested-with") == nil,
            store.security.certificateUsers.first(where: { $0.user(in: subject) != nil }) == .commonName
        else { return nil }
        return .text(
            400, "CommonName of client sending a request against gateway will be ignored and not used as expected")
    }

    /// Name and password; nil if it is something else, which is no token either.
    private static func login(in field: String) -> (name: String, password: String)? {
        let parts = field.split(separator: " ", maxSplits: 1)
        guard parts.count == 2, parts[0].lowercased() == "basic", let bytes = Base64.decode(parts[1].utf8),
            let text = String(validating: bytes, as: UTF8.self), let colon = text.utf8.firstIndex(of: UInt8(ascii: ":"))
        else { return nil }
        return (String(text[..<colon]), String(text[text.utf8.index(after: colon)...]))
    }
}

extension HTTPRequest {
    /// Whether the request reads or adds keys.
    fileprivate var isNewWork: Bool { method != "DELETE" && (path.hasPrefix("/key/") || path.hasPrefix("/riot")) }
}
