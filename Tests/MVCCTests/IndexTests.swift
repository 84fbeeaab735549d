import Foundation
import StorageEngine
import Synchronization
import TestSupport
import Testing

@testable import MVCC

@Suite struct IndexTests {
    private func count(_ view: ReadView, _ start: String, _ end: String, at revision: Int64) throws -> Int64 {
        var counting = query(start, to: end, at: revision)
        counting.limit = 1
        return try view.range(counting).count
    }

    @Test(arguments: 0..<6)
    func `counts are exact in a deep tree, at old revisions, in old views, and after restarts`(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var member = try Member(limits: seed == 0 ? .standard : .tiny)
        var live: Set<String> = []
        var history: [Int64: Set<String>] = [1: []]
        var views = [try member.state.view]
        for step in 1...1_200 {
            let (key, end) = ("k\(random.int(0...400))", "k\(random.int(0...400))")
            switch random.int(0...99) {
            case 0..<70:
                _ = try member.apply(put(key))
                live.insert(key)
            case 70..<90:
                _ = try member.apply(delete(key))
                live.remove(key)
            case 90:
                _ = try member.apply(delete(key, to: end))
                live = live.filter { $0 < key || $0 >= end }
            case 91, 92:
                let revision = Revision(member.state.revision.rawValue - Int64(random.int(0...30)))
                _ = try member.apply(.compact(Compaction(revision: revision)))
            default: try member.flushStep()
            }
            history[member.state.revision.rawValue] = live
            for _ in 0..<3 { _ = try member.state.housekeepingStep(maxRows: 100) }
            if step % 97 == 0 {
                views.append(try member.state.view)
                try member.reopened().state.check()
                try member.flushAll()
                member = try member.reopened()
            }
            for view in [try member.state.view, random.pick(views)] {
                let at = Int64.random(
                    in: max(1, view.compactRevision.rawValue)...view.revision.rawValue, using: &random)
                #expect(try Int(count(view, key, end, at: at)) == history[at]?.count { $0 >= key && $0 < end })
            }
        }
        try member.compactAll()
        #expect(try member.state.check() == live.count)
    }

    @Test func `a key of the checkpoint whose deletion was compacted does not come back`() throws {
        var member = try Member()
        for number in 0..<30 { _ = try member.apply(put("k\(number)")) }
        try member.compactAll()
        #expect(member.state.row.checkpoint.revision == 31)
        for command in [delete("k3"), put("k4"), .compact(Compaction(revision: Revision(33)))] {
            _ = try member.apply(command)
        }
        var isDone = false
        while !isDone {
            isDone = try member.state.housekeepingStep(maxRows: 1)
            try member.flushAll()
            #expect(try member.reopened().state.check() == 29)
        }
        #expect(member.rows(.meta) == 1 + member.state.row.checkpoint.pieceCount)
    }

    @Test func `a key with many changes spans pieces, and may change while they are written`() throws {
        var member = try Member()
        for number in 1...300 { _ = try member.apply(put("a", "\(number)")) }
        var number = 300
        while member.state.row.checkpoint.revision == 0 {
            _ = try member.state.housekeepingStep(maxRows: 1)
            number += 1
            _ = try member.apply(put("a", "\(number)"))
        }
        #expect(member.state.row.checkpoint.pieceCount >= 9)
        try member.flushAll()
        var back = try member.reopened()
        #expect(try back.state.view.hash() == member.state.view.hash())
        _ = try back.apply(put("a"))
        #expect(try back.state.view.pair(bytes("a"))?.version == Int64(number + 1))
    }

    @Test func `a piece of the checkpoint that is damaged or lost is noticed`() throws {
        var member = try Member()
        for number in 0..<30 { _ = try member.apply(put("k\(number)")) }
        try member.compactAll()
        try member.flushAll()
        for row in 1...member.state.row.checkpoint.pieceCount {
            let piece = try member.engine.snapshot().makeCursorAt(.meta, row)
            let key = Array(piece.key)
            for damage in [Mutation.delete(.meta, key: key), .put(.meta, key: key, value: piece.value + [0])] {
                let engine = MemoryEngine(image: member.engine.image)
                try engine.commit([damage])
                #expect(throws: StateError.self) { try Member(engine: engine) }
            }
        }
    }

    @Test func `housekeeping keeps up with large transactions`() throws {
        var member = try Member(limits: .standard)
        let puts = Transaction(success: (0..<500).map { .put(PutOperation(key: bytes("k\($0)"), value: [])) })
        for _ in 0..<20 {
            _ = try member.apply(.compact(Compaction(revision: try member.apply(.transaction(puts)).revision)))
            _ = try member.state.keepHouse()
        }
        #expect(member.rows(.versions) <= 1_500)
    }

    @Test func `only a long compaction slows down while clients write`() throws {
        func calls(writing: Bool, isLong: Bool) throws -> Int {
            var member = try Member(limits: .standard)
            let puts = Transaction(success: (0..<500).map { .put(PutOperation(key: bytes("k\($0)"), value: [])) })
            for _ in 0..<80 { _ = try member.apply(.transaction(puts)) }
            #expect(try member.state.keepHouse())
            _ = try member.apply(.compact(Compaction(revision: member.state.revision)))
            if isLong { member.state.housekeeping.calls = Housekeeping.shortCallsMax }
            var calls = 0
            while try !member.state.keepHouse() {
                calls += 1
                if writing, calls.isMultiple(of: 10) { _ = try member.apply(put("other")) }
            }
            return calls
        }
        let short = try calls(writing: true, isLong: false)
        #expect((3 * short...5 * short).contains(try calls(writing: true, isLong: true)))
        #expect(try calls(writing: false, isLong: true) < 2 * short)
    }

    @Test func `other threads read views while the index changes in place`() throws {
        var member = try Member()
        for number in 0..<40 { _ = try member.apply(put("k\(number * 7 % 100)")) }
        let published = Mutex<ReadView?>(try member.state.view)
        let reads = Atomic(0)
        let wrong = Atomic(0)
        let ended = DispatchSemaphore(value: 0)
        Thread.detachNewThread {
            while let view = published.withLock({ $0 }) {
                let all = try? view.range(query("k", to: "l"))
                if all?.keyValues.count != 40 || view.count(.from([])) != 40 { wrong.add(1, ordering: .relaxed) }
                reads.add(1, ordering: .relaxed)
            }
            ended.signal()
        }
        // Each revision deletes a key and creates another one.
        for number in 0... {
            if number >= 2_000, reads.load(ordering: .relaxed) >= 200 { break }
            let move = Transaction(success: [
                .delete(DeleteOperation(KeyRange(key: bytes("k\(number * 7 % 100)")))),
                .put(PutOperation(key: bytes("k\((number + 40) * 7 % 100)"), value: [])),
            ])
            let revision = try member.apply(.transaction(move)).revision
            if number % 50 == 0 { _ = try member.apply(.compact(Compaction(revision: revision))) }
            _ = try member.state.housekeepingStep(maxRows: 512)
            let view = try member.state.view
            published.withLock { $0 = view }
        }
        published.withLock { $0 = nil }
        ended.wait()
        let wrongCount = wrong.load(ordering: .relaxed)
        #expect(wrongCount == 0)
    }
}
