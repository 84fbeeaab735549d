import MVCC
import MartletConfiguration
package import ServerProcess
package import StoreAccess

/// The metrics of users, limits and the audit log.
package enum SecurityMetrics {
    package static func families(_ store: LocalStore) -> [MetricFamily] {
        var families = [
            MetricFamily(.gauge, "etcd_debugging_auth_revision", "The current revision of auth store.") {
                Double((try? store.ownView.allOfAuthorization().revision) ?? 0)
            }
        ]
        if let limiter = store.security.limiter {
            families.append(
                MetricFamily(
                    .counter, "martlet_limit_refusals_total", "Requests that met a limit of their user or address.",
                    samples: {
                        Limiter.Resource.allCases.map {
                            .init([("limit", $0.rawValue)], Double(limiter.refusals(of: $0)))
                        }
                    }))
        }
        if let audit = store.security.audit {
            families += [
                MetricFamily(.gauge, "martlet_audit_failing", "1 while the audit log cannot be written.") {
                    audit.isFailing ? 1 : 0
                },
                MetricFamily(.counter, "martlet_audit_lost_lines_total", "Lines of the audit log that were dropped.") {
                    Double(audit.lostLines)
                },
            ]
        }
        return families
    }
}
