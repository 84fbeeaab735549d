import EtcdAPI
import Foundation
import Logging
import MVCC
import MartletClient
import MartletConfiguration
import Synchronization
import TransportSecurity

/// How the members that a cluster begins with find each other in another one, which runs already (`--discovery-token`):
/// each writes where it is, and waits until there are as many as the cluster is to have. Keys and values are etcd's:
///
///     /_etcd/registry/TOKEN/_config/size   how many: written by who plans the cluster
///     /_etcd/registry/TOKEN/members/ID     name=http://host:port, several with commas between them
struct MemberMeeting: Sendable {
    let place: MeetingPlace
    let logger: Logger
    /// This member's, as it is to be written there.
    let id: String
    let urls: String

    static let pause = Duration.milliseconds(500)
    static let membersMax = 1_000

    /// What one who comes finds.
    private enum Finding {
        /// Everybody is there: as `--initial-cluster` has them.
        case complete(String)
        case waiting(present: Int, of: Int)
        case impossible(String)
    }

    /// For the thread that waits.
    private final class Outcome: Sendable {
        private let state = Mutex<Finding?>(nil)
        private let settled = DispatchSemaphore(value: 0)

        var finding: Finding? { state.withLock { $0 } }

        func settle(_ finding: Finding?) {
            state.withLock { $0 = finding }
            settled.signal()
        }

        func isSettled(within time: DispatchTimeInterval) -> Bool { settled.wait(timeout: .now() + time) == .success }
    }

    /// Blocks until all are there. They may come hours apart.
    /// - Returns: the members, as `--initial-cluster` has them; the same for each of them.
    func run(while isWanted: () -> Bool) throws(ConfigurationError) -> String {
        let endpoints: [Endpoint]
        do throws(ClientError) {
            let listed = try Endpoint.list(parsing: place.endpoints)
            endpoints = place.demandsTLS ? listed.map(\.securedUnlessSaid) : listed
        } catch {
            throw ConfigurationError("--discovery-endpoints: \(error)")
        }
        let security: TLSClient
        do throws(TLSFailure) { security = try TLSClient(place.security, logger: logger) } catch {
            throw ConfigurationError("--discovery-cert, --discovery-key and --discovery-cacert: \(error)")
        }
        let outcome = Outcome()
        let task = Task.detached { outcome.settle(await meet(at: endpoints, by: security)) }
        while !outcome.isSettled(within: .milliseconds(200)) {
            if !isWanted() { task.cancel() }
        }
        switch outcome.finding {
        case .complete(let members): return members
        case .impossible(let reason): throw ConfigurationError("--discovery-token \(place.token): \(reason)")
        case .waiting, nil: throw ConfigurationError("stopped before the cluster's first members had met")
        }
    }

    private func meet(at endpoints: [Endpoint], by security: TLSClient) async -> Finding? {
        var options = EtcdClient.Options()
        options.timeout = place.requestTimeout
        options.dialTimeout = place.dialTimeout
        options.keepAliveInterval = place.keepAliveTime
        options.keepAliveTimeout = place.keepAliveTimeout
        options.security = security
        if !place.user.isEmpty { options.login = Login(user: place.user, password: place.password) }
        let client = EtcdClient(endpoints: endpoints, options: options)
        var finding: Finding?
        var lastNews = ""
        while !Task.isCancelled {
            let news: String
            do throws(ClientError) {
                let found = try await look(client)
                finding = found
                guard case .waiting(let present, let size) = found else { break }
                news = "\(present) of the cluster's \(size) first members have come; waiting for the others"
            } catch {
                if error == .etcd(.authFailed) {
                    finding = .impossible("--discovery-user or --discovery-password is wrong")
                    break
                }
                // The place may come up later than those who meet there.
                news = "--discovery-endpoints \(place.endpoints) do not answer yet: \(error)"
            }
            if news != lastNews { logger.info("\(news)") }
            lastNews = news
            try? await Task.sleep(for: Self.pause)
        }
        await client.shutdown()
        return finding
    }

    private func look(_ client: EtcdClient) async throws(ClientError) -> Finding {
        let root = "/_etcd/registry/\(place.token)"
        guard let value = try await client.get("\(root)/_config/size")?.value else {
            return .impossible(
                "nothing says how many members the cluster is to have; write it there, as in: martlet put "
                    + "\(root)/_config/size 3")
        }
        let text = String(decoding: value, as: UTF8.self).trimmed
        guard let size = Int(text), (1...Self.membersMax).contains(size) else {
            return .impossible("\(root)/_config/size is \"\(text)\", which is no number of members")
        }
        var first = try await members(below: "\(root)/members/", client).prefix(size)
        if first.count < size, !first.contains(where: { $0.id == id }) {
            try await client.put("\(root)/members/\(id)", urls)
            first = try await members(below: "\(root)/members/", client).prefix(size)
        }
        let list = first.map(\.urls).joined(separator: ",")
        if first.count < size { return .waiting(present: first.count, of: size) }
        // Who comes late is not one of them.
        guard first.contains(where: { $0.id == id }) else {
            return .impossible(
                "all \(size) first members are there already (\(list)); another one joins them, with --join or with "
                    + "--initial-cluster-state existing")
        }
        return .complete(list)
    }

    /// In the order in which they came.
    private func members(
        below prefix: String, _ client: EtcdClient
    ) async throws(ClientError) -> [(id: String, urls: String)] {
        let key = Array(prefix.utf8)
        return try await client.range(.init(key: key, rangeEnd: KeyPrefix.end(of: key))).kvs
            .sorted { $0.createRevision < $1.createRevision }
            .map { row in
                (
                    String(decoding: row.key.dropFirst(key.count), as: UTF8.self),
                    String(decoding: row.value, as: UTF8.self).trimmed
                )
            }.filter { $0.urls.contains("=") }
    }
}
