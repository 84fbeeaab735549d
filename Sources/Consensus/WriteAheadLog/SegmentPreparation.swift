import Platform
import Synchronization

/// Prepares the file of the next segment: fills it with zeros before it is needed. The file has a temporary name, and
/// the recovery removes files with such names.
///
/// The caller's thread does the filling: the log's thread, or a background thread. A failure, usually a full disk, ends
/// only the preparation. The log then creates the file itself when it needs it, and fails if that is still not
/// possible.
final class SegmentPreparation: Sendable {
    private struct State {
        var file: (any File)?
        var failure: FileError?
        var isTaken = false
    }

    let path: String
    private let fileSystem: any FileSystem
    private let targetBytes: Int
    private let sliceBytes: Int
    /// Held while a slice is written. The log's thread takes it only to take over the file.
    private let state = Mutex(State())
    private let filled = Atomic(0)

    init(path: String, fileSystem: any FileSystem, targetBytes: Int, sliceBytes: Int) {
        self.path = path
        self.fileSystem = fileSystem
        self.targetBytes = targetBytes
        self.sliceBytes = sliceBytes
    }

    var filledBytes: Int { filled.load(ordering: .acquiring) }
    /// Why the preparation has failed. Also nil while a slice is being written.
    var failure: FileError? { state.withLockIfAvailable { $0.failure } ?? nil }

    /// Fills and synchronizes one slice. Returns false if there is nothing more to do.
    func fillSlice() -> Bool {
        state.withLock { state in
            guard !state.isTaken, state.failure == nil, filledBytes < targetBytes else { return false }
            do throws(FileError) {
                let file = if let file = state.file { file } else { try makeFile() }
                state.file = file
                let end = min(targetBytes, filledBytes + sliceBytes)
                try file.fill(upTo: end)
                // Synchronize each slice, so that no later synchronize has to wait for all of them.
                try file.synchronize()
                filled.store(end, ordering: .releasing)
            } catch {
                state.failure = error
                filled.store(0, ordering: .releasing)
                state.file = nil
                try? fileSystem.removeFile(path)
            }
            return state.failure == nil && filledBytes < targetBytes
        }
    }

    func fillAll() { while fillSlice() {} }

    /// Returns the file, which may be filled only in part; nil if there is none. Waits for at most one slice.
    func take() -> (any File)? {
        state.withLock { state in
            state.isTaken = true
            defer { state.file = nil }
            return state.file
        }
    }

    private func makeFile() throws(FileError) -> any File {
        if fileSystem.exists(path) { try fileSystem.removeFile(path) }
        return try fileSystem.open(path, .create)
    }
}
