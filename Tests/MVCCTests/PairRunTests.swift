import Testing

@testable import MVCC

@Suite struct PairRunTests {
    private struct Observer: RangeVisitor {
        var runs: [PairRun] = []

        func visit(_ pair: BorrowedKeyValue) {}

        mutating func reuse(_ run: PairRun) -> Int? {
            runs.append(run)
            return nil
        }
    }

    private func runs(of member: borrowing Member, at revision: Int64 = 0) throws -> [PairRun] {
        var observer = Observer()
        _ = try member.state.view.range(query("a", to: "z", at: revision), into: &observer)
        return observer.runs
    }

    @Test func `every change gives a run another name, and its earlier names stay with their revisions`() throws {
        var member = try Member(limits: .standard)
        var names: [PairRun] = []
        let creations = ["b", "c", "d", "e", "f", "g"].map { put($0) }
        for command in creations + [put("c"), delete("d"), put("d"), delete("b"), put("a"), delete("g"), put("h")] {
            _ = try member.apply(command)
            names += try runs(of: member)
        }
        #expect(Set(names).count == 13)
        #expect(try (2...14).flatMap { try runs(of: member, at: $0) } == names)
    }

    @Test func `a compaction changes no name, though it removes the trace of a deletion`() throws {
        var member = try Member(limits: .standard)
        for key in ["a", "b", "c"] { _ = try member.apply(put(key)) }
        let before = try runs(of: member)
        for command in [delete("b"), put("y"), delete("y")] { _ = try member.apply(command) }
        let after = try runs(of: member)
        _ = try member.apply(.compact(Compaction(revision: member.state.revision)))
        try member.compactAll()
        #expect(try runs(of: member) == after && after != before)
    }
}
