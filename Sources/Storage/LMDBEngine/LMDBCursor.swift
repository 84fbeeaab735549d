import CLMDB
import StorageEngine

#if canImport(Glibc)
    import Glibc
#else
    import Musl
#endif

/// A cursor over the rows of a table whose keys LMDB can hold.
@safe final class LMDBCursor: EngineCursor {
    private let snapshot: LMDBSnapshot
    private let cursor: OpaquePointer
    // Two variables, because LMDB writes to both in one call.
    private var rowKey = unsafe MDB_val()
    private var rowValue = unsafe MDB_val()
    /// At either end, LMDB's cursors stay on a row. These must be at no row.
    private var isPlaced = false
    /// The addresses that the kernel was last asked to read.
    private var requested: Range<UInt> = 0..<0
    private static let readAheadBytes: UInt = 512 << 10

    init(_ snapshot: LMDBSnapshot, _ table: Table) {
        self.snapshot = snapshot
        unsafe cursor = unsafe snapshot.openCursor(table)
    }

    deinit { unsafe mdb_cursor_close(cursor) }

    func seek(_ key: UnsafeRawBufferPointer) -> Bool {
        // LMDB does not accept an empty key. Every key comes after it, so go to the first.
        if unsafe key.isEmpty { return move(MDB_FIRST) }
        unsafe rowKey = unsafe MDB_val(key)
        return move(MDB_SET_RANGE)
    }

    func seekBefore(_ key: UnsafeRawBufferPointer) -> Bool {
        if unsafe key.isEmpty {
            isPlaced = false
            return false
        }
        unsafe rowKey = unsafe MDB_val(key)
        return move(MDB_SET_RANGE) ? move(MDB_PREV) : move(MDB_LAST)
    }

    func first() -> Bool { move(MDB_FIRST) }
    func last() -> Bool { move(MDB_LAST) }
    func next() -> Bool { isPlaced && move(MDB_NEXT) }
    func previous() -> Bool { isPlaced && move(MDB_PREV) }

    private func move(_ operation: MDB_cursor_op) -> Bool {
        let code = unsafe mdb_cursor_get(cursor, &rowKey, &rowValue, operation)
        isPlaced = code == MDB_SUCCESS
        if isPlaced {
            unsafe snapshot.environment.check(rowKey, before: snapshot.usedEnd)
            unsafe snapshot.environment.check(rowValue, before: snapshot.usedEnd)
            return true
        }
        if code == MDB_NOTFOUND { return false }
        snapshot.environment.stop(code)
    }

    var key: UnsafeRawBufferPointer {
        precondition(isPlaced, "a cursor at no place was read")
        return unsafe rowKey.bytes
    }

    var value: UnsafeRawBufferPointer {
        precondition(isPlaced, "a cursor at no place was read")
        if unsafe rowValue.mv_size > snapshot.environment.pageBytes { requestValue() }
        return unsafe rowValue.bytes
    }

    /// Each page of a large value that is not in memory would be a read of its own. So ask for all of them at once, and
    /// for more if values are read in the order of the file.
    private func requestValue() {
        let pageBytes = snapshot.environment.pageBytes
        let address = unsafe UInt(bitPattern: rowValue.mv_data)
        let (start, end) = (address & ~(pageBytes - 1), unsafe address + UInt(rowValue.mv_size))
        if requested.contains(start), end <= requested.upperBound { return }
        let isNext = start >= requested.lowerBound && start < requested.upperBound + 4 * pageBytes
        requested = start..<min(end + (isNext ? Self.readAheadBytes : 0), snapshot.usedEnd)
        _ = unsafe madvise(UnsafeMutableRawPointer(bitPattern: start), requested.count, MADV_WILLNEED)
    }
}

/// A cursor over a table that also has rows whose keys LMDB cannot hold. It merges both kinds into one order.
@safe final class LongRowCursor: EngineCursor {
    private let snapshot: LMDBSnapshot
    private let merged: LayeredCursor

    init(_ snapshot: LMDBSnapshot, _ longRows: TreeCursor, _ rows: LMDBCursor) {
        self.snapshot = snapshot
        merged = LayeredCursor(active: longRows, frozen: nil, engine: rows)
    }

    func seek(_ key: UnsafeRawBufferPointer) -> Bool { unsafe merged.seek(key) }
    func seekBefore(_ key: UnsafeRawBufferPointer) -> Bool { unsafe merged.seekBefore(key) }
    func first() -> Bool { merged.first() }
    func last() -> Bool { merged.last() }
    func next() -> Bool { merged.next() }
    func previous() -> Bool { merged.previous() }
    var key: UnsafeRawBufferPointer { unsafe merged.key }
    var value: UnsafeRawBufferPointer {
        unsafe merged.isFromTree ? snapshot.longValue(id: merged.value) : merged.value
    }
}
