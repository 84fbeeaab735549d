import Foundation
package import Logging
package import MartletConfiguration
package import NIOCore
import Synchronization
import TransportSecurity

/// The limit of this process's descriptors, and how many of them are reserved.
package enum DescriptorLimit {
    /// How many descriptors are reserved for the log, the engine, the other members and the checks of services, so that
    /// clients cannot take them. It is at least 150, as in etcd, and more if the limit is high.
    package static func reserved(of limit: Int) -> Int { max(150, limit / 16) }

    /// How many of the reserved descriptors may be used by connections to the port for members. Connections that send
    /// nothing are closed soon, but until then each one needs a descriptor.
    package static var forMembers: Int {
        reserved(of: current().map { Int(clamping: $0.rlim_cur) } ?? usual) / 2
    }

    /// With a lower limit, there would be no room for clients.
    package static let least = 256
    /// With a lower limit, a warning is logged.
    private static let usual = 4_096

    private static let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)

    private static func current() -> rlimit? {
        var limit = rlimit()
        return getrlimit(resource, &limit) == 0 ? limit : nil
    }

    /// Raises the limit to the maximum that the system allows. The initial limit of a shell or a container is meant for
    /// programs that use `select`.
    /// - Returns: the limit.
    package static func raise(_ logger: Logger) throws(ConfigurationError) -> Int {
        guard var limit = current() else { return usual }
        if limit.rlim_cur < limit.rlim_max {
            var raised = limit
            raised.rlim_cur = limit.rlim_max
            if setrlimit(resource, &raised) == 0 { limit = raised }
        }
        let count = Int(clamping: limit.rlim_cur)
        guard count >= least else {
            throw ConfigurationError(
                "this process may open \(count) files and connections, and needs at least \(least); raise the limit "
                    + "(ulimit -Hn, or LimitNOFILE= in a unit of systemd)")
        }
        if count < usual {
            logger.warning(
                """
                this process may open few files and connections; raise the limit (ulimit -Hn, or LimitNOFILE= in a \
                unit of systemd) where many clients come
                """,
                metadata: ["limit": "\(count)", "clients": "\(count - reserved(of: count))"])
        }
        return count
    }
}

/// Limits the number of open connections. Further clients wait in the port's queue until another connection is closed.
/// Without this, clients could take the descriptors that the log and the other members need.
package final class ConnectionLimit: Sendable {
    private struct State {
        var count = 0
        /// Only of addresses that have a limit.
        var countsByHost: [String: Int] = [:]
        var waiting: [@Sendable () -> Void] = []
        var saidAt: NIODeadline?
    }

    private let countMax: Int
    private let addresses: ClientLimits
    private let logger: Logger
    private let state = Mutex(State())
    private static let saidAgainAfter = TimeAmount.minutes(1)

    package init(countMax: Int, addresses: ClientLimits = ClientLimits(), logger: Logger) {
        self.addresses = addresses
        self.countMax = countMax
        self.logger = logger
    }

    /// As many as there are descriptors for, and as fit into half of the memory while they are idle.
    package static func countMax(descriptors: Int, memoryBytes: Int) -> Int {
        let idleBytes = 32 << 10
        return min(descriptors - DescriptorLimit.reserved(of: descriptors), memoryBytes / 2 / idleBytes)
    }

    package var count: Int { state.withLock { $0.count } }

    /// Sets up a listening channel, on its event loop.
    package func configure(_ listener: any Channel) throws {
        try Self.backOff(listener)
        try listener.pipeline.syncOperations.addHandler(ConnectionLimitHandler(self))
    }

    /// If the system has no free descriptors, accepting is tried again after a second instead of at once.
    package static func backOff(_ listener: any Channel) throws {
        try listener.pipeline.syncOperations.addHandler(AcceptBackoffHandler(shouldForwardIOErrorCaught: false))
    }

    /// Whether there is room for one more connection. If not, `body` is called when one was closed.
    fileprivate func hasRoom(orLater body: @escaping @Sendable () -> Void) -> Bool {
        let (hasRoom, isNews) = state.withLock { state in
            if state.count < countMax { return (true, false) }
            state.waiting.append(body)
            let now = NIODeadline.now()
            let isNews = state.saidAt.map { now - $0 > Self.saidAgainAfter } ?? true
            if isNews { state.saidAt = now }
            return (false, isNews)
        }
        if isNews {
            logger.warning(
                "no more connections are accepted until others are closed: open files or memory allow no more",
                metadata: ["connections": "\(countMax)"])
        }
        return hasRoom
    }

    /// Whether the connection's address may have one more.
    ///
    /// A connection over the limit learns the reason from the answer to its first request, so it has to be accepted.
    /// Beyond twice the limit, connections are closed at once: silent ones would take all descriptors otherwise.
    fileprivate func admits(_ connection: any Channel) -> Bool {
        guard !addresses.isEmpty, let host = RemoteClient.host(of: connection),
            let limit = addresses.rule(for: host)[.connections]
        else { return true }
        connection.closeFuture.whenComplete { [self] _ in add(-1, to: host) }
        return add(1, to: host) <= 2 * limit
    }

    @discardableResult
    private func add(_ change: Int, to host: String) -> Int {
        state.withLock { state in
            let count = state.countsByHost[host, default: 0] + change
            state.countsByHost[host] = count == 0 ? nil : count
            return count
        }
    }

    fileprivate func opened() { state.withLock { $0.count += 1 } }

    fileprivate func closed() {
        let waiting = state.withLock { state in
            state.count -= 1
            defer { state.waiting = [] }
            return state.waiting
        }
        for body in waiting { body() }
    }
}

private final class ConnectionLimitHandler: ChannelDuplexHandler {
    typealias InboundIn = any Channel
    typealias InboundOut = any Channel
    typealias OutboundIn = Never

    private let limit: ConnectionLimit

    init(_ limit: ConnectionLimit) { self.limit = limit }

    func read(context: ChannelHandlerContext) {
        let held = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        let eventLoop = context.eventLoop
        let hasRoom = limit.hasRoom {
            eventLoop.execute {
                let (handler, context) = held.value
                handler.read(context: context)
            }
        }
        if hasRoom { context.read() }
    }

    /// Makes the system check from time to time whether the client still exists. If a client's machine disappears, no
    /// packet says so, and its watches would wait forever. (Unix sockets do not have these options, and do not need
    /// them.)
    private func keepAlive(_ connection: any Channel) {
        _ = connection.setOption(.socketOption(.so_keepalive), value: 1)
        for (option, seconds) in [(TCP_KEEPIDLE, 30), (TCP_KEEPINTVL, 15)] {
            _ = connection.setOption(.tcpOption(NIOBSDSocket.Option(rawValue: option)), value: seconds)
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let connection = unwrapInboundIn(data)
        guard limit.admits(connection) else { return connection.close(promise: nil) }
        limit.opened()
        keepAlive(connection)
        connection.closeFuture.whenComplete { [limit] _ in limit.closed() }
        context.fireChannelRead(data)
    }
}
