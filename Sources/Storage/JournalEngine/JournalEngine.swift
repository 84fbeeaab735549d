package import Platform
package import StorageEngine
import Synchronization

/// The server's engine `memory`: all rows are in memory (`MemoryEngine`), and a journal on disk has all commits, to
/// restore them at the start.
///
/// A member must not forget what it has acknowledged, and it removes the part of its log that the engine holds. So an
/// engine without a journal would lose data (decision 0022). The format is in
/// `Documentation/formats/journal-engine.md`.
package final class JournalEngine: StorageEngine {
    package struct Options: Sendable {
        /// The journal is rewritten with the current rows when it is longer than twice their size plus this.
        package var rewriteBytesMin = 64 << 20

        package init() {}
    }

    private struct State {
        /// Nil after `close()`.
        var journal: Journal?
        /// The journal is not rewritten before it is longer than this.
        var rewriteAt = 0
    }

    private let memory = MemoryEngine()
    private let path: String
    private let options: Options
    private let state: Mutex<State>

    /// Whether there is an engine in the directory.
    package static func exists(at path: String, _ fileSystem: any FileSystem) -> Bool {
        do throws(FileError) {
            guard fileSystem.exists(path) else { return false }
            return try !JournalFiles(path, fileSystem).numbers().isEmpty
        } catch {
            // The directory cannot be read. Opening it will report the reason.
            return true
        }
    }

    /// Opens the engine in the directory, or creates both.
    package init(path: String, fileSystem: any FileSystem, options: Options = Options()) throws(EngineError) {
        self.path = path
        self.options = options
        state = Mutex(State())
        let journal = try Journal.open(JournalFiles(path, fileSystem), into: memory)
        state.withLock { $0 = State(journal: journal, rewriteAt: options.rewriteBytesMin) }
    }

    package func snapshot() throws(EngineError) -> any EngineSnapshot { try memory.snapshot() }

    package func commit(_ batch: [Mutation]) throws(EngineError) {
        var record = JournalRecord(.commit)
        for mutation in batch { record.add(mutation) }
        try commit(record) { memory throws(EngineError) in try memory.commit(batch) }
    }

    package func commit(_ overlay: TreeSet) throws(EngineError) {
        var record = JournalRecord(.commit)
        overlay.forEachRow { record.add($0, $1, $2) }
        try commit(record) { memory throws(EngineError) in try memory.commit(overlay) }
    }

    private func commit(
        _ record: consuming JournalRecord, _ apply: (MemoryEngine) throws(EngineError) -> Void
    ) throws(EngineError) {
        let bytes = try record.finish()
        let result: Result<Void, EngineError> = state.withLock { state in
            Result { () throws(EngineError) in
                guard state.journal != nil else { throw .io("the engine is closed") }
                try state.journal?.append(bytes)
                try apply(memory)
                rewriteIfLong(&state)
            }
        }
        try result.get()
    }

    /// The commit is already durable. So if there is no room for a new journal, the old one stays in use.
    private func rewriteIfLong(_ state: inout State) {
        guard let journal = state.journal, journal.bytes > state.rewriteAt,
            journal.bytes > options.rewriteBytesMin + 2 * memory.size().inUse
        else { return }
        do {
            state.journal = try journal.rewritten(memory.snapshot())
            state.rewriteAt = options.rewriteBytesMin
        } catch {
            state.rewriteAt = journal.bytes + options.rewriteBytesMin
        }
    }

    package func size() -> (total: Int, inUse: Int) {
        let bytes = state.withLock { $0.journal?.bytes ?? 0 }
        return (bytes, min(bytes, memory.size().inUse))
    }

    /// Snapshots remain readable, because they are in memory.
    package func close() {
        state.withLock { state in
            state.journal?.close()
            state.journal = nil
        }
        memory.close()
    }
}
