import Encodings
import Foundation
import Logging
package import MartletConfiguration
import RaftCore
package import Replica
import ServerProcess

/// The cluster that a member without data begins, or joins by its flags: they list its members, or say where these are
/// found.
package struct FirstCluster {
    package var cluster: InitialCluster
    package var own: InitialCluster.Member

    /// Finds it, or says what is wrong with the flags. May take a while.
    struct Search {
        let configuration: ServerConfiguration
        let logger: Logger
        var isStopping: () -> Bool = { StopSignals.isDue }
        var isSame = SamePlaces()
        var records: (_ domain: String, _ suffix: String) throws(ConfigurationError) -> [ServerURL] = {
            (domain, suffix) throws(ConfigurationError) in try MemberRecords.peers(domain, suffix)
        }
        var pause: () -> Void = { Thread.sleep(forTimeInterval: 1) }

        /// As long as etcd waits for a name that nobody knows.
        static let roundsMax = 30

        func run() throws(ConfigurationError) -> FirstCluster {
            if let problem = configuration.firstStartProblem { throw problem }
            switch configuration.firstMembers {
            case .listed: return try listed()
            case .records(let domain, let suffix): return try recorded(domain, suffix)
            case .meeting(let place): return try met(at: place)
            }
        }

        private func listed() throws(ConfigurationError) -> FirstCluster {
            let own = configuration.ownMember
            let advertised = configuration.initialAdvertisePeerURLs
            // Who joins was added with the URLs in the list; what else it advertises says nothing yet.
            guard configuration.initialClusterState == .new else {
                return FirstCluster(cluster: configuration.initialCluster, own: own)
            }
            for _ in 1...Self.roundsMax {
                if isSame(own.peerURLs, advertised) {
                    return FirstCluster(cluster: configuration.initialCluster, own: own)
                }
                let unknown = isSame.unknown(own.peerURLs + advertised)
                guard !unknown.isEmpty, !isStopping() else { break }
                logger.warning(
                    "this member's own name is not known yet", metadata: ["host": "\(unknown.joined(separator: ","))"])
                pause()
            }
            func text(_ urls: [ServerURL]) -> String { urls.map(\.description).joined(separator: ",") }
            throw ConfigurationError(
                "--initial-cluster has \(own.name) at \(text(own.peerURLs)), but --initial-advertise-peer-urls says "
                    + "\(text(advertised)); both must name the same URLs")
        }

        /// The records name machines, not members. A member goes by its machine's name until it tells its own: all
        /// first members have to call each other the same.
        private func recorded(_ domain: String, _ suffix: String) throws(ConfigurationError) -> FirstCluster {
            let urls = try records(domain, suffix)
            let hosts = urls.map(\.host)
            let cluster = try InitialCluster(
                urls.map { url in
                    (hosts.count(where: { $0 == url.host }) == 1 ? url.host : url.hostAndPort, [url])
                }, token: configuration.initialCluster.token)
            let advertised = configuration.initialAdvertisePeerURLs
            guard let own = cluster.members.first(where: { isSame($0.peerURLs, advertised) }) else {
                throw ConfigurationError(
                    "--discovery-srv: \(domain) has records of the members at "
                        + "\(urls.map(\.description).joined(separator: ", ")), and none of this one, which "
                        + "--initial-advertise-peer-urls has at \(advertised.map(\.description).joined(separator: ","))"
                )
            }
            logger.info(
                "found the cluster's first members in DNS",
                metadata: ["domain": "\(domain)", "members": "\(cluster.members.map(\.name).joined(separator: ","))"])
            return FirstCluster(cluster: cluster, own: own)
        }

        private func met(at place: MeetingPlace) throws(ConfigurationError) -> FirstCluster {
            guard configuration.initialClusterState == .new else {
                throw ConfigurationError(
                    "--discovery-token is for members that begin a cluster; one that joins needs --initial-cluster, as "
                        + "martlet member add prints it, or --join")
            }
            let token = configuration.initialCluster.token
            let urls = configuration.initialAdvertisePeerURLs
            let text = try MemberMeeting(
                place: place, logger: logger,
                id: hex(InitialCluster.memberID(peerURLs: urls, token: place.token).rawValue),
                urls: urls.map { "\(configuration.name)=\($0)" }.sorted().joined(separator: ",")
            ).run { !isStopping() }
            let cluster: InitialCluster
            do throws(ConfigurationError) {
                cluster = try InitialCluster(parsing: text, token: token)
            } catch {
                throw ConfigurationError(
                    "--discovery-token \(place.token): the members that met there do not go together: \(error.message)")
            }
            guard let own = cluster.members.first(where: { Set($0.peerURLs) == Set(urls) }) else {
                throw ConfigurationError(
                    "--discovery-token \(place.token): another member is called \(configuration.name) too; give each "
                        + "its own --name")
            }
            return FirstCluster(cluster: cluster, own: own)
        }
    }
}

extension InitialCluster {
    /// Their rows in the first state. Each has its name from the start, as in etcd: a member that was killed before it
    /// could tell it is known by it all the same.
    package var firstRows: [Replica.Member] {
        members.map { member in
            Replica.Member(
                id: member.id, name: member.name, peerURLs: member.peerURLs.map(\.description), clientURLs: [])
        }
    }
}
