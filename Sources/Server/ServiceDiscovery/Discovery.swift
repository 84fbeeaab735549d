import DNS
import Encodings
package import Logging
package import NIOCore
import NIOPosix
package import ServerProcess
import SocketSupport
package import StoreAccess
import Synchronization

/// Service discovery of one member: its routes, and, where they are asked for, its checks and its DNS, each with a
/// thread of its own.
package final class Discovery: Sendable {
    package let routes: ServiceRoutes
    private let checks: CheckRunner?
    private let checkGroup: MultiThreadedEventLoopGroup?
    private let dns: DNSServer?
    private let logger: Logger

    package init(
        _ options: DiscoveryOptions, dns: ServiceDNS?, store: LocalStore, eventLoops: [any EventLoop], logger: Logger,
        limits: DiscoveryLimits = DiscoveryLimits()
    ) {
        self.logger = logger
        let registrar = ServiceRegistrar(
            layout: ServiceLayout(
                domain: options.dnsDomain.split(separator: ".").map(String.init), dnsTTL: options.dnsTTL),
            limits: limits, checksAreOn: options.checksAreOn)
        routes = ServiceRoutes(
            store: store, registrar: registrar, limits: limits, eventLoops: eventLoops)
        dns?.answer(from: store)
        self.dns = dns?.server
        if options.checksAreOn {
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            checkGroup = group
            checks = CheckRunner(
                store: store, registrar: registrar, eventLoop: group.next(), logger: logger)
        } else {
            checkGroup = nil
            checks = nil
        }
    }

    package func start() {
        checks?.start()
        for address in dns?.addresses ?? [] {
            logger.info("serving DNS", metadata: ["address": "\(address.text)"])
        }
    }

    /// Nothing is begun after this.
    package func stop() {
        checks?.stop()
        dns?.stop()
    }

    /// Once the replica has stopped, and so has answered everything.
    package func shutdown() { try? checkGroup?.syncShutdownGracefully() }

    package var metrics: [MetricFamily] {
        var families: [MetricFamily] = []
        if let counters = dns?.responder.counters {
            families += [
                MetricFamily(.counter, "martlet_dns_questions_total", "Questions of DNS that came.") {
                    Double(counters.questions.load(ordering: .relaxed))
                },
                MetricFamily(
                    .counter, "martlet_dns_errors_total", "Questions of DNS that were answered with an error."
                ) { Double(counters.errors.load(ordering: .relaxed)) },
                MetricFamily(
                    .counter, "martlet_dns_dropped_total",
                    "Datagrams of DNS that were not answered: no questions, or too many of one address."
                ) { Double(counters.dropped.load(ordering: .relaxed)) },
                MetricFamily(
                    .counter, "martlet_dns_truncated_total", "Answers of DNS that were cut, to be asked for over TCP."
                ) { Double(counters.truncated.load(ordering: .relaxed)) },
            ]
        }
        if let counters = checks?.counters {
            families += [
                MetricFamily(
                    .gauge, "martlet_service_checks", "Instances of services that this member checks: the leader's."
                ) { Double(counters.checked.load(ordering: .relaxed)) },
                MetricFamily(
                    .counter, "martlet_service_checks_total", "Checks of instances that were made.",
                    samples: {
                        [
                            .init([("result", "failed")], Double(counters.failed.load(ordering: .relaxed))),
                            .init([("result", "passed")], Double(counters.passed.load(ordering: .relaxed))),
                        ]
                    }),
            ]
        }
        return families
    }
}
