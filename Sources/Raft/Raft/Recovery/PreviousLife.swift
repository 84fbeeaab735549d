import Platform
import RaftCore
import RaftRuntime

/// Reads everything in a member's directory as a start does, with two differences: it applies the log to its end, not
/// only the part that is known to be committed, and it changes nothing in the directory.
struct PreviousLife<Machine: StateMachine> {
    let found: RecoverableState
    let machine: LibraryMachine<Machine>
    /// Whether the state comes from its origin, without any later entry.
    let isNewborn: Bool
    /// The place where the new cluster begins. No entry of the old log has this place, and this member has not voted in
    /// its term.
    let nextPlace: LogPlace

    /// - Throws: the same errors as a start, and ``RecoveryRefusal/nothingToRecover``.
    init(of box: StateBox<Machine>, in place: StoragePlace, identity: MemberIdentity) throws {
        let files = ReadOnlyFileSystem(place.fileSystem)
        let store = SnapshotStore(directory: place.snapshots, fileSystem: files)
        try Self.checkRegister(place, files)

        let unfinished = try store.unfinishedRecovery()
        if let unfinished, unfinished.identity != identity { throw RaftError.foreignDirectory(place.root) }
        let snapshot = if let unfinished { unfinished.snapshot } else { try store.openIfThere() }
        // After an interrupted recovery, the snapshot has everything, and the rest of the log is invalid.
        let start = snapshot?.head.place.index ?? .zero
        var log = RecoveredLog(retainAfter: start)
        if unfinished == nil {
            let written = try RecoveredLog(
                reading: place.log, place.fileSystem, identity: identity.bytes, retainAfter: start)
            // A start might treat this as a new member. But it is not known to which member the snapshot belongs, and
            // here a lost log must not go unnoticed.
            if written == nil, snapshot != nil {
                throw SnapshotDamage(reason: "there is a snapshot, and its log is missing")
            }
            log = written ?? log
        }
        guard let snapshot else {
            if log.lastIndex == .zero { throw RecoveryRefusal.nothingToRecover }
            throw SnapshotDamage(reason: "there is a log, and its snapshot is missing")
        }

        machine = try LibraryMachine(
            box: box, store: store, found: snapshot, policy: SnapshotPolicy(entries: .max, bytes: .max),
            membershipChanged: { _, _ in }, snapshotDone: { _, _ in })
        let origin = snapshot.head.place
        _ = try log.reconcile(applied: machine.applied, origin: machine.origin)
        // This check makes a recovery fail if a start would fail too.
        let restored = try log.restored(machine.configuration, applied: machine.applied.index)
        for entry in log.entries { try machine.replay(entry) }

        let last = log.last
        found = RecoverableState(
            id: identity.id, snapshotIndex: origin.index, snapshotTerm: origin.term, lastIndex: last.index,
            lastTerm: last.term, term: max(log.hardState.term, last.term), commit: restored.hardState.commit,
            members: machine.roster, isRecoveryUnfinished: unfinished != nil)
        isNewborn = machine.origin == last
        nextPlace = unfinished == nil ? log.nextPlace : origin
    }

    private static func checkRegister(_ place: StoragePlace, _ files: ReadOnlyFileSystem) throws {
        guard try DirectoryRegister.open(in: place.root, files) == nil else { return }
        guard try place.isEmpty(files) else {
            throw SnapshotDamage(reason: "its file \"\(DirectoryRegister.fileName)\" is missing")
        }
        throw RecoveryRefusal.nothingToRecover
    }
}
