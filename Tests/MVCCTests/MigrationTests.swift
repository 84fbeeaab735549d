import ByteCodec
import StorageEngine
import Testing

@testable import MVCC

/// `Tests/Clients/upgrades.py` starts from files that an earlier program has written.
@Suite struct MigrationTests {
    @Test(arguments: 0..<10) func `a migrated state has the same rows and hashes`(seed: UInt64) throws {
        var member = try Member()
        var source = CommandSource(seed: seed)
        source.leasePercent = 40
        for id in 1...3 { _ = try member.apply(.grant(LeaseID(Int64(id)), ttl: 60), at: 500) }
        for number in 0..<200 {
            member.state.author = Author(bytes(number % 3 == 0 ? "ann" : ""))
            source.revision = try member.apply(source.command()).revision.rawValue
            _ = try member.state.housekeepingStep(maxRows: 3)
        }
        try member.flushAll()
        let migrated = try Member(migrating: member.engine(inFormat: 4)).state
        try migrated.check()
        #expect(try migrated.view.checksumOfRows() == member.state.view.checksumOfRows())
        #expect(try migrated.view.hash() == member.state.view.hash())
        #expect(migrated.runningHash == member.state.runningHash && migrated.applied == member.state.applied)
    }

    @Test(arguments: [Table.versions, .revisions]) func `damage is not migrated`(table: Table) throws {
        var member = try Member()
        for key in ["a", "b", "a"] { _ = try member.apply(put(key)) }
        try member.flushAll()
        for row in 0..<3 {
            let found = try member.engine(inFormat: 4).snapshot().makeCursorAt(table, row)
            let key = Array(found.key)
            for damage in [Mutation.delete(table, key: key), .put(table, key: key, value: found.value + [1])] {
                let old = try member.engine(inFormat: 4)
                try old.commit([damage])
                #expect(throws: StateError.self) { try Member(migrating: old) }
            }
        }
    }
}

extension Member {
    init(migrating old: MemoryEngine) throws {
        #expect(try State.needsMigration(old))
        let new = MemoryEngine()
        try State.migrate(from: old, to: new) { _, _ in }
        try self.init(engine: new)
    }

    /// The same rows as an earlier version would have written them.
    func engine(inFormat format: UInt8) throws -> MemoryEngine {
        func sealed(_ bytes: [UInt8]) -> [UInt8] {
            bytes + withUnsafeBytes(of: CRC32C.checksum(bytes).littleEndian) { Array($0) }
        }
        let view = state.storeForTest
        var batch: [Mutation] = []
        var rows = RowWalk(view)
        while rows.next() {
            let (key, value) = (Array(rows.key), Array(rows.value))
            switch rows.table {
            case .versions: break
            case .meta where key[0] == IndexCheckpoint.marker: break
            case .meta where key == StateRow.rowKey:
                let numbers = [1: 5, 2: 6][format] ?? 8
                batch.append(.put(.meta, key: key, value: sealed([format] + value[1...8 * numbers])))
            case .revisions:
                let row = try RevisionRow(rows.key, rows.value)
                let kind = row.change.kind.rawValue
                let head =
                    row.author.isEmpty ? [kind] : [kind | 0x80, UInt8(row.author.count)] + sealed(Array(row.author))
                batch.append(.put(.revisions, key: key, value: head + row.key))
                let escaped: [UInt8] = row.key.flatMap { $0 == 0 ? [0, 0xff] : [$0] }
                let name: [UInt8] = escaped + [0, 1] + key.map(~)
                batch.append(.put(.versions, key: name, value: try #require(view.value(.versions, key))))
            default: batch.append(.put(rows.table, key: key, value: value))
            }
        }
        let old = MemoryEngine()
        try old.commit(batch)
        return old
    }
}
