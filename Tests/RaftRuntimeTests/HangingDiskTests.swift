import RaftCore
import Synchronization
import Testing

@testable import RaftRuntime

@Suite struct HangingDiskTests {
    private let member = LoneFollower()

    private func fromOthers(_ body: Message.Body) -> [ConsensusInput<CountingMachine>] {
        [.received([1, 3].map { Message(from: $0, to: 2, term: Term(2), body: body) })]
    }

    private func finishWrites() {
        for case .write(let id, _) in member.log.take() { member.process([.persisted(id)]) }
    }

    @Test(arguments: [true, false], [true, false])
    func `a leader hands over if its disk hangs and the others' do not`(ownHangs: Bool, othersHang: Bool) {
        member.process([.receivedAlone(Message(from: 1, to: 2, term: Term(1), body: .timeoutNow))])
        finishWrites()
        member.process(fromOthers(.voteReply(VoteReply(isGranted: true))))
        #expect(member.published.status.role == .leader)
        if !ownHangs { finishWrites() }
        let reply = AppendEntriesReply(index: LogIndex(othersHang ? 1 : 2), outcome: .accepted)
        for tick in 1...25 as ClosedRange<UInt64> {
            var inputs = fromOthers(.appendEntriesReply(reply))
            member.stage.process(&inputs, now: tick * 100_000_000)
        }
        let handsOver = member.transport.sent.withLock { $0.contains { $0.body == .timeoutNow } }
        #expect(handsOver == (ownHangs && !othersHang))
    }
}
