import Foundation
import Logging
package import MartletConfiguration
import Membership
import PeerTransport
import Platform
package import PlatformPOSIX
import RaftCore
import RaftRuntime
package import Replica
import ServerProcess
import StorageEngine
import WriteAheadLog

/// A member's place on the disk, opened and checked: whose it is, and that nobody else uses it.
///
///     <data-dir>/member/lock          held while the member runs
///     <data-dir>/member/directory     its own id, and those of the other members' directories
///     <data-dir>/member/identity      who it is and who can repair it, once more
///     <data-dir>/member/wal/          the write-ahead log (or --wal-dir)
///     <data-dir>/member/forced        there while --force-new-cluster stands where it was honoured
///     <data-dir>/member/state/        the engine: state-<n>/, and incoming-<serial>/ while a snapshot arrives
package struct DataDirectory: Sendable {
    package let fileSystem = POSIXFileSystem()
    package let logDirectory: String
    package let engines: DirectoryEngines
    private let root: String
    private let lock: any FileLock
    /// Directories that were not there before, those inside before those around them.
    private let made: [String]

    var memberDirectory: String { "\(root)/member" }
    var logReplacement: LogReplacement { LogReplacement(in: logDirectory, fileSystem) }

    /// Whether there is one: what a member has locked once.
    static func exists(_ configuration: ServerConfiguration) -> Bool {
        POSIXFileSystem().exists("\(configuration.dataDirectory)/member/lock")
    }

    /// The one that is there. Nothing is made where there is none.
    static func existing(_ configuration: ServerConfiguration) throws(ConfigurationError) -> DataDirectory? {
        if exists(configuration) { return try DataDirectory(configuration: configuration) }
        let fileSystem = POSIXFileSystem()
        let member = "\(configuration.dataDirectory)/member"
        let database = "\(member)/snap/db"
        if fileSystem.exists(database) {
            throw ConfigurationError(
                "the data directory \(configuration.dataDirectory) is an etcd's, and stays as it is; its data moves "
                    + "into a new one: martlet snapshot restore \(database) --data-dir NEW, and then start with "
                    + "--data-dir NEW")
        }
        for log in ["\(member)/wal"] + (configuration.walDirectory.map { [$0] } ?? []) where fileSystem.exists(log) {
            let names: [String]
            do throws(FileError) {
                names = try fileSystem.list(log)
            } catch {
                throw ConfigurationError("the directory \(log) for the log cannot be read: \(error.reason)")
            }
            // etcd's segments have two numbers.
            if let file = names.first(where: { $0.hasSuffix(".wal") && $0.contains("-") }) {
                throw ConfigurationError(
                    "the directory \(log) holds an etcd's log (\(file)); use another one, or an empty --data-dir")
            }
        }
        return nil
    }

    package init(configuration: ServerConfiguration) throws(ConfigurationError) {
        let root = configuration.dataDirectory
        self.root = root
        let member = "\(root)/member"
        // A start would make an empty member beside it, and nobody would miss what was to be restored.
        guard !fileSystem.exists("\(root)/\(SnapshotRestore.unfinishedName)") else {
            throw ConfigurationError(
                "the data directory \(root) holds a restore that was cut off; run martlet snapshot restore again, "
                    + "which begins anew, or remove \(SnapshotRestore.unfinishedName) in it")
        }
        logDirectory = configuration.walDirectory ?? "\(member)/wal"
        made = [member, logDirectory].flatMap { [fileSystem] path in
            // Not NSString's method for this: it traps on a name of one letter.
            sequence(first: path) { path in path.lastIndex(of: "/").map { String(path[..<$0]) } }
                .prefix { !$0.isEmpty && !fileSystem.exists($0) }
        }
        do throws(FileError) {
            try fileSystem.createDirectory(member)
            guard let lock = try fileSystem.lock("\(member)/lock") else {
                throw FileError(
                    operation: "lock", path: "\(member)/lock", errno: EAGAIN, reason: "held by another process")
            }
            self.lock = lock
        } catch {
            if error.operation == "lock", error.errno == EAGAIN {
                throw ConfigurationError(
                    "the data directory \(root) is in use by another member that is running; stop it, or choose "
                        + "another --data-dir")
            }
            throw ConfigurationError(error, in: root)
        }
        engines = configuration.engine.engines(in: "\(member)/state", fileSystem, isSuspect: Restart.cause != nil)
    }

    /// Makes what a first start needs besides a state, and writes to the disk. The state comes later, so that there is
    /// never one without the register.
    package func prepare() throws {
        let hasRegister = try register() != nil
        do throws(FileError) {
            try fileSystem.createDirectory(logDirectory)
            if !hasRegister { _ = try DirectoryRegister.make(in: "\(root)/member", fileSystem) }
        } catch {
            throw ConfigurationError(error, in: root)
        }
    }

    /// After a first start that came to nothing: what it has made goes. What was there before stays.
    func removeIfNew() {
        guard made.contains("\(root)/member") else { return }
        try? fileSystem.removeTree("\(root)/member")
        // Only empty ones: others may have put something there meanwhile.
        for directory in made { rmdir(directory) }
    }

    /// Who the members' directories are. There is one as soon as there is a machine.
    func openRegister() throws -> DirectoryRegister {
        if let register = try register() { return register }
        throw ConfigurationError(
            "the data directory \(root) has lost its file member/\(DirectoryRegister.fileName), which says which data "
                + "directories the members run on: a part of it was removed. Restore it from a copy, or remove the "
                + "member from the cluster and add it again with an empty directory")
    }

    private func register() throws -> DirectoryRegister? {
        do {
            return try DirectoryRegister.open(in: "\(root)/member", fileSystem)
        } catch let damage as DirectoryRegisterDamage {
            throw ConfigurationError(
                "\(damage): restore it from a copy, or remove the member from the cluster and add it again with an "
                    + "empty directory")
        }
    }

    /// Writes the register anew if it is damaged or missing. The other members' directories are then learned again.
    /// - Returns: whether that was needed.
    func restoreRegister(own: DirectoryID) throws -> Bool {
        do {
            if try DirectoryRegister.open(in: memberDirectory, fileSystem) != nil { return false }
        } catch is DirectoryRegisterDamage {}
        _ = try DirectoryRegister.make(in: memberDirectory, fileSystem, own: own)
        return true
    }

    /// Whose log it is; nil where there is none yet.
    func logIdentity() throws(WALError) -> MemberIdentity? {
        guard let bytes = try WriteAheadLog.identity(in: logDirectory, fileSystem) else { return nil }
        guard let identity = MemberIdentity(bytes: bytes) else {
            throw .foreign(segment: 1, expected: [], found: bytes)
        }
        return identity
    }

    /// Opens the state; nil where the directory is empty. Half of a member's data is refused before the other half is
    /// made anew.
    package func openMachine(hasLog: Bool) throws -> KeyValueMachine? {
        let machine: KeyValueMachine?
        do {
            machine = try hasLog ? openState() : openStateIfAny()
        } catch {
            throw refusal(ofState: error)
        }
        guard let machine, !hasLog else { return machine }
        // A first start that was cut off leaves the log's directory, and a state that has applied nothing.
        guard machine.applied == machine.origin, fileSystem.exists(logDirectory) else { throw missingLog }
        return machine
    }

    /// Opens a state that must exist.
    func openState() throws -> KeyValueMachine {
        if let machine = try openStateIfAny() { return machine }
        throw EngineError.corrupt("the directory holds a log without its state: a part of it was removed")
    }

    private func openStateIfAny() throws -> KeyValueMachine? {
        if let cause = Restart.cause, cause.verdict == .damaged { throw EngineError.corrupt(cause.reason) }
        guard try engines.holdsState() else { return nil }
        let reading = readLogAhead()
        defer { reading.stop() }
        return try Restart.whileVerifying { try KeyValueMachine(engines: engines, isSuspect: Restart.cause != nil) }
    }

    /// Loading the index keeps one processor busy. Meanwhile the disk brings the log, which is read next, into the
    /// system's cache.
    private func readLogAhead() -> BackgroundThread {
        BackgroundThread(name: "read-ahead") { [fileSystem, logDirectory] thread in
            WriteAheadLog.readAhead(in: logDirectory, fileSystem) { thread.sleep(for: .zero) }
        }
    }

    /// Makes the first state of a new cluster, in an empty directory.
    package func bootstrap(_ cluster: InitialCluster) throws -> KeyValueMachine {
        try makeMachine {
            try KeyValueMachine.bootstrap(
                engines: engines, clusterID: cluster.clusterID, members: cluster.firstRows)
        }
    }

    /// Makes the state of a member that waits for the cluster's, in an empty directory.
    func prepareToJoin(clusterID: UInt64) throws -> KeyValueMachine {
        try makeMachine { try KeyValueMachine.prepareToJoin(engines: engines, clusterID: clusterID) }
    }

    private func makeMachine(_ make: () throws -> Void) throws -> KeyValueMachine {
        do {
            try make()
            if let machine = try KeyValueMachine(engines: engines) { return machine }
        } catch {
            throw ConfigurationError("the first state in \(root) cannot be made: \(error)")
        }
        throw ConfigurationError("the first state in \(root) could not be read back")
    }

    /// Whether `--force-new-cluster` was honoured, and has not been taken away since.
    var isForced: Bool { fileSystem.exists(forcedPath) }

    func noteForced(_ isForced: Bool) throws(FileError) {
        guard isForced != self.isForced else { return }
        if isForced { try fileSystem.open(forcedPath, .create).close() } else { try fileSystem.removeFile(forcedPath) }
        try fileSystem.synchronizeDirectory("\(root)/member")
    }

    private var forcedPath: String { "\(root)/member/forced" }
}

