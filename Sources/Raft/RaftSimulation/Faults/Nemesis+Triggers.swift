import Platform
import PlatformSimulation
import RaftCore

/// Waits for an event, and then causes a fault at the member that the event comes from.
struct Trigger<Application: SimulatedApplication> {
    var event: ClusterEvent
    /// If set, only events of this member count.
    var member: NodeID?
    var timesLeft: Int
    var expiresAt: UInt64
    var action: (SimulatedMember<Application>) -> Void
}

/// A series of faults in which every leader fails soon after its election, and the previous one comes back.
final class LeadersInTurn<Application: SimulatedApplication> {
    var left: Int
    /// Whether leaders are cut off instead of crashed. Such a leader continues to write to its own log.
    let isolates: Bool
    var random: RandomSource
    var away: [(member: SimulatedMember<Application>, bringBack: () -> Void)] = []

    init(left: Int, isolates: Bool, random: RandomSource) {
        self.left = left
        self.isolates = isolates
        self.random = random
    }
}

// Bugs often show up just after a promise, an election or another beginning, and faults at random times seldom hit such
// a moment. So these faults follow an event after a random delay, which may be as short as a single step, or as long as
// a message, a write, or an election takes.
extension Nemesis {
    /// The greatest delays after the event, in nanoseconds.
    private static var scales: [UInt64] { [1, 1_000_000, 5_000_000, 30_000_000, 150_000_000] }

    private func drawDelay(_ random: inout RandomSource) -> UInt64 {
        1 + random.next() % Self.scales[random.below(Self.scales.count)]
    }

    func add(_ trigger: Trigger<Application>) {
        triggers.append(trigger)
        guard cluster.onEvent == nil else { return }
        cluster.onEvent = { [unowned self] event, id in self.fire(event, id) }
    }

    private func fire(_ event: ClusterEvent, _ id: NodeID) {
        var hasEnded = false
        for place in triggers.indices where triggers[place].event == event && (triggers[place].member ?? id) == id {
            guard triggers[place].timesLeft > 0, cluster.queue.now < triggers[place].expiresAt else {
                hasEnded = true
                continue
            }
            triggers[place].timesLeft -= 1
            triggers[place].action(cluster.member(id))
        }
        if hasEnded {
            let now = cluster.queue.now
            triggers.removeAll { $0.timesLeft == 0 || $0.expiresAt <= now }
        }
    }

    // MARK: One fault after an event

    func inject(after event: ClusterEvent, _ source: RandomSource) {
        var random = source
        let times = 1 + random.below(4)
        // Restrict frequent events to one member, so that they do not use up the trigger at once.
        let isRestricted = event == .flush || random.oneIn(3)
        let only = isRestricted ? cluster.members[random.below(cluster.members.count)].id : nil
        add(
            Trigger(
                event: event, member: only, timesLeft: times, expiresAt: cluster.queue.now + 6_000_000_000
            ) { [unowned self] member in
                let seed = random.next()
                self.after(self.drawDelay(&random)) { [unowned self] in
                    var random = RandomSource(seed: seed)
                    self.hit(member, after: event, &random)
                }
            })
    }

    private func hit(_ member: Member, after event: ClusterEvent, _ random: inout RandomSource) {
        switch (event, random.below(10)) {
        case (.handover, 0..<6): cut(off: member, .deafness, &random)
        case (.configurationSent, 0..<6): cut(off: member, .isolation, &random)
        case (.configurationSent, 6..<8): splitByConfiguration(&random)
        case (_, 0..<5), (.voteGiven, _), (.flush, _), (.start, _):
            end(member, powerCut: random.oneIn(2), restartsAtOnce: !random.oneIn(4), &random)
        case (_, 5..<7): cut(off: member, .isolation, &random)
        case (_, 7): cut(off: member, .deafness, &random)
        case (_, 8): cut(off: member, .muteness, &random)
        default: pause(member, for: random.next() % 2_000_000_000, &random)
        }
    }

    /// Separates the future voters from all other members.
    private func splitByConfiguration(_ random: inout RandomSource) {
        let voters = administrator.newestAskedVoters
        var links: [SimulatedNetwork.Link] = []
        for one in cluster.members where voters.contains(one.id) {
            for other in cluster.members where !voters.contains(other.id) {
                links.append(.init(from: one.id, to: other.id))
                links.append(.init(from: other.id, to: one.id))
            }
        }
        cut(links, "members \(voters.map(\.rawValue)) are split off", &random)
    }

    // MARK: Several faults in a row

    /// Lets several leaders in a row fail soon after their election, because elections go wrong in such schedules
    /// (figure 8 of the Raft paper).
    func killNewLeaders(_ source: RandomSource) {
        var random = source
        add(
            Trigger(
                event: .election, member: nil, timesLeft: 1 + random.below(5),
                expiresAt: cluster.queue.now + 8_000_000_000
            ) { [unowned self] leader in
                self.after(1 + random.next() % 40_000_000) { [unowned self] in
                    self.end(leader, powerCut: random.oneIn(2), &random)
                }
            })
        // Begin with the current leader, because there are no elections without a failure.
        if let id = cluster.newestLeader { end(cluster.member(id), powerCut: random.oneIn(2), &random) }
    }

