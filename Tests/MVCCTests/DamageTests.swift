import StorageEngine
import Testing

@testable import MVCC

/// Bits that flip in a row's key: the row is then not where it is looked for.
@Suite struct DamageTests {
    private func member() throws -> Member {
        var member = try Member()
        member.state.author = Author(bytes("ada"))
        for command in [
            put("a", "1"), put("b", "2"), put("a", "3"), put("c\0", "4"), delete("b"), put("a", "5"), put("b", "6"),
        ] {
            _ = try member.apply(command)
        }
        try member.flushAll()
        return member
    }

    /// The member's engine with one row under another key.
    private func moved(_ member: Member, _ table: Table, row: Int, bit: Int) throws -> MemoryEngine? {
        let engine = MemoryEngine(image: member.engine.image)
        let cursor = try engine.snapshot().makeCursorAt(table, row)
        var key = Array(cursor.key)
        guard bit < key.count * 8 else { return nil }
        let before = key
        key[bit / 8] ^= 1 << UInt8(bit % 8)
        try engine.commit([
            .delete(table, key: before), .put(table, key: key, value: Array(cursor.value)),
        ])
        return engine
    }

    private func scrub(_ engine: MemoryEngine) throws {
        let state = try State(store: LayeredStore(engine: engine))
        var scrub = StateScrub()
        while try scrub.step(in: state.view, bytes: 1) {}
    }

    @Test func `the scrubber finds nothing in a state that changes between its steps`() throws {
        var member = try member()
        var scrub = StateScrub()
        var steps = 0
        while try scrub.step(in: member.state.view, bytes: 3_000) {
            steps += 1
            _ = try member.apply(steps % 2 == 0 ? put("b", "7") : delete("b"))
            if steps % 3 == 0 { try member.flushAll() }
        }
        #expect(steps > 5)
    }

