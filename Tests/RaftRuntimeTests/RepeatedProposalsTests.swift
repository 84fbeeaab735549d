import RaftCore
import Synchronization
import Testing

@testable import RaftRuntime

/// The consensus and apply stages of member 2, whose first leader is member 1 (decision 0035).
@Suite struct RepeatedProposalsTests {
    private final class Sink: ReplySink {
        let answers = Mutex<[Result<Int, RequestFailure>]>([])
        func deliver(_ replies: [Reply<Int>]) { answers.withLock { $0 += replies.map(\.answer) } }
    }

    private let follower = LoneFollower()
    private let consensus = RecordingMailbox<ConsensusInput<CountingMachine>>()
    private let apply: ApplyStage<CountingMachine>
    private let sink = Sink()

    init() {
        apply = ApplyStage(
            machine: CountingMachine(voters: [1, 2, 3]), options: NodeOptions(id: 2, randomSeed: 1, firstSequence: 1),
            outlets: .init(consensus: consensus, flush: RecordingMailbox(), published: follower.published))
        hear(from: 1, in: 1)
    }

    /// Runs both stages, and a log that takes no time, until they have nothing to tell each other.
    private func run(_ first: [ConsensusInput<CountingMachine>], now: UInt64 = 0) {
        var inputs = first
        repeat {
            follower.stage.process(&inputs, now: now)
            var work = follower.apply.take()
            apply.process(&work, now: now)
            inputs = consensus.take()
            for case .write(let id, _) in follower.log.take() { inputs.append(.persisted(id)) }
        } while !inputs.isEmpty
    }

    private func hear(
        _ body: Message.Body = .heartbeat(Heartbeat(commit: .zero, readSequence: 0)), from: NodeID, in term: UInt64
    ) {
        run([.receivedAlone(Message(from: from, to: 2, term: Term(term), body: body))])
    }

    /// Member 3 leads term 2, and commits its first entry behind those that it has from term 1.
    private func beginNextTerm(after previous: UInt64 = 1, inheriting payloads: [[UInt8]] = []) {
        let entries = (payloads + [[]]).enumerated().map { offset, payload in
            Entry(index: LogIndex(previous + 1 + UInt64(offset)), term: Term(payload.isEmpty ? 2 : 1), payload: payload)
        }
        let append = AppendEntries(
            previousIndex: LogIndex(previous), previousTerm: Term(1), commit: entries.last!.index, entries: entries)
        hear(.appendEntries(append), from: 3, in: 2)
    }

    private func propose(_ command: UInt8) {
        let payload = [UInt8](repeating: 0, count: ProposalID.encodedBytes) + [command]
        run([.propose(CommandProposal(payload: payload, ticket: Ticket(sink: sink, token: 0)))])
    }

    private func forwarded(to leader: NodeID, in term: UInt64) -> [[UInt8]] {
        follower.transport.sent.withLock { $0 }.flatMap { message -> [[UInt8]] in
            guard message.to == leader, message.term == Term(term), case .propose(let proposals) = message.body
            else { return [] }
            return proposals.map(\.payload)
        }
    }

    @Test func `only what the next leader has not inherited is repeated, and newer commands wait behind it`() {
        propose(7)
        propose(8)
        hear(from: 3, in: 2)
        propose(9)
        #expect(forwarded(to: 3, in: 2).isEmpty)
        beginNextTerm(inheriting: [forwarded(to: 1, in: 1)[0]])
        #expect(forwarded(to: 3, in: 2).map(\.last) == [8, 9])
        #expect(sink.answers.withLock { $0 } == [.success(1)])
    }

    @Test func `what a snapshot may contain is not repeated`() {
        propose(7)
        let snapshot = SnapshotDescription(index: LogIndex(9), term: Term(1), configuration: follower.voters)
        let message = Message(from: 3, to: 2, term: Term(2), body: .installSnapshot(snapshot))
        run([.snapshotArrived(message, LogPlace(index: snapshot.index, term: snapshot.term))])
        beginNextTerm(after: 9)
        run([], now: 7_000_000_000)
        propose(8)
        #expect(forwarded(to: 3, in: 2).map(\.last) == [8])
        #expect(sink.answers.withLock { $0 } == [.failure(.timedOut)])
    }

    @Test func `what went to a leader of an earlier version is not repeated`() {
        follower.transport.olderMembers.withLock { $0 = [1] }
        propose(7)
        beginNextTerm()
        #expect(forwarded(to: 1, in: 0).count == 1 && forwarded(to: 3, in: 2).isEmpty)
    }

    @Test func `a refused command is repeated once, also if the refusal comes twice and the leader stays`() {
        propose(7)
        for tick in [1, 2] as [UInt64] {
            hear(.forwardAnswer(.proposalsRefused([1], reason: .transferring)), from: 1, in: 0)
            run([], now: tick * 100_000_000)
            #expect(forwarded(to: 1, in: 1).map(\.last) == [7, 7])
        }
        #expect(sink.answers.withLock { $0.isEmpty })
    }

    @Test func `a read goes to the next leader as soon as it is known`() {
        run([.read(Ticket(sink: sink, token: 0))])
        hear(from: 3, in: 2)
        let asked = follower.transport.sent.withLock { $0 }.filter {
            if case .readIndex = $0.body { true } else { false }
        }
        #expect(asked.map(\.to) == [1, 3])
    }
}
