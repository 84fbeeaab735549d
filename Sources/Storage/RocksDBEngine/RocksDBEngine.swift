import CRocksDB
package import StorageEngine
import Synchronization

/// An engine that uses RocksDB's log-structured tree, in its own directory. It is for stores that are written much more
/// often than read, or that must need little disk space (`Documentation/engines.md`).
///
/// Every commit is one write batch. Its record in RocksDB's log is synced before the commit returns. The format is in
/// `Documentation/formats/rocksdb-engine.md`, the reasons are in decision 0022.
package final class RocksDBEngine: StorageEngine {
    package struct Options: Sendable {
        /// The size of the cache for uncompressed blocks and the tables' indexes. It is the memory that RocksDB uses
        /// for reading.
        package var blockCacheBytes = 32 << 20
        /// How much is collected in memory before it is written to tables. There may be two such buffers, and opening
        /// the engine reads as much of the log.
        package var writeBufferBytes = 32 << 20
        /// How many tables are kept open.
        package var openFilesMax = 512
        /// The size of a block, which is compressed, checked and read as a whole.
        package var blockBytes = 16 << 10

        package init() {}
    }

    /// Nil after `close()`.
    private let database: Mutex<RocksDBDatabase?>
    /// Its lock also guarantees that commits come from one thread at a time.
    private let deletions = Mutex(WaitingDeletions())

    /// Deleted versions that are still in the buffer. They are small, and may not fill it for hours. But they free
    /// nothing while they are there, and a member at its quota writes nothing else.
    private struct WaitingDeletions {
        var count = 0
        var lastWritten: ContinuousClock.Instant?

        /// A few deletions may free much. But each write of the buffer makes a table, so those that closely follow
        /// others wait for a later commit.
        func areDue(in database: RocksDBDatabase) -> Bool {
            guard count > 0 else { return false }
            guard let lastWritten, .now - lastWritten < .seconds(10) else { return true }
            return count >= database.versionCount / 16
        }
    }

    /// Whether the directory has an engine, intact or damaged. An incomplete one, whose creation was interrupted, does
    /// not count.
    package static func exists(at path: String) -> Bool { RocksDBDirectory(path: path).holdsEngine }

    /// Opens the engine in the directory, or creates both.
    package init(path: String, options: Options = Options()) throws(EngineError) {
        database = Mutex(try RocksDBDatabase(path: path, options: options))
    }

    private func open() throws(EngineError) -> RocksDBDatabase {
        guard let database = database.withLock({ $0 }) else { throw .io("the engine is closed") }
        return database
    }

    package func snapshot() throws(EngineError) -> any EngineSnapshot { RocksDBSnapshot(try open()) }

    package func commit(_ batch: [Mutation]) throws(EngineError) {
        let writes = RocksDBBatch(for: try open())
        for mutation in batch {
            switch mutation {
            case .put(let table, let key, let value):
                unsafe key.withUnsafeBytes { key in
                    unsafe value.withUnsafeBytes { value in unsafe writes.put(table, key, value) }
                }
            case .delete(let table, let key): unsafe key.withUnsafeBytes { unsafe writes.delete(table, $0) }
            }
        }
        try write(writes)
    }

    package func commit(_ overlay: TreeSet) throws(EngineError) {
        let writes = RocksDBBatch(for: try open())
        unsafe overlay.forEachRow { table, key, value in
            if let value = unsafe value {
                unsafe writes.put(table, key, value)
            } else {
                unsafe writes.delete(table, key)
            }
        }
        try write(writes)
    }

    private func write(_ writes: RocksDBBatch) throws(EngineError) {
        let database = writes.database
        let result: Result<Void, EngineError> = deletions.withLock { deletions in
            Result { () throws(EngineError) in
                try database.write(writes)
                deletions.count += writes.deletedVersions
                guard deletions.areDue(in: database) else { return }
                database.writeBuffers(waits: false)
                deletions = WaitingDeletions(lastWritten: .now)
            }
        }
        try result.get()
    }

    package func size() -> (total: Int, inUse: Int) {
        database.withLock { $0 }?.size() ?? (0, 0)
    }

    package var compresses: Bool { true }

    /// Snapshots that are still in use keep the database open.
    package func close() {
        database.withLock { $0 = nil }
    }

    /// Calls `remove` only after the last snapshot was released, because RocksDB opens its tables by name when it needs
    /// them.
    package func close(thenRemove remove: @escaping @Sendable () -> Void) {
        let open = database.withLock { database in
            defer { database = nil }
            return database
        }
        guard let open else { return remove() }
        open.removeAtEnd(remove)
    }
}
