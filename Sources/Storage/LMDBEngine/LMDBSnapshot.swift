import CLMDB
import StorageEngine

/// One read transaction that any number of threads may use at once.
///
/// LMDB's manual allows only one thread at a time to use a transaction. For read-only transactions the library itself
/// is less strict: `mdb_get`, and cursors that each belong to one thread, write to no shared memory, with one
/// exception.
///
/// The exception: when a transaction first uses a named database, LMDB looks up its root and stores it in the
/// transaction (`DB_STALE` in `mdb_page_search`). So this class uses every table once before another thread sees the
/// snapshot.
///
/// Apart from that, `mdb_get` works on a cursor on its stack, `mdb_cursor_open` registers cursors only with write
/// transactions (`mt_cursors` is null in readers), and `mdb_page_get` writes to the transaction only if a page does not
/// exist, and then the member stops. This was verified in the source of 0.9.24 to 0.9.31. `MDB_NOTLS` makes the
/// transaction independent of the thread that began it.
@safe final class LMDBSnapshot: EngineSnapshot, @unchecked Sendable {
    let environment: LMDBEnvironment
    private let transaction: LMDBEnvironment.Transaction
    private let longRows: TreeSet
    private let rowCounts: InlineArray<5, Int>
    /// Everything that this snapshot can see lies before this address.
    let usedEnd: UInt

    init(_ environment: LMDBEnvironment) throws(EngineError) {
        let (transaction, longRows) = try environment.beginRead()
        var rowCounts = InlineArray<5, Int>(repeating: 0)
        var code: Int32 = MDB_SUCCESS
        for table in Table.allCases where code == MDB_SUCCESS {
            var status = MDB_stat()
            code = unsafe mdb_stat(transaction.handle, environment.table(table), &status)
            rowCounts[Int(table.rawValue)] = Int(status.ms_entries) + longRows.index.count(table)
        }
        var status = MDB_stat()
        if code == MDB_SUCCESS { code = unsafe mdb_stat(transaction.handle, environment.longTable, &status) }
        if code != MDB_SUCCESS {
            environment.endRead(transaction)
            throw LMDBFailure.error(code, "\(environment.path): a snapshot")
        }
        self.environment = environment
        self.transaction = transaction
        self.longRows = longRows.index
        self.rowCounts = rowCounts
        usedEnd = environment.usedEnd
    }

    deinit { environment.endRead(transaction) }

    func withValue<R>(
        _ table: Table, _ key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) throws -> R
    ) rethrows -> R {
        defer { withExtendedLifetime(self) {} }
        if unsafe environment.fits(key) { return unsafe try body(value(environment.table(table), key)) }
        let value = unsafe longRows.withValue(table, key) { id in unsafe id.map { unsafe longValue(id: $0) } }
        return unsafe try body(value)
    }

    func makeCursor(_ table: Table) -> any EngineCursor {
        let cursor = LMDBCursor(self, table)
        if longRows.isEmpty(table) { return cursor }
        return LongRowCursor(self, longRows.makeCursor(table), cursor)
    }

    func values(_ table: Table, ofMany keys: UnsafeRawBufferPointer, keyBytes: Int) -> [UnsafeRawBufferPointer?] {
        var name = LMDBEnvironment.name(of: table)
        let record = name.withUTF8 { unsafe value(environment.mainTable, UnsafeRawBufferPointer($0)) }
        // A table's record ends with the number of its root page.
        guard keyBytes >= 8, let record = unsafe record, record.count == 48 else { return unsafe [] }
        let map = unsafe UnsafeRawBufferPointer(
            start: UnsafeRawPointer(bitPattern: environment.mapBase), count: Int(usedEnd - environment.mapBase))
        let root = unsafe record.loadUnaligned(fromByteOffset: 40, as: UInt64.self)
        return unsafe LMDBBatchSearch(map: map, pageBytes: Int(environment.pageBytes), root: root)
            .values(of: keys, keyBytes: keyBytes)
    }

    func isEmpty(_ table: Table) -> Bool { rowCounts[Int(table.rawValue)] == 0 }

    /// Valid as long as the snapshot is.
    private func value(_ database: MDB_dbi, _ key: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
        var key = unsafe MDB_val(key)
        var value = unsafe MDB_val()
        let code = unsafe mdb_get(transaction.handle, database, &key, &value)
        if code == MDB_SUCCESS {
            unsafe environment.check(value, before: usedEnd)
            return unsafe value.bytes
        }
        if code == MDB_NOTFOUND { return nil }
        environment.stop(code)
    }

    /// Valid as long as the snapshot is.
    func longValue(id: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        guard let bytes = unsafe value(environment.longTable, id), let row = unsafe LongRow.decode(bytes) else {
            environment.stop(MDB_CORRUPTED)
        }
        return unsafe row.value
    }

    func openCursor(_ table: Table) -> OpaquePointer {
        var cursor: OpaquePointer? = nil
        let code = unsafe mdb_cursor_open(transaction.handle, environment.table(table), &cursor)
        guard code == MDB_SUCCESS, let cursor = unsafe cursor else { environment.stop(code) }
        return unsafe cursor
    }
}
