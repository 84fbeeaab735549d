package import Logging
package import MartletConfiguration
import TransportSecurity

extension LocalStore {
    /// What the operator has set up to identify, limit and record clients.
    package final class Security: Sendable {
        let tokens: any TokenScheme
        let passwords: PasswordChecks
        package let passwordLengthMin: Int
        /// Empty if certificates do not stand for users.
        package let certificateUsers: [CertificateUserRule]
        package let limiter: Limiter?
        package let audit: AuditLog?
        let logger: Logger

        /// Opens all files that the flags name, so that a wrong one stops the start before anything listens.
        package init(_ configuration: ServerConfiguration, logger: Logger) throws(ConfigurationError) {
            tokens = try Self.tokens(configuration, logger)
            passwords = PasswordChecks(cost: configuration.passwordHashCost)
            passwordLengthMin = configuration.passwordLengthMin
            certificateUsers = configuration.clientSecurity.demandsCertificate ? configuration.certificateUsers : []
            limiter = Limiter(users: configuration.userLimits, addresses: configuration.addressLimits)
            audit = try AuditLog(configuration.audit, member: configuration.name, logger: logger)
            self.logger = logger
        }

        /// False if requests need no ``Requester``.
        package var isObserving: Bool { limiter != nil || audit != nil }

        /// What users get who log in.
        private static func tokens(
            _ configuration: ServerConfiguration, _ logger: Logger
        ) throws(ConfigurationError) -> any TokenScheme {
            switch configuration.tokens {
            case .none: return NoTokens()
            case .simple: return SimpleTokens(ttl: configuration.tokenTTLSeconds)
            case .jsonWebTokens(let options):
                do throws(JSONWebTokens.KeyError) {
                    return try JSONWebTokens(
                        method: options.method, publicKeyPath: options.publicKeyPath,
                        privateKeyPath: options.privateKeyPath, ttl: options.ttl
                    ) { logger.warning("\($0)") }
                } catch {
                    throw ConfigurationError("--auth-token: \(error)")
                }
            }
        }
    }
}
