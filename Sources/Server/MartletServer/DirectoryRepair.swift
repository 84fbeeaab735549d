import Logging
import MartletConfiguration
import PeerTransport
import RaftCore
import RaftRuntime
import Replica

/// Opens a data directory, and puts empty parts in the place of damaged ones (decision 0036). The running node then
/// fetches their content from the other members.
struct DirectoryRepair {
    /// Whose directory it is; nil if no member has run on it.
    private(set) var identity: MemberIdentity?
    /// Nil where the directory is empty.
    private(set) var machine: KeyValueMachine?
    /// The other voters, as last known. Without any, nothing can be fetched.
    private(set) var peers: [IdentityFile.Peer] = []
    private(set) var isCopy = false

    /// - Parameter goesOnAlone: whether the operator has given up the other members, and accepts the loss of a log.
    init(_ directory: DataDirectory, goesOnAlone: Bool, logger: Logger) throws {
        let file = IdentityFile.read(in: directory.memberDirectory, directory.fileSystem)
        let log = directory.logReplacement
        let mayLoseLog = file.map { goesOnAlone || !$0.peers.isEmpty || log.isOrdered } ?? false
        var lostLog = "it has no segment in \(directory.logDirectory)"
        do {
            identity = try directory.logIdentity()
        } catch {
            guard mayLoseLog, let damage = logDamage(in: error) else { throw directory.refusal(ofLog: error) }
            lostLog = damage
        }
        let hasLog = identity != nil
        guard let file, identity ?? file.identity == file.identity else {
            machine = try directory.openMachine(hasLog: hasLog)
            return
        }
        guard hasLog || mayLoseLog else {
            if try directory.engines.holdsState() { throw directory.missingLog }
            // Someone who removes all the data of a single member wants a new start.
            return
        }
        identity = file.identity
        peers = goesOnAlone ? [] : file.peers
        isCopy = file.isCopy(in: directory.memberDirectory, logDirectory: directory.logDirectory)
        do {
            machine = try directory.openState()
        } catch {
            guard !peers.isEmpty, KeyValueMachine.isDamage(error) else { throw directory.refusal(ofState: error) }
            logger.error(
                "this member's state is damaged; it fetches the state from the others",
                metadata: ["damage": "\(error)", "kept-in": "\(directory.engines.keptPath)"])
            try log.orderForLostState(identity: file.identity.bytes, isCopy: isCopy)
            try directory.engines.setAside()
            machine = try directory.prepareToJoin(clusterID: file.clusterID)
        }
        if !hasLog, !log.isOrdered {
            logger.log(.logReplaced(lostLog))
            try log.order(HardState(loss: .unknown))
        }
        if try directory.restoreRegister(own: DirectoryID(file.directoryID)) {
            logger.warning("the file member/\(DirectoryRegister.fileName) was damaged or missing, and is repaired")
        }
        if isCopy, hasLog, !peers.isEmpty {
            logger.warning("the data directory is a copy, perhaps an old one; this member compares it before it votes")
        }
    }
}

extension IdentityFile {
    fileprivate var identity: MemberIdentity { MemberIdentity(clusterID: clusterID, id: NodeID(memberID)) }
}

extension Logger {
    func log(_ event: DiskEvent) {
        switch event {
        case .logReplaced(let damage):
            error(
                "this member's log is damaged; it keeps its state, and fetches later entries from the others",
                metadata: ["damage": "\(damage)"])
        case .lossFound:
            error("this member's log is damaged or an old copy: it lacks acknowledged entries, and fetches them")
        case .lossRepaired: notice("repaired: this member has everything that it may have acknowledged, and votes")
        case .logDamaged(let damage):
            error("this member's log is damaged; it moves on to new files", metadata: ["damage": "\(damage)"])
        case .logRenewed: notice("repaired: the state has all entries of the damaged log files, which are removed")
        case .fault(let reason?):
            error(
                """
                alarm raised: this member's disk is full or fails. It goes on from memory and hands over the lead. \
                Make room, or mend the disk; no restart is needed
                """, metadata: ["alarm": "NOSPACE", "reason": "\(reason)"])
        case .fault(nil):
            notice("alarm disarmed: this member's disk takes writes again", metadata: ["alarm": "NOSPACE"])
        }
    }
}
