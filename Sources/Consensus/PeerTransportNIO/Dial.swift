internal import NIOCore
internal import NIOPosix
internal import PeerTransport
internal import SocketSupport

/// One attempt to connect to one endpoint. Use it only on its event loop.
final class Dial: @unchecked Sendable {
    /// There are several if a name has several addresses.
    private var channels: [any Channel] = []
    private var isCancelled = false

    /// Starts the attempt. It calls `completion` exactly once on the event loop, and never before this initializer
    /// returns.
    init(
        _ endpoint: Endpoint, eventLoop: any EventLoop, options: NIOPeerTransportOptions,
        completion: @escaping (Result<any Channel, any Error>) -> Void
    ) {
        let configure = options.configureChannel
        ClientBootstrap(group: eventLoop)
            .connectTimeout(options.timings.connectTimeout)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(
                .recvAllocator,
                value: AdaptiveRecvByteBufferAllocator(
                    minimum: 1_024, initial: 4_096, maximum: options.limits.readBytes)
            )
            .channelInitializer { channel in
                eventLoop.makeCompletedFuture {
                    guard !self.isCancelled else { throw CloseReason.stopped }
                    self.channels.append(channel)
                    channel.retransmitSteadily()
                    try configure?(channel, .dialled(host: endpoint.host, isSecure: endpoint.isSecure))
                }
            }
            .dial(host: endpoint.host, port: endpoint.port, socketPath: endpoint.socketPath, on: eventLoop)
            .assumeIsolated()
            .whenComplete { completion(self.outcome($0)) }
    }

    /// Cancels the attempt, which then fails soon.
    func cancel() {
        isCancelled = true
        for channel in channels { channel.close(promise: nil) }
    }

    private func outcome(_ result: Result<any Channel, any Error>) -> Result<any Channel, any Error> {
        channels = []
        guard isCancelled, case .success(let channel) = result else { return result }
        channel.close(promise: nil)
        return .failure(CloseReason.stopped)
    }
}

extension Channel {
    /// TCP doubles its pause after each lost segment, so a link stays silent for up to as long again as it was cut.
    /// This keeps the first six pauses at their minimum while little is in flight. A system without it just goes on.
    func retransmitSteadily() {
        let thinLinearTimeouts = NIOBSDSocket.Option(rawValue: 16)
        try? syncOptions?.setOption(.tcpOption(thinLinearTimeouts), value: 1)
    }
}
