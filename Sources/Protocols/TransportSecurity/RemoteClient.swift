package import Certificates
package import NIOCore

/// The other end of an accepted connection. All requests of the connection share one object.
package final class RemoteClient: Sendable {
    /// The IP address; nil on a unix socket.
    package let host: String?
    package let port: Int?
    package let isSecure: Bool
    /// Whom the client's certificate names; nil without one.
    package let certificate: CertificateSubject?
    package let closeFuture: EventLoopFuture<Void>

    /// Call it on the channel's event loop, after the handshake.
    package init(_ channel: any Channel) {
        let handshake = try? channel.pipeline.syncOperations.handler(type: HandshakeHandler.self)
        host = Self.host(of: channel)
        port = channel.remoteAddress?.port
        isSecure = handshake != nil
        certificate = handshake?.subject
        closeFuture = channel.closeFuture
    }

    /// An IPv4 client has the same address on an IPv6 socket as on an IPv4 socket.
    package static func host(of channel: any Channel) -> String? {
        channel.remoteAddress?.ipAddress.map { $0.contains(".") ? String($0.trimmingPrefix("::ffff:")) : $0 }
    }
}
