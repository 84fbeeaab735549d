import DNS
import Encodings
package import Logging
import MVCC
package import MartletConfiguration
package import ServerProcess
import SocketSupport
import StoreAccess
import Synchronization

/// DNS of one member. Its ports are the member's own from the first moment of the start, as all others are. Until the
/// member may answer, resolvers are told to ask another one.
package final class ServiceDNS: Sendable {
    let server: DNSServer
    private let later: LaterStore

    /// nil where nobody wants DNS.
    /// - Throws: where it cannot listen.
    package init?(
        _ options: DiscoveryOptions, _ readiness: Readiness, logger: Logger,
        limits: DiscoveryLimits = DiscoveryLimits()
    ) throws(ConfigurationError) {
        guard !options.dnsListen.isEmpty else { return nil }
        let later = LaterStore()
        self.later = later
        var source = ServiceResolver.Source(as: options.dnsUser.map { .user($0) } ?? .anonymous) {
            readiness.isReached ? later.store.withLock { $0 } : nil
        }
        source.warn = { reason in
            logger.warning(
                """
                questions of DNS are refused, because this cluster has users: name one by --dns-user who may read the \
                keys below services/
                """, metadata: ["reason": "\(reason.message)"])
        }
        let resolver = ServiceResolver(
            domain: DNSName(options.dnsDomain), ttl: options.dnsTTL,
            source: source, limits: limits)
        do {
            server = try DNSServer(options.dnsListen, DNSResponder(zone: resolver.answer))
        } catch {
            let places = options.dnsListen.map(\.text).joined(separator: ",")
            throw ConfigurationError(
                "cannot listen on \(places) for DNS: \(SocketFailure.text(error)); "
                    + "choose another --dns-listen, or stop what listens there")
        }
    }

    func answer(from store: LocalStore) { later.store.withLock { $0 = store } }
}

private final class LaterStore: Sendable {
    let store = Mutex<LocalStore?>(nil)
}
