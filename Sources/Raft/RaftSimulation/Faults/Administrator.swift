import Platform
import Raft
import RaftCore
import RaftRuntime

/// Simulates the administrator of a running cluster.
///
/// It adds, promotes, demotes, removes and replaces members, sometimes several in one step, and transfers leadership.
package final class Administrator<Application: SimulatedApplication> {
    package typealias Member = SimulatedMember<Application>

    private static var votersMax: Int { 7 }
    private static var learnersMax: Int { 2 }
    /// The greatest number of machines in total.
    private static var machinesMax: Int { 14 }

    private let cluster: SimulatedCluster<Application>
    private var isStopped = false
    /// Set where disks get damaged: with fewer voters, nobody could repair them.
    var keepsThreeVoters = false
    package private(set) var changesAsked = 0
    /// The voters of the configuration that was requested last.
    private(set) var newestAskedVoters: [NodeID] = []

    package init(cluster: SimulatedCluster<Application>) { self.cluster = cluster }

    /// Begins no new changes, but completes those in progress: leaves a joint configuration.
    func stop() { isStopped = true }

    func start() { tidyUp() }

    private func tidyUp() {
        cluster.queue.schedule(after: 700_000_000) { [self] in
            if isStopped { leaveJointIfAsked() }
            tidyUp()
        }
    }

    private func leaveJointIfAsked() {
        let configuration = cluster.configuration
        guard configuration.isJoint, !configuration.leavesAutomatically else { return }
        ask(ConfigurationChange(changes: []), through: 0)
    }

    // MARK: Changes

    func change(_ random: inout RandomSource, tell: (String) -> Void) {
        let configuration = cluster.configuration
        guard !isStopped else { return }
        if configuration.isJoint {
            guard !configuration.leavesAutomatically else { return }
            tell("the joint configuration is to be left")
            return ask(ConfigurationChange(changes: []), through: random.below(64))
        }
        var steps: [MemberChange] = []
        var voters = configuration.voters
        var learners = configuration.learners
        let count = random.oneIn(3) ? 2 + random.below(2) : 1
        var joining: NodeID?
        let isRebuilt = random.oneIn(3)
        if isRebuilt { steps = rebuild(&voters, &joining, &random) }
        for _ in 0..<(isRebuilt ? 0 : count) {
            guard let step = draw(&voters, &learners, besides: joining, &random) else { continue }
            if [.addVoter, .addLearner].contains(step.kind), !configuration.contains(step.node) { joining = step.node }
            if !steps.contains(where: { $0.node == step.node }) { steps.append(step) }
        }
        // Replacing a member takes two steps in one change.
        if steps.count == 1, steps[0].kind == .remove, random.oneIn(3), joining == nil, let new = machine() {
            joining = new.id
            steps.append(MemberChange(.addVoter, new.id))
        }
        // Changes may overtake each other, so it is not enough to count the present voters.
        if keepsThreeVoters { steps.removeAll { $0.node <= 3 } }
        guard !steps.isEmpty else { return }
        newestAskedVoters = voters
        let transition: ConfigurationChange.Transition =
            switch random.below(6) {
            case 0: .jointExplicit
            case 1: .jointImplicit
            default: .automatic
            }
        let text = steps.map { "\($0.kind) \($0.node)" }.joined(separator: ", ")
        tell("from \(configuration.voters.map(\.rawValue)): \(text) (\(transition))")
        ask(
            ConfigurationChange(transition: transition, changes: steps, context: context(of: joining)),
            through: random.below(64))
    }

    /// Removes many members at once, and may add one. So the old and the new voters need not have a common majority.
    private func rebuild(
        _ voters: inout [NodeID], _ joining: inout NodeID?, _ random: inout RandomSource
    ) -> [MemberChange] {
        var steps: [MemberChange] = []
        var kept: [NodeID] = []
        let keep = random.oneIn(3) ? 1 : 1 + random.below(voters.count)
        if let leader = cluster.newestLeader, voters.contains(leader), !random.oneIn(3) { kept.append(leader) }
        while kept.count < keep {
            let id = voters[random.below(voters.count)]
            if !kept.contains(id) { kept.append(id) }
        }
        for id in voters where !kept.contains(id) { steps.append(MemberChange(.remove, id)) }
        voters.removeAll { !kept.contains($0) }
        if random.oneIn(2), voters.count < Self.votersMax, let new = machine() {
            joining = new.id
            voters.append(new.id)
            steps.append(MemberChange(.addVoter, new.id))
        }
        return steps
    }

    private func draw(
        _ voters: inout [NodeID], _ learners: inout [NodeID], besides taken: NodeID?, _ random: inout RandomSource
    ) -> MemberChange? {
        switch random.below(6) {
        case 0 where learners.count < Self.learnersMax && taken == nil:
            guard let new = machine() else { return nil }
            learners.append(new.id)
            return MemberChange(.addLearner, new.id)
        case 1 where voters.count < Self.votersMax && taken == nil:
            guard let new = machine() else { return nil }
            voters.append(new.id)
            return MemberChange(.addVoter, new.id)
        case 2 where !learners.isEmpty && voters.count < Self.votersMax:
            let id = learners.remove(at: random.below(learners.count))
            voters.append(id)
            return MemberChange(.addVoter, id)
        case 3 where voters.count > 1 && learners.count < Self.learnersMax:
            let id = voters.remove(at: random.below(voters.count))
            learners.append(id)
            return MemberChange(.addLearner, id)
        case 4 where voters.count > 1:
            // Choose the leader more often than other members.
            if let leader = cluster.newestLeader, random.oneIn(2), let place = voters.firstIndex(of: leader) {
                voters.remove(at: place)
                return MemberChange(.remove, leader)
            }
            return MemberChange(.remove, voters.remove(at: random.below(voters.count)))
        case 5 where !learners.isEmpty:
            return MemberChange(.remove, learners.remove(at: random.below(learners.count)))
        default: return nil
        }
    }

    /// Returns a machine that is not a member: an unused one, or a new one.
    private func machine() -> Member? {
        if let idle = cluster.members.first(where: { !$0.hasJoined }) { return idle }
        return cluster.members.count < Self.machinesMax ? cluster.addMachine() : nil
    }

    private func context(of id: NodeID?) -> [UInt8] {
        id.map { cluster.application.context(adding: $0) } ?? []
    }

    private func ask(_ change: ConfigurationChange, through draw: Int) {
        let doors = cluster.members.filter { cluster.isPresent($0) && $0.isRunning }
        guard !doors.isEmpty, let node = doors[draw % doors.count].node else { return }
        changesAsked += 1
        node.change(change, ticket: Ticket(sink: SimulatedSink { _ in }, token: 0))
    }

    func transfer(_ random: inout RandomSource, tell: (String) -> Void) {
        let voters = cluster.configuration.voters
        let target = voters[random.below(voters.count)]
        let doors = cluster.members.filter { cluster.isPresent($0) && $0.isRunning }
        guard !doors.isEmpty, let node = doors[random.below(doors.count)].node else { return }
        tell("leadership is to go to member \(target)")
        node.transferLeadership(to: target)
    }
}
