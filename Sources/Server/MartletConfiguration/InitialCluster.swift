import Digests
package import RaftCore
package import TransportSecurity

/// The first members of a cluster: `--initial-cluster` and `--initial-cluster-token`.
///
/// Ids are computed as in etcd, from values that all members share: a member's id from its peer URLs and the token, and
/// the cluster's id from the ids of its first members. So members that are started independently agree on them.
package struct InitialCluster: Equatable, Sendable {
    package struct Member: Equatable, Sendable {
        package let name: String
        /// Sorted, without duplicates.
        package let peerURLs: [ServerURL]
        package let id: NodeID
    }

    /// Sorted by id, so that every member has the same order, whatever the order in its flag.
    package let members: [Member]
    package let token: String
    package let clusterID: UInt64

    /// No members: the value before the flags are read.
    package static let none = InitialCluster()

    private init() {
        (members, token) = ([], "")
        clusterID = Self.clusterID(of: [])
    }

    /// - Parameter urlsByName: the name and the peer URLs of each member, in any order.
    package init(_ urlsByName: [(name: String, peerURLs: [ServerURL])], token: String) throws(ConfigurationError) {
        var members: [Member] = []
        var seen: [ServerURL: String] = [:]
        for (name, urls) in urlsByName {
            for url in urls {
                if let other = seen.updateValue(name, forKey: url) {
                    throw ConfigurationError(
                        "--initial-cluster lists \(url) for "
                            + "\(other == name ? name + " twice" : "both \(other) and \(name)"); "
                            + "each member has peer URLs of its own")
                }
            }
            let sorted = urls.sorted { $0.description < $1.description }
            let id = Self.memberID(peerURLs: sorted, token: token)
            members.append(Member(name: name, peerURLs: sorted, id: id))
        }
        members.sort { $0.id < $1.id }
        for (member, next) in zip(members, members.dropFirst()) where member.id == next.id {
            throw ConfigurationError(
                "the members \(member.name) and \(next.name) come to the same id; change --initial-cluster-token")
        }
        self.members = members
        self.token = token
        clusterID = Self.clusterID(of: members.map(\.id))
    }

    /// Parses `name=url,name=url`. If a name appears twice, the member has several URLs.
    package init(parsing text: String, token: String) throws(ConfigurationError) {
        var order: [String] = []
        var urls: [String: [ServerURL]] = [:]
        for part in text.split(separator: ",").map(\.trimmed) where !part.isEmpty {
            guard let equals = part.firstIndex(of: "="), equals > part.startIndex else {
                throw ConfigurationError(
                    "--initial-cluster: \"\(part)\" has no name; write it as "
                        + "name=http://host:port,name=http://host:port"
                )
            }
            let name = part[..<equals].trimmed
            let url: ServerURL
            do throws(ConfigurationError) {
                url = try ServerURL(parsing: part[part.index(after: equals)...].trimmed)
            } catch {
                throw ConfigurationError("--initial-cluster: \(error.message)")
            }
            if urls[name] == nil { order.append(name) }
            if urls[name]?.contains(url) != true { urls[name, default: []].append(url) }
        }
        guard !order.isEmpty else {
            throw ConfigurationError("--initial-cluster names no member; write it as name=http://host:port")
        }
        try self.init(order.map { ($0, urls[$0]!) }, token: token)
    }

    package func member(named name: String) -> Member? { members.first { $0.name == name } }

    package func member(_ id: NodeID) -> Member? { members.first { $0.id == id } }

    /// Computes the id of a member: the first eight bytes of the SHA-1 hash of its sorted peer URLs and the token. For
    /// a member that is added to a running cluster, the time in seconds is included. The id is never zero, which stands
    /// for no member.
    package static func memberID(peerURLs: [ServerURL], token: String, addedAtUnixSeconds: Int64? = nil) -> NodeID {
        var message = peerURLs.map(\.description).sorted().joined() + token
        if let addedAtUnixSeconds { message += String(addedAtUnixSeconds) }
        return NodeID(rawValue: identifier(of: Array(message.utf8)))
    }

    /// Computes the id of a cluster: the first eight bytes of the SHA-1 hash of the sorted ids of its first members.
    package static func clusterID(of members: [NodeID]) -> UInt64 {
        identifier(
            of: members.sorted().flatMap { id in
                (0..<8).map { UInt8(truncatingIfNeeded: id.rawValue >> (56 - 8 * UInt64($0))) }
            })
    }

    private static func identifier(of message: [UInt8]) -> UInt64 {
        let value = SHA1.hash(message).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
        return value == 0 ? 1 : value
    }
}

/// Where the list of a cluster's first members comes from. It matters only for a member's first start.
package enum FirstMembers: Hashable, Sendable {
    /// From the flags: see ``ServerConfiguration/initialCluster``.
    case listed
    /// From the SRV records of a domain: `--discovery-srv`, `--discovery-srv-name`.
    case records(domain: String, serviceSuffix: String)
    /// The members register in another cluster that is already running: `--discovery-token`, `--discovery-endpoints`.
    case meeting(MeetingPlace)
}

/// The running cluster in which the first members of a new one register.
package struct MeetingPlace: Hashable, Sendable {
    package var token = ""
    package var endpoints = ""
    package var user = ""
    package var password = ""
    package var dialTimeout = Duration.seconds(2)
    package var requestTimeout = Duration.seconds(5)
    package var keepAliveTime = Duration.seconds(2)
    package var keepAliveTimeout = Duration.seconds(6)
    package var security = TLSSettings()
    /// Whether only TLS will do where the endpoints do not say it.
    package var demandsTLS = false
}
