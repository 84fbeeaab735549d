import NIOCore
import NIOHTTP1
import NIOWebSocket

/// Turns an HTTP/1.1 connection into a WebSocket (RFC 6455 section 4).
enum WebSocketHandshake {
    /// Whether the client asks for a WebSocket, even if its request is invalid.
    static func isAsked(by head: HTTPRequestHead) -> Bool {
        head.method == .GET && has("websocket", in: "upgrade", of: head) && has("upgrade", in: "connection", of: head)
    }

    private static func has(_ token: String, in name: String, of head: HTTPRequestHead) -> Bool {
        head.headers[canonicalForm: name].contains { $0.lowercased() == token }
    }

    /// A browser cannot set fields on a WebSocket. It names the protocols `Bearer, TOKEN` instead, as for etcd.
    static func token(in head: HTTPRequestHead) -> String? {
        guard isAsked(by: head) else { return nil }
        let protocols = head.headers[canonicalForm: "sec-websocket-protocol"]
        return protocols.count == 2 && protocols[0] == "Bearer" ? String(protocols[1]) : nil
    }

    /// The header of the answer that accepts the WebSocket; nil if the request is invalid.
    static func agreement(to head: HTTPRequestHead, on channel: any Channel) -> EventLoopFuture<HTTPHeaders?> {
        let chosen: HTTPHeaders = token(in: head) == nil ? [:] : ["Sec-WebSocket-Protocol": "Bearer"]
        let upgrader = NIOWebSocketServerUpgrader(
            shouldUpgrade: { channel, _ in channel.eventLoop.makeSucceededFuture(chosen) },
            upgradePipelineHandler: { channel, _ in channel.eventLoop.makeSucceededVoidFuture() })
        return upgrader.buildUpgradeResponse(channel: channel, upgradeRequest: head, initialResponseHeaders: [:])
            .map { $0 }
            .recover { _ in nil }
    }
}
