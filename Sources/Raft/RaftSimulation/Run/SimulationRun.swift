import Raft
import RaftCore
import RaftRuntime

/// Runs one seed: a cluster with clients and faults. After the last fault, the cluster must recover.
package struct SimulationRun<Clients: SimulatedClients> {
    package typealias Application = Clients.Application
    package typealias Member = SimulatedMember<Application>

    package struct Options: Sendable {
        /// How long faults are injected, in virtual time.
        package var safetyNanoseconds: UInt64 = 20_000_000_000
        /// How long a healthy cluster may take to recover.
        package var livenessNanoseconds: UInt64 = 15_000_000_000
        /// Whether one member stays cut off in one direction after the last fault. The others must work without it.
        package var keepsOneDeaf = false
        package var keepsOneMute = false

        package init() {}
    }

    private let options: Options
    private let cluster: SimulatedCluster<Application>
    private let clients: Clients
    private let nemesis: Nemesis<Application>
    private let administrator: Administrator<Application>
    /// Called when the last fault is over.
    package var onLastFault: () -> Void = {}
    /// Background work that must end when there are no more requests; nil if there is none.
    package var unfinished: () -> String? = { nil }

    package init(
        options: Options, cluster: SimulatedCluster<Application>, clients: Clients, nemesis: Nemesis<Application>,
        administrator: Administrator<Application>
    ) {
        self.options = options
        self.cluster = cluster
        self.clients = clients
        self.nemesis = nemesis
        self.administrator = administrator
    }

    /// The result of a run in which no rule was broken.
    package struct Recovery {
        /// The time from the last fault to the first acknowledgement of a later write.
        package var nanoseconds: UInt64
        /// The members that must have the same state now.
        package var members: [Member]
    }

    /// - Returns: nil if a rule was broken. The cluster has the violation.
    package func run() -> Recovery? {
        for member in cluster.members { cluster.start(member) }
        clients.start()
        administrator.start()
        nemesis.start()
        cluster.run(until: options.safetyNanoseconds)
        return cluster.violation == nil ? recover() : nil
    }

    // MARK: Liveness

    /// Ends the faults, except those that a healthy majority must tolerate. Then the cluster must recover within a time
    /// limit, answer requests, and remain stable.
    private func recover() -> Recovery? {
        nemesis.stop()
        administrator.stop()
        clients.faultsEnded()
        onLastFault()
        let start = cluster.queue.now
        let configuration = cluster.configuration
        var cutOff = cutOneOff()
        let patience = start + options.livenessNanoseconds / 2
        write(without: cutOff, until: patience)
        cluster.run(until: start + min(3_000_000_000, options.livenessNanoseconds / 5))
        if cutOff != nil, cluster.configuration != configuration {
            // A change that was in progress may need the member that is cut off.
            cluster.network.heal()
            cutOff = nil
        }
        while cluster.violation == nil, cluster.queue.now < patience, !hasRecovered {
            cluster.run(until: cluster.queue.now + 250_000_000)
        }
        clients.stop()
        if cluster.violation == nil { endRemovedMembers() }
        if cluster.violation == nil { waitForQuiet(until: start + options.livenessNanoseconds, without: cutOff) }
        if cluster.violation == nil { checkAgreement(without: cutOff) }
        guard cluster.violation == nil else { return nil }
        guard let first = clients.firstAcknowledgement else {
            cluster.fail("after the last fault no write is acknowledged: " + standing(of: cluster.members))
            return nil
        }
        return Recovery(nanoseconds: first - start, members: healthyMembers(without: cutOff))
    }

    /// Whether a later write was acknowledged and the administrator's changes are complete.
    private var hasRecovered: Bool {
        cluster.isConfigurationSettled && clients.firstAcknowledgement != nil
    }

    /// Sends writes regularly, without waiting for answers. The normal clients may be waiting at a member that is cut
    /// off, or for an answer that was lost.
    private func write(without cutOff: NodeID?, until end: UInt64) {
        guard cluster.queue.now < end, !hasRecovered else { return }
        let healthy = healthyMembers(without: cutOff).filter(\.isRunning)
        if !healthy.isEmpty {
            clients.write(through: healthy[Int(cluster.queue.now / 1_000 % UInt64(healthy.count))])
        }
        cluster.queue.schedule(after: 250_000_000) { [self] in write(without: cutOff, until: end) }
    }

    private func cutOneOff() -> NodeID? {
        // If a change was committed, but a majority does not know it yet, the members of the old configuration are
        // still needed.
        guard options.keepsOneDeaf || options.keepsOneMute, cluster.configuration.voters.count >= 3,
            cluster.isConfigurationSettled, !cluster.members.contains(where: { $0.damage != nil })
        else { return nil }
        let id = cluster.newestLeader ?? cluster.configuration.voters[0]
        for other in cluster.members where other.id != id {
            cluster.network.cut([
                options.keepsOneMute ? .init(from: id, to: other.id) : .init(from: other.id, to: id)
            ])
        }
        return id
    }

    /// Whether removed or isolated members can depose a leader. Two options prevent that.
    private var canDisturb: Bool { !cluster.options.node.preVote || !cluster.options.node.checkQuorum }

    /// Stops removed members if they could disturb the others. First, the others must know that they no longer need
    /// them.
    private func endRemovedMembers() {
        guard cluster.isConfigurationSettled else {
            return cluster.fail(
                "after the last fault the configuration \(cluster.configuration) is joint, or no majority knows it: "
                    + standing(of: cluster.members))
        }
        guard canDisturb else { return }
        // A member that never joined may be about to: a change in the log may need it.
        for member in cluster.members where member.hasJoined && !cluster.isPresent(member) {
            cluster.crash(member, powerCut: false)
        }
    }

    /// Waits without any requests. Elections must stop, and all healthy members must reach the same entry.
    private func waitForQuiet(until end: UInt64, without cutOff: NodeID?) {
        let quiet = max(2_000_000_000, 3 * cluster.options.electionTimeoutNanoseconds)
        var elections = cluster.counts.elections
        var since = cluster.queue.now
        while cluster.violation == nil, cluster.queue.now < end {
            cluster.run(until: min(end, cluster.queue.now + 500_000_000))
            if cluster.counts.elections != elections {
                elections = cluster.counts.elections
                since = cluster.queue.now
            }
            if cluster.queue.now >= since + quiet, unfinished() == nil, isAgreed(without: cutOff) { return }
        }
        guard cluster.violation == nil else { return }
        if !canDisturb, cluster.queue.now < since + quiet {
            cluster.fail("after the last fault there are still elections")
        } else if let unfinished = unfinished() {
            cluster.fail("after the last fault \(unfinished)")
        }
    }

    private func healthyMembers(without cutOff: NodeID?) -> [Member] {
        cluster.members.filter { cluster.isPresent($0) && $0.id != cutOff }
    }

    private func isAgreed(without cutOff: NodeID?) -> Bool {
        let applied = healthyMembers(without: cutOff).map { $0.process?.machine.applied }
        return Set(applied).count == 1 && applied.first != .some(nil)
    }

    /// Checks that the cluster has one leader, that every healthy member answers, and that all have the same state.
    private func checkAgreement(without cutOff: NodeID?) {
        let healthy = healthyMembers(without: cutOff)
        if let lost = healthy.first(where: { $0.node?.published.status.loss != nil }) {
            return cluster.fail("member \(lost.id) is not repaired: " + standing(of: healthy))
        }
        var answers = 0
        for member in healthy { clients.read(through: member) { answers += 1 } }
        let patience = cluster.queue.now + 5_000_000_000
        while answers < healthy.count, cluster.queue.now < patience {
            cluster.queue.run(until: cluster.queue.now + 20_000_000)
        }
        guard answers == healthy.count else {
            return cluster.fail(
                "of \(healthy.count) members only \(answers) answer a read after the last fault: "
                    + standing(of: healthy))
        }
        guard isAgreed(without: cutOff) else {
            return cluster.fail(
                "after the last fault the members do not come to the same entry: " + standing(of: healthy))
        }
        let roles = healthy.compactMap { $0.node?.published.status.role }
        guard roles.count(where: { $0 == .leader }) == 1 else {
            return cluster.fail("after the last fault the roles are \(roles)")
        }
        cluster.compareMembers()
    }

    private func standing(of members: [Member]) -> String {
        members.map { member in
            guard let process = member.process else { return "member \(member.id) is down" }
            let status = process.node.published.status
            return "member \(member.id) is \(status.role) of term \(status.term.rawValue), follows "
                + "\(status.leader.map { "\($0)" } ?? "nobody"), has \(status.lastIndex.rawValue) entries, "
                + "\(status.commit.rawValue) committed, \(process.machine.applied.index.rawValue) applied, "
                + summary(of: process.machine.configuration)
        }.joined(separator: "; ")
    }

    private func summary(of configuration: Configuration) -> String {
        func ids(_ nodes: [NodeID]) -> String { nodes.map { "\($0)" }.joined(separator: " ") }
        var text = "voters \(ids(configuration.voters))"
        if configuration.isJoint { text += ", outgoing \(ids(configuration.outgoingVoters))" }
        if !configuration.learners.isEmpty { text += ", learners \(ids(configuration.learners))" }
        return text
    }
}