    /// Kills a process again and again, each time soon after its start.
    func crashLoop(of member: Member, _ random: inout RandomSource) {
        var inner = random.fork()
        let longest = [50_000_000, 300_000_000, 1_000_000_000][random.below(3)] as UInt64
        add(
            Trigger(
                event: .start, member: member.id, timesLeft: 2 + random.below(6),
                expiresAt: cluster.queue.now + 8_000_000_000
            ) { [unowned self] member in
                let time = 1_000_000 + inner.next() % longest
                let seed = inner.next()
                let incarnation = member.incarnation
                self.after(time) { [unowned self] in
                    var random = RandomSource(seed: seed)
                    guard member.incarnation == incarnation else { return }
                    self.end(member, powerCut: random.oneIn(3), restartsAtOnce: true, &random)
                }
            })
        end(member, powerCut: false, restartsAtOnce: true, &random)
    }

    /// Lets leaders fail soon after their election, again and again, and come back in turn. Figure 8 of the Raft paper
    /// needs such a schedule.
    func dropLeadersInTurn(_ random: inout RandomSource) {
        guard turns == nil, cluster.configuration.voters.count >= 3 else { return }
        let turns = LeadersInTurn<Application>(
            left: 4 + random.below(12), isolates: random.oneIn(2), random: random.fork())
        self.turns = turns
        add(
            Trigger(
                event: .election, member: nil, timesLeft: turns.left, expiresAt: cluster.queue.now + 12_000_000_000
            ) { [unowned self, weak turns] member in
                guard let turns else { return }
                self.after(self.drawDelay(&turns.random)) { [unowned self, weak turns] in
                    if let turns, self.turns === turns { self.fall(member, turns) }
                }
            })
        after(12_000_000_000) { [unowned self, weak turns] in
            if let turns, self.turns === turns { self.endTurns() }
        }
        if let id = cluster.newestLeader { fall(cluster.member(id), turns) }
    }

    private func fall(_ leader: Member, _ turns: LeadersInTurn<Application>) {
        guard leader.isRunning, !turns.away.contains(where: { $0.member.id == leader.id }) else { return }
        turns.left -= 1
        let away = max(1, (cluster.configuration.voters.count - 1) / 2)
        while turns.away.count >= away { turns.away.removeFirst().bringBack() }
        let id = leader.id
        if turns.isolates {
            tell("member \(id), which leads, is cut off until another one falls")
            let links = linksFrom(id) + linksTo(id)
            cluster.network.cut(links)
            turns.away.append((leader, { [unowned self] in self.cluster.network.mend(links) }))
        } else {
            let losesPower = turns.random.oneIn(2)
            let how = losesPower ? "loses its power" : "is killed"
            tell("member \(id), which leads, \(how) until another falls")
            cluster.crash(leader, powerCut: losesPower)
            let incarnation = leader.incarnation
            turns.away.append(
                (
                    leader,
                    { [unowned self] in
                        if leader.incarnation == incarnation, !leader.isRunning { self.cluster.start(leader) }
                    }
                ))
        }
        if turns.left <= 0 { endTurns() }
        // If no other member becomes the leader in the meantime, bring this one back.
        let time = 1_000_000_000 + turns.random.next() % 2_000_000_000
        after(time) { [unowned self, weak turns] in
            guard let turns, self.turns === turns, let place = turns.away.firstIndex(where: { $0.member.id == id })
            else { return }
            turns.away.remove(at: place).bringBack()
        }
    }

    private func endTurns() {
        guard let turns else { return }
        self.turns = nil
        for (_, bringBack) in turns.away { bringBack() }
    }

    var electionTimeout: UInt64 {
        cluster.options.electionTimeoutNanoseconds
    }