extension ConfigurationError {
    fileprivate init(_ error: FileError, in root: String) {
        self.init(
            "the data directory \(root) cannot be used: \(error.operation) of \(error.path) failed: \(error.reason)")
    }
}

// Why a start is refused, what the operator can do, and what that costs.
extension DataDirectory {
    private static let noHelp = "Nothing was changed, and this member knows no other one that could repair it"
    private static let withoutLog =
        "--force-new-cluster goes on alone with the state, and loses the writes that only the log had, usually those "
        + "of the last second"

    var missingLog: ConfigurationError {
        ConfigurationError(
            "the data directory \(root) holds a state without its log: \(logDirectory) was removed or is empty. If the "
                + "log is elsewhere, say where with --wal-dir. \(Self.noHelp). \(Self.withoutLog)")
    }

    func refusal(ofLog error: any Error) -> ConfigurationError {
        if case WALError.foreign = error {
            return ConfigurationError(
                "the log in \(logDirectory) belongs to another member or cluster; use its own --data-dir, or the "
                    + "--name, --initial-cluster and --initial-cluster-token it was made with")
        }
        guard let damage = logDamage(in: error) else {
            return ConfigurationError("the log in \(logDirectory) cannot be opened: \(error)")
        }
        return ConfigurationError(
            "the log in \(logDirectory) is damaged: \(damage). \(Self.noHelp). \(Self.withoutLog)")
    }

    func refusal(ofState error: any Error) -> ConfigurationError {
        let advice =
            if let move = error as? EngineMoveFailure {
                "It is as it was: a start with --engine \(move.from) goes on with it"
            } else if KeyValueMachine.isDamage(error) {
                "\(Self.noHelp). martlet snapshot restore brings back a backup; the writes since then are lost"
            } else {
                "Nothing was changed"
            }
        return ConfigurationError("the state in \(root) cannot be opened: \(error). \(advice)")
    }
}

extension DataDirectory {
    /// Martlet makes its directories private, but takes those that are there as they are (CVE-2020-15113).
    static func warnIfOpenToOthers(_ configuration: ServerConfiguration, _ logger: Logger) {
        for path in ["", "/fixtures/client", "/fixtures/peer"].map({ configuration.dataDirectory + $0 }) {
            var status = stat()
            guard stat(path, &status) == 0, status.st_mode & 0o077 != 0 else { continue }
            logger.warning(
                "other users have access to this directory; chmod 700 makes it private",
                metadata: ["path": "\(path)", "mode": "\(String(status.st_mode & 0o777, radix: 8))"])
        }
    }
}
