import StorageEngine
import Testing

@testable import MVCC

/// The first state of a cluster that is made of another one's.
@Suite struct RestoreTests {
    @Test func `revisions move on, and what was before counts as compacted`() throws {
        var member = try Member()
        _ = try member.apply(.grant(LeaseID(7), ttl: 60), at: 500)
        for number in 1...5 { _ = try member.apply(put("a", "\(number)")) }
        _ = try member.apply(.delete(DeleteOperation(KeyRange(key: Array("a".utf8)))))
        _ = try member.apply(put("b", "1"))
        try member.flushAll()
        let before = member.state.revision.rawValue
        try member.state.beginAnew(at: LogPosition(index: 1, term: 1), movingRevisionsBy: 1_000)
        try member.flushAll()
        var back = try member.reopened()
        #expect(back.state.revision.rawValue == before + 1_000)
        #expect(back.state.compactRevision.rawValue == before + 1_000)
        #expect(back.state.applied == LogPosition(index: 1, term: 1))
        #expect(try back.state.view.range(query("b")).values == ["1"])
        #expect(try back.state.view.lease(LeaseID(7))?.deadline == LeaseTime(60_500))
        #expect(try back.state.view.leaseClock == LeaseTime(500))
        #expect(throws: ReadError.request(.compacted)) { try back.state.view.range(query("b", at: before)) }
        #expect(throws: RequestError.compacted) { try back.state.view.history(from: Revision(before + 1)) }
        // The rows of the past go as after any compaction, and the next write is the next revision.
        while try !back.state.housekeepingStep(maxRows: 2) {}
        try back.state.check()
        #expect(try back.state.view.range(query("b")).values == ["1"])
        _ = try back.apply(put("b", "2"))
        #expect(back.state.revision.rawValue == before + 1_001)
        #expect(try back.state.view.history(from: Revision(before + 1_001)).isAtEnd == false)
    }

    @Test func `without a bump history stays`() throws {
        var member = try Member()
        for number in 1...3 { _ = try member.apply(put("a", "\(number)")) }
        try member.state.beginAnew(at: LogPosition(index: 1, term: 1), movingRevisionsBy: 0)
        #expect(member.state.revision == Revision(4))
        #expect(try member.state.view.range(query("a", at: 2)).values == ["1"])
    }
}
