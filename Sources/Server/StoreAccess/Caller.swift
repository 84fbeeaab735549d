package import TransportSecurity

/// Who asks something of the store. What somebody may do is decided by it, in ``StoreClient`` and ``StoreView``, and
/// nowhere else.
package enum Caller: Sendable {
    /// This member's own work: alarms, compaction by the clock, checks of services, its place in the cluster.
    case member
    /// A client at one of its ports. Without credentials, it is anonymous.
    case client((any Credentials)?)
    /// A user whom the operator has named, where a protocol cannot say who asks.
    case user(String)

    package static var anonymous: Caller { .client(nil) }
}

/// What a request says about who makes it. Nothing asks for it unless there are users, limits or an audit log.
package protocol Credentials: AnyObject, Sendable {
    /// Nil if there is none. An empty token counts as a token.
    var token: String? { get }
    /// The connection, with its address and certificate.
    var client: RemoteClient? { get }
    /// Whether the request came through the JSON gateway.
    var isForwarded: Bool { get }
    /// The gRPC method, or the HTTP method and path.
    var route: String { get }
}

package enum BearerToken {
    /// What a field says, with or without the word `Bearer` before the token.
    package static func token(_ field: String) -> String {
        field.hasPrefix("Bearer ") ? String(field.dropFirst("Bearer ".count)) : field
    }
}
