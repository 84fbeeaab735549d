import CRocksDB
import StorageEngine

/// Makes the keys under which RocksDB holds rows: the table's number, then the row's key.
///
/// So tables can share a column family.
enum RocksDBKey {
    static let prefixBytes = 1

    /// Calls `body` with the row's key, which is valid only during the call.
    @inline(__always)
    static func with<R>(
        _ table: Table, _ key: UnsafeRawBufferPointer, _ body: (UnsafePointer<CChar>, Int) throws -> R
    ) rethrows -> R {
        let count = prefixBytes + key.count
        return unsafe try withUnsafeTemporaryAllocation(byteCount: count, alignment: 1) { buffer in
            unsafe buffer[0] = table.rawValue
            if let source = key.baseAddress {
                unsafe (buffer.baseAddress! + prefixBytes).copyMemory(from: source, byteCount: key.count)
            }
            return unsafe try body(buffer.baseAddress!.assumingMemoryBound(to: CChar.self), count)
        }
    }
}

/// Writes that are committed together.
@safe final class RocksDBBatch {
    let handle: OpaquePointer
    let database: RocksDBDatabase
    private(set) var deletedVersions = 0

    init(for database: RocksDBDatabase) {
        self.database = database
        unsafe handle = rocksdb_writebatch_create()
    }

    deinit { unsafe rocksdb_writebatch_destroy(handle) }

    func put(_ table: Table, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        unsafe RocksDBKey.with(table, key) { key, count in
            unsafe rocksdb_writebatch_put_cf(
                handle, database.family(of: table), key, count,
                value.baseAddress?.assumingMemoryBound(to: CChar.self) ?? key, value.count)
        }
    }

    func delete(_ table: Table, _ key: UnsafeRawBufferPointer) {
        if table == .versions { deletedVersions += 1 }
        unsafe RocksDBKey.with(table, key) { key, count in
            unsafe rocksdb_writebatch_delete_cf(handle, database.family(of: table), key, count)
        }
    }
}
