import HTTPClient
import MartletClient

/// What `martlet dev` asks its members.
enum DevQuestion {
    private static let patience = Duration.seconds(1)

    /// What `martlet dev` knows about a member without asking it.
    struct Row: Sendable {
        var member: DevPlan.Member
        var word: String
        var detail: String
        var isAsked: Bool

        init(_ member: DevPlan.Member, _ state: DevCluster.State, processID: Int32?) {
            self.member = member
            detail = processID.map { "process \($0)" } ?? ""
            isAsked = state == .ready || state == .starting
            switch state {
            case .starting: word = "starting"
            case .ready: word = "silent"
            case .stopping: word = "stopping"
            case .stopped: word = "stopped"
            case .removed: word = "removed"
            case .dead(let reason): (word, detail) = ("dead", "\(reason); \(member.logFile) says more")
            }
        }
    }

    /// A table of the members that also shows the leader.
    static func status(_ rows: [Row]) async -> String {
        let words = await withTaskGroup(of: (Int, String).self) { group in
            for (index, row) in rows.enumerated() {
                group.addTask { (index, row.isAsked ? await role(of: row.member) ?? row.word : row.word) }
            }
            return await group.reduce(into: rows.map(\.word)) { $0[$1.0] = $1.1 }
        }
        let table = zip(rows, words).map { [$0.member.name, $1, $0.member.clientURL, $0.detail] }
        let widths = (0..<3).map { column in table.map { $0[column].count }.max() ?? 0 }
        return table.map { cells in
            zip(cells, widths).map { $0 + String(repeating: " ", count: $1 - $0.count) + "  " }.joined() + cells[3]
        }.joined(separator: "\n")
    }

    static func leader(of members: [DevPlan.Member]) async -> String? {
        await withTaskGroup(of: String?.self) { group in
            for member in members { group.addTask { await role(of: member) == "leader" ? member.name : nil } }
            return await group.first { $0 != nil } ?? nil
        }
    }

    /// Waits until all members answer, which they do once they know a leader, and returns the leader's name; nil if
    /// that takes too long.
    static func leaderThatAnswers(among members: [DevPlan.Member]) async -> String? {
        let end = ContinuousClock.now + .seconds(5)
        while ContinuousClock.now < end {
            let answering = await withTaskGroup(of: Bool.self) { group in
                for member in members { group.addTask { await isAnswered(by: member) } }
                return await group.reduce(0) { $0 + ($1 ? 1 : 0) }
            }
            if answering == members.count, let leader = await leader(of: members) { return leader }
            try? await Task.sleep(for: .milliseconds(100))
        }
        return nil
    }

    /// Whether a member answers a linearizable read, which needs a majority.
    static func isAnswered(by member: DevPlan.Member) async -> Bool {
        await page("/readyz?exclude=data_corruption", of: member) != nil
    }

    private static func role(of member: DevPlan.Member) async -> String? {
        guard let metrics = await page("/metrics", of: member) else { return nil }
        if MetricsPage.value(of: "etcd_server_is_leader", in: metrics) == 1 { return "leader" }
        return MetricsPage.value(of: "etcd_server_has_leader", in: metrics) == 1 ? "follower" : "no leader"
    }

    /// Only pages that need no user: somebody may have enabled users.
    private static func page(_ path: String, of member: DevPlan.Member) async -> String? {
        let security = member.certificates.flatMap { folder in
            try? GlobalOptions.security(
                cacert: folder.certificate(CertificateFolder.authority), cert: folder.certificate(member.name),
                key: folder.key(member.name))
        }
        let plain = Endpoint(host: "127.0.0.1", port: member.clientPort)
        let endpoint = security == nil ? plain : plain.securedUnlessSaid
        let answer = await endpoint.ask(path, timeout: patience, by: security)
        return answer.flatMap { $0.status == 200 ? String(decoding: $0.body, as: UTF8.self) : nil }
    }
}
