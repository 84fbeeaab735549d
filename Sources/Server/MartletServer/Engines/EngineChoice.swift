import JournalEngine
import LMDBEngine
import MartletConfiguration
package import Platform
package import Replica
import RocksDBEngine

extension EngineChoice {
    func kind(_ fileSystem: any FileSystem, isSuspect: Bool = false) -> DirectoryEngineKind {
        var lmdb = LMDBEngine.Options()
        if isSuspect { lmdb.checkedBytesMax = .max }
        return switch self {
        case .lmdb:
            DirectoryEngineKind(
                name: rawValue, open: { [lmdb] in try LMDBEngine(path: $0, options: lmdb) },
                isMade: { LMDBEngine.exists(at: $0) })
        case .rocksdb:
            DirectoryEngineKind(
                name: rawValue, open: { try RocksDBEngine(path: $0) }, isMade: { RocksDBEngine.exists(at: $0) })
        case .memory:
            DirectoryEngineKind(
                name: rawValue, open: { try JournalEngine(path: $0, fileSystem: fileSystem) },
                isMade: { JournalEngine.exists(at: $0, fileSystem) })
        }
    }

    /// The engines in a directory that are of this kind, or are made so when they are opened.
    /// - Parameter isSuspect: whether to verify all their pages, however long that takes.
    package func engines(in directory: String, _ fileSystem: any FileSystem, isSuspect: Bool = false)
        -> DirectoryEngines
    {
        DirectoryEngines(
            directory: directory, fileSystem: fileSystem, chosen: kind(fileSystem, isSuspect: isSuspect),
            others: Self.allCases.map { $0.kind(fileSystem) })
    }
}
