import CProcess
import StorageEngine

/// Converts RocksDB's messages to engine errors. A message begins with the kind of its status.
enum RocksDBFailure {
    static func error(_ message: String, _ doing: String) -> EngineError {
        let text = "\(doing): \(message)"
        if message.hasPrefix("Corruption") { return .corrupt(text) }
        // A missing file is reported as an I/O error, a missing CURRENT as "does not exist".
        if message.contains("No such file or directory") || message.contains("does not exist") {
            return .corrupt(text)
        }
        // The list of tables lacks a column family, or has one that the marker's format does not.
        if message.contains("Column famil") { return .corrupt(text) }
        if message.contains("No space left on device") || message.contains("Disk quota exceeded")
            || message.contains("File too large") || message.contains("Space limit reached")
        {
            return .full(text)
        }
        return .io(text)
    }

    /// Restarts or ends the process when a read finds damage. The methods that read cannot throw, and any answer would
    /// be wrong.
    static func stop(_ path: String, _ what: String) -> Never {
        unsafe martlet_restart_or_exit("the state in \(path) is damaged: \(what)")
    }
}
