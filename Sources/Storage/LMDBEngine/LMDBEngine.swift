import CLMDB
package import StorageEngine
import Synchronization

#if canImport(Glibc)
    import Glibc
#else
    import Musl
#endif

/// The default engine: an LMDB environment in its own directory (decision 5).
///
/// Every commit is synced before it returns, because without that LMDB's file may be corrupt after a power cut. Readers
/// and the writer never wait for each other. Rows are read directly from the mapped file. The format is in
/// `Documentation/formats/lmdb-engine.md`.
package final class LMDBEngine: StorageEngine {
    package struct Options: Sendable {
        /// The address space for the file, which is also the greatest size of the file. It costs neither memory nor
        /// disk. If the system does not grant it, the engine tries half of it, and so on.
        package var mapBytes = 1 << 40
        /// How many snapshots may exist at the same time, in all processes.
        package var snapshotsMax = 1024
        /// Whether the kernel reads ahead after a page fault. Consecutive pages of a table are seldom consecutive in
        /// the file. So it helps scans little, and a store larger than memory not at all.
        package var readsAhead = false
        /// If the file is not larger than this, all its pages are checked before it is opened. In a larger file, the
        /// leaves of the tables are not checked (decision 0011).
        package var checkedBytesMax = 1 << 30

        package init() {}
    }

    /// Nil after `close()`.
    private let environment: Mutex<LMDBEnvironment?>
    /// Commits come from one thread at a time. This lock guarantees it.
    private let commits = Mutex<Void>(())

    /// Whether the directory has an environment, that is, a data file that is not empty.
    package static func exists(at path: String) -> Bool {
        var status = stat()
        return unsafe stat(path + "/data.mdb", &status) != 0 ? errno != ENOENT : status.st_size > 0
    }

    /// Opens the environment in the directory, or creates both.
    package convenience init(path: String, options: Options = Options()) throws(EngineError) {
        try self.init(LMDBEnvironment(path: path, options: options, flags: 0))
    }

    private init(_ environment: LMDBEnvironment) {
        self.environment = Mutex(environment)
    }

    /// Builds a new environment, for example from a received snapshot, and opens it.
    ///
    /// Commits are not synced while `fill` runs, but everything is synced before this returns. After a power cut in
    /// between, the directory is useless, so do not move it into place before this has returned. Rows in key order are
    /// fastest, because they fill one page after the other.
    package static func build(
        at path: String, options: Options = Options(), fill: (LMDBEngine) throws(EngineError) -> Void
    ) throws(EngineError) -> LMDBEngine {
        let environment = try LMDBEnvironment(path: path, options: options, flags: UInt32(MDB_NOSYNC))
        let engine = LMDBEngine(environment)
        let isEmpty = try engine.snapshot().isEmptyInAllTables
        guard isEmpty else { throw .io("\(path) holds an environment already") }
        try fill(engine)
        unsafe try LMDBFailure.check(mdb_env_sync(environment.handle, 1), path)
        unsafe try LMDBFailure.check(mdb_env_set_flags(environment.handle, UInt32(MDB_NOSYNC), 0), path)
        return engine
    }

    package func snapshot() throws(EngineError) -> any EngineSnapshot {
        try LMDBSnapshot(open())
    }

    private func open() throws(EngineError) -> LMDBEnvironment {
        guard let environment = environment.withLock({ $0 }) else { throw .io("the engine is closed") }
        return environment
    }

    package func commit(_ batch: [Mutation]) throws(EngineError) {
        // The tree keeps only the last change of each key, and sorts the keys, which is fastest for LMDB.
        var overlay = TreeSet()
        for mutation in batch {
            switch mutation {
            case .put(let table, let key, let value): overlay.set(table, key: key, value: value)
            case .delete(let table, let key): overlay.set(table, key: key, value: nil)
            }
        }
        try commit(overlay)
    }

    package func commit(_ overlay: TreeSet) throws(EngineError) {
        let environment = try open()
        let result: Result<Void, EngineError> = commits.withLock { _ in
            do throws(EngineError) {
                try LMDBCommit(environment).run(overlay)
                return .success(())
            } catch {
                return .failure(error)
            }
        }
        try result.get()
    }

    package func size() -> (total: Int, inUse: Int) {
        guard let environment = environment.withLock({ $0 }) else { return (0, 0) }
        return environment.size()
    }

    /// Snapshots that are still in use keep the file open.
    package func close() {
        environment.withLock { $0 = nil }
    }
}

extension EngineSnapshot {
    fileprivate var isEmptyInAllTables: Bool { Table.allCases.allSatisfy { isEmpty($0) } }
}
