import RaftCore
import Testing

@testable import RaftRuntime

@Suite struct LogCutTests {
    /// Member 3 answers nothing, as if it restarted, while member 1 takes a hundred entries.
    @Test(arguments: [(29, 2_000, false), (32, 2_000, true), (29, 1_000, true)] as [(UInt64, Int, Bool)])
    func `a leader keeps its log for a member that is away, but not for ever`(ticks: UInt64, bytes: Int, isCut: Bool) {
        let member = LoneFollower { options in
            (options.snapshotCount, options.catchUpEntries, options.followerEntriesMax) = (10, 5, 500)
            (options.absentTimeouts, options.absentBytesMax) = (3, bytes)
        }
        func fromFirst(_ body: Message.Body) -> ConsensusInput<CountingMachine> {
            .receivedAlone(Message(from: 1, to: 2, term: Term(2), body: body))
        }
        func finishWrites() { for case .write(let id, _) in member.log.take() { member.process([.persisted(id)]) } }
        member.process([.receivedAlone(Message(from: 1, to: 2, term: Term(1), body: .timeoutNow))])
        finishWrites()
        member.process([fromFirst(.voteReply(VoteReply(isGranted: true)))])
        member.process([
            fromFirst(.propose(Array(repeating: Proposal(payload: Array(repeating: 1, count: 17)), count: 100)))
        ])
        finishWrites()
        let last = member.published.status.lastIndex
        #expect(last == LogIndex(102))
        for tick in 1...ticks {
            var inputs = [fromFirst(.appendEntriesReply(AppendEntriesReply(index: last, outcome: .accepted)))]
            member.stage.process(&inputs, now: tick * 100_000_000)
        }
        member.process([.applied(last), .durable(last)])
        #expect(member.log.take().contains { if case .cut = $0 { true } else { false } } == isCut)
    }

    /// Ten entries are kept, and a cut takes at least twenty. An entry counts once for each hundred bytes.
    @Test(arguments: [(50, 29, nil), (50, 30, 21), (500, 6, nil), (500, 7, 6), (5_000, 3, 3)] as [(Int, Int, UInt64?)])
    func `large entries count several times`(bytes: Int, count: Int, cut: UInt64?) {
        let member = LoneFollower { options in
            (options.snapshotCount, options.catchUpEntries, options.countedEntryBytes) = (20, 10, 100)
        }
        let entries = (0..<count).map {
            Entry(
                index: LogIndex(UInt64($0) + 2), term: Term(1), kind: .command,
                payload: .init(repeating: 1, count: bytes))
        }
        let last = entries[count - 1].index
        let append = AppendEntries(previousIndex: LogIndex(1), previousTerm: Term(1), commit: last, entries: entries)
        member.process([.receivedAlone(Message(from: 1, to: 2, term: Term(1), body: .appendEntries(append)))])
        for case .write(let id, _) in member.log.take() { member.process([.persisted(id)]) }
        member.process([.applied(last), .durable(last)])
        let cuts = member.log.take().compactMap { if case .cut(let index) = $0 { index.rawValue } else { nil } }
        #expect(cuts.first == cut)
    }
}
