internal import ByteCodec
package import StorageEngine

/// Converts a state of the formats 1 to 4, which kept the versions in the order of their keys.
extension State {
    /// The memory that rows may use before they are flushed.
    private static let fillBatchBytes = 16 << 20

    /// Whether an engine has a state that must be converted before it can be opened.
    package static func needsMigration(_ engine: any StorageEngine) throws -> Bool {
        guard let bytes = try LayeredStore(engine: engine).view.value(.meta, StateRow.rowKey) else { return false }
        return try StateRow(decoding: bytes).format < StateRow.formatVersion
    }

    /// Writes a state in the current format to an empty engine. The old engine does not change, and the hashes that
    /// members compare stay the same.
    /// - Parameter progress: is called now and then with the number of changes so far, and their size.
    package static func migrate(
        from old: any StorageEngine, to new: any StorageEngine, progress: (_ changes: Int, _ bytes: UInt64) -> Void
    ) throws {
        let source = try LayeredStore(engine: old).view
        var state = try State(store: LayeredStore(engine: new))
        for table in [Table.meta, .leases, .auth] {
            let rows = source.makeCursor(table)
            var more = rows.first()
            while more {
                unsafe state.store.put(table, key: rows.key, value: rows.value)
                more = rows.next()
            }
        }
        let (changes, versions) = (source.makeCursor(.revisions), source.makeCursor(.versions))
        var more = changes.first()
        while more {
            try unsafe state.adoptOld(change: changes.key, changes.value, versions)
            if try state.flushIfFull(to: new) { progress(state.row.checkpoint.laterChanges, state.writtenBytes) }
            more = changes.next()
        }
        let count = state.row.checkpoint.laterChanges
        // Each change has found its own version. So if the numbers agree, no version is left behind.
        var versionCount = 0
        while versionCount == 0 ? versions.first() : versions.next() { versionCount += 1 }
        guard versionCount == count else {
            throw StateError.corrupt("versions has \(versionCount) rows, and revisions \(count)")
        }
        state.row = try StateRow(decoding: source.value(.meta, StateRow.rowKey) ?? [])
        state.row.format = StateRow.formatVersion
        state.row.checkpoint.laterChanges = count
        try state.completeCheckpoint()
        try state.flush(to: new)
        progress(count, state.writtenBytes)
    }

    /// The value of an old row of `revisions` is `kind · author · user key`. If the kind's highest bit is set, the
    /// author is `length (1) · name · CRC-32C of the name`; otherwise there is none.
    private mutating func adoptOld(
        change rowKey: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, _ versions: LayeredCursor
    ) throws {
        let id = try unsafe RevisionRow.change(rowKey)
        let damage = { StateError.corrupt("revisions: change \(id) is damaged, or has no version") }
        var reader = unsafe ByteReader(value)
        let head = try reader.readByte()
        guard let kind = Change.Kind(rawValue: head & 0x7f) else { throw damage() }
        author = .nobody
        if head & 0x80 != 0 {
            author = Author(try unsafe Array(reader.readBytes(Int(reader.readByte()))))
            guard try reader.readUInt32() == CRC32C.checksum(author.name) else { throw damage() }
        }
        let key = try unsafe reader.readBytes(reader.remaining)
        guard unsafe VersionRecord.withName(key, id, { unsafe versions.find($0) }) else { throw damage() }
        let change = IndexedChange(kind, id.revision.rawValue, id.number)
        try unsafe adopt(key, change, VersionRecord(versions.value, of: key, change))
    }

    /// Commits the waiting writes on this thread, for a state that no member serves yet.
    package mutating func flush(to engine: any StorageEngine) throws {
        guard let layer = try freeze() else { return }
        try layer.commit(to: engine)
        try retire()
    }

    /// The same if enough writes wait.
    @discardableResult
    package mutating func flushIfFull(to engine: any StorageEngine) throws -> Bool {
        guard waitingBytes > Self.fillBatchBytes else { return false }
        try flush(to: engine)
        return true
    }
}
