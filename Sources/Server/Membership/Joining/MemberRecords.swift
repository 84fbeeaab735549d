import MartletClient
import MartletConfiguration

/// The members that a domain has records of (`--discovery-srv`).
enum MemberRecords {
    /// Where they are found by each other.
    static func peers(_ domain: String, _ suffix: String) throws(ConfigurationError) -> [ServerURL] {
        do throws(SRVRecord.Unfound) {
            return try SRVRecord.lookUpMembers("etcd-server", suffix: suffix, in: domain).map {
                ServerURL(host: $0.host, port: $0.port, isSecure: $0.isSecure)
            }
        } catch {
            throw ConfigurationError(
                "--discovery-srv: \(error); the domain needs an SRV record for each member that the cluster starts with"
            )
        }
    }
}