    @Test func `no flipped bit in a row of the tables of keys is overlooked when a state is checked`() throws {
        let member = try member()
        try member.reopened().state.check()
        var count = 0
        for table in [Table.versions, .revisions] {
            for row in 0..<7 {
                for bit in 0..<200 {
                    if let engine = try moved(member, table, row: row, bit: bit) {
                        #expect(throws: StateError.self, "\(table) row \(row) bit \(bit)") {
                            try State(store: LayeredStore(engine: engine)).check()
                        }
                        #expect(throws: StateError.self) { try scrub(engine) }
                        count += 1
                    }
                    let engine = MemoryEngine(image: member.engine.image)
                    let cursor = try engine.snapshot().makeCursorAt(table, row)
                    var value = Array(cursor.value)
                    guard bit < value.count * 8 else { continue }
                    value[bit / 8] ^= 1 << UInt8(bit % 8)
                    try engine.commit([.put(table, key: Array(cursor.key), value: value)])
                    #expect(throws: StateError.self) { try State(store: LayeredStore(engine: engine)).check() }
                    #expect(throws: StateError.self) { try scrub(engine) }
                    count += 1
                }
            }
        }
        #expect(count > 2000)
    }

    @Test func `a row that only one of the two tables has is found`() throws {
        let member = try member()
        for table in [Table.versions, .revisions] {
            for row in 0..<7 {
                let engine = MemoryEngine(image: member.engine.image)
                let key = Array(try engine.snapshot().makeCursorAt(table, row).key)
                try engine.commit([.delete(table, key: key)])
                #expect(throws: StateError.self) { try State(store: LayeredStore(engine: engine)).check() }
            }
        }
    }

    @Test(arguments: [Table.versions, .revisions])
    func `a table that has lost its end is found at once, without a check`(table: Table) throws {
        let engine = MemoryEngine(image: try member().engine.image)
        try engine.commit([.delete(table, key: Array(try engine.snapshot().makeCursorAt(table, 6).key))])
        #expect(throws: StateError.corrupt("versions and revisions end with different changes")) {
            try State(store: LayeredStore(engine: engine))
        }
    }

    @Test func `a state is sound after compactions, whole and half done`() throws {
        var member = try Member()
        var source = CommandSource(seed: 77)
        for number in 1...600 {
            source.revision = try member.apply(source.command()).revision.rawValue
            if number % 50 == 0 {
                let revision = member.state.revision.rawValue - 20
                _ = try member.apply(.compact(Compaction(revision: Revision(revision))))
                _ = try member.state.housekeepingStep(maxRows: 7)
                try member.flushAll()
            }
            if number % 100 == 0 { try member.compactAll() }
            if number % 30 == 0 { try member.state.check() }
        }
        try member.flushAll()
        try member.reopened().state.check()
    }

    @Test func `a record that is not in its place stops the read, and no older one answers`() throws {
        func lastKey(_ engine: any StorageEngine) throws -> [UInt8] {
            let rows = try engine.snapshot().makeCursor(.versions)
            return withExtendedLifetime(rows) { rows.last() ? Array(rows.key) : [] }
        }
        let member = try member()
        for bit in 0..<8 * RevisionRow.keyBytes {
            let engine = try #require(try moved(member, .versions, row: 5, bit: bit))
            // A row that has moved behind the last one is found sooner.
            guard try lastKey(engine) == lastKey(member.engine) else {
                #expect(throws: StateError.self) { try Member(engine: engine) }
                continue
            }
            let view = try Member(engine: engine).state.view
            for read in [query("a"), query("\0", to: "\0")] { #expect(throws: ReadError.self) { try view.range(read) } }
        }
    }

    @Test func `commands and views never meet a row that is newer than what they see`() throws {
        var member = try Member()
        var source = CommandSource(seed: 5)
        var views: [(ReadView, HashAnswer)] = []
        for number in 1...400 {
            source.revision = try member.apply(source.command()).revision.rawValue
            if number % 3 == 0 { try member.flushStep() }
            let view = try member.state.view
            views.append((view, try view.hash()))
        }
        // Views of long ago are read while later commands and flushes have gone on.
        for (view, hash) in views {
            #expect(try view.hash() == hash)
            var counting = query("\0", to: "\0")
            counting.countOnly = true
            #expect(throws: Never.self) { try view.range(counting) }
        }
    }

    @Test func `a small value of others is believed only if its checksum is right`() throws {
        var member = try Member()
        try member.state.setMeta("members/1", [1, 2, 3])
        try member.flushAll()
        for bit in 0..<7 * 8 {
            let engine = MemoryEngine(image: member.engine.image)
            let cursor = try engine.snapshot().makeCursorAt(.meta, 1)
            var value = Array(cursor.value)
            #expect(value.count == 7)
            value[bit / 8] ^= 1 << UInt8(bit % 8)
            try engine.commit([.put(.meta, key: Array(cursor.key), value: value)])
            let state = try State(store: LayeredStore(engine: engine))
            #expect(throws: StateError.self) { try state.meta("members/1") }
            #expect(throws: StateError.self) { try state.metas(prefix: "members/") }
        }
        let hidden = try #require(try moved(member, .meta, row: 1, bit: 7))
        #expect(throws: StateError.self) { try State(store: LayeredStore(engine: hidden)).check() }
        #expect(throws: StateError.self) { try scrub(hidden) }
        // Under another name it is not believed either.
        let engine = try #require(try moved(member, .meta, row: 1, bit: 9 * 8))
        let state = try State(store: LayeredStore(engine: engine))
        #expect(throws: StateError.self) { try state.metas(prefix: "members/") }
        let short = MemoryEngine(image: member.engine.image)
        try short.commit([.put(.meta, key: MetaName("members/1").rowKey, value: [1, 2])])
        #expect(throws: StateError.self) { try State(store: LayeredStore(engine: short)).meta("members/1") }
    }
}