    /// Kills a candidate whose slow disk has neither its newest entries nor its term yet. The answers to its requests
    /// arrive after its restart.
    func makeSlowCandidate(of member: Member, _ random: inout RandomSource) {
        guard let leader = cluster.newestLeader, leader != member.id else { return }
        let timeout = electionTimeout
        let most = 4 * timeout + random.next() % (4 * timeout)
        let late = 2 * timeout + random.next() % (2 * timeout)
        tell("the disk of member \(member.id) takes up to \(most / 1_000_000) ms")
        cluster.slowLog(of: member, to: .init(least: most / 2, most: most))
        var inner = random.fork()
        add(
            Trigger(
                event: .candidacy, member: member.id, timesLeft: 1 + random.below(2),
                expiresAt: cluster.queue.now + 10 * timeout
            ) { [unowned self] member in
                self.tell("messages to member \(member.id) take up to \(late / 1_000_000) ms")
                self.cluster.network.delay(messagesTo: member.id, by: late)
                let seed = inner.next()
                self.after(1 + inner.next() % 20_000_000) { [unowned self] in
                    var random = RandomSource(seed: seed)
                    self.cluster.slowLog(of: member, to: nil)
                    self.end(member, powerCut: random.oneIn(2), restartsAtOnce: true, &random)
                }
                self.after(4 * timeout) { [unowned self] in
                    self.cluster.network.delay(messagesTo: member.id, by: 0)
                }
            })
        let seed = random.next()
        after(random.next() % (2 * timeout)) { [unowned self] in
            var random = RandomSource(seed: seed)
            let away = 5 * timeout + random.next() % (5 * timeout)
            if random.oneIn(2) {
                self.tell("member \(leader), which leads, is cut off for \(away / 1_000_000) ms")
                let around = self.linksFrom(leader) + self.linksTo(leader)
                self.cluster.network.cut(around)
                self.after(away) { [unowned self] in self.cluster.network.mend(around) }
            } else if self.cluster.member(leader).isRunning {
                self.tell("member \(leader), which leads, is killed for \(away / 1_000_000) ms")
                self.cluster.crash(self.cluster.member(leader), powerCut: false)
                self.cluster.scheduleRestart(self.cluster.member(leader), after: away)
            }
        }
        after(10 * timeout) { [unowned self] in
            self.cluster.slowLog(of: member, to: nil)
        }
    }

    /// Leaves a leader with only a bare majority, whose followers receive messages late, reordered and twice. Then the
    /// leader fails, and the other members come back. Everything that the leader knew to be on a majority must still be
    /// there.
    func letFollowersLag(_ random: inout RandomSource) {
        guard let leader = cluster.newestLeader else { return }
        var others = cluster.configuration.voters.filter { $0 != leader }
        guard others.count >= 2 else { return }
        var followers: [NodeID] = []
        for _ in 0..<(others.count + 1) / 2 { followers.append(others.remove(at: random.below(others.count))) }
        let late = 5_000_000 + random.next() % 300_000_000
        let time = 100_000_000 + random.next() % 1_500_000_000
        let links = others.flatMap {
            [SimulatedNetwork.Link(from: leader, to: $0), SimulatedNetwork.Link(from: $0, to: leader)]
        }
        tell(
            "member \(leader), which leads, reaches only \(followers.map(\.rawValue)), which get messages up "
                + "to \(late / 1_000_000) ms late, for \(time / 1_000_000) ms, and falls")
        cluster.network.cut(links)
        for id in followers { cluster.network.delay(messagesTo: id, by: late) }
        let seed = random.next()
        after(time) { [unowned self] in
            var random = RandomSource(seed: seed)
            let member = self.cluster.member(leader)
            if random.oneIn(2) {
                self.cut(off: member, .isolation, &random)
            } else {
                self.end(member, powerCut: random.oneIn(2), &random)
            }
            self.cluster.network.mend(links)
            for id in followers { self.cluster.network.delay(messagesTo: id, by: 0) }
        }
    }

    /// Tests that restarted members keep their promise to a leader with a lease.
    ///
    /// While there are no requests, one member does not hear the leader. Then all members that do hear it restart at
    /// once, and the leader is cut off. If they forgot their promise, the first member would be elected while the
    /// leader's lease is still valid.
    func restartBehindLeader(_ random: inout RandomSource) {
        guard let leader = cluster.newestLeader, !isRestartingBehindLeader else { return }
        let voters = cluster.configuration.voters.filter { $0 != leader }
        guard voters.count >= 2 else { return }
        isRestartingBehindLeader = true
        let deaf = voters[random.below(voters.count)]
        let links = [SimulatedNetwork.Link(from: leader, to: deaf)]
        let settling: UInt64 = 200_000_000
        let wait = electionTimeout + random.next() % (3 * electionTimeout)
        tell(
            "nobody asks for anything, and member \(deaf) does not hear the leader, member \(leader)")
        cluster.quietUntil = cluster.queue.now + settling + wait
        after(settling) { [unowned self] in self.cluster.network.cut(links) }
        let seed = random.next()
        after(settling + wait) { [unowned self] in
            var random = RandomSource(seed: seed)
            let around = self.linksFrom(leader) + self.linksTo(leader)
            self.tell("member \(leader) is cut off, and all but the two restart")
            self.cluster.network.cut(around)
            for id in voters where id != deaf {
                let member = self.cluster.member(id)
                guard member.isRunning else { continue }
                self.cluster.crash(member, powerCut: false)
                self.cluster.scheduleRestart(member, after: 1 + random.next() % 10_000_000)
            }
            self.after(500_000_000 + random.next() % 2_000_000_000) { [unowned self] in
                self.cluster.network.mend(around)
                self.cluster.network.mend(links)
                self.isRestartingBehindLeader = false
            }
        }
    }
}
