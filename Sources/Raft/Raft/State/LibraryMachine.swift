import ByteCodec
package import PeerTransport
import Platform
package import RaftCore
package import RaftRuntime

/// The result of a proposal.
package enum MachineAnswer<Response: Sendable>: Sendable {
    case response(Response)
    case rejected(String)
    case membershipChanged
}

/// Connects a user's ``StateMachine`` to the stages. It also manages the position in the log, the configuration and the
/// members' addresses, and stores all of them together in snapshot files.
///
/// A restart begins with the newest file, and needs only the log after it.
///
/// Readers and the apply stage share the state under a lock. There are no separate views, because a view would be a
/// copy of the user's value, and then each batch would have to copy its storage.
package final class LibraryMachine<Machine: StateMachine>: NodeMachine {
    package typealias Result = MachineAnswer<Machine.Response>
    package typealias View = StateBox<Machine>
    package typealias Staged = ArrivedSnapshot

    package typealias Policy = SnapshotPolicy

    let box: StateBox<Machine>
    private let store: SnapshotStore
    private let policy: Policy
    private let membershipChanged: @Sendable (_ configuration: Configuration, _ roster: [RaftPeer]) -> Void
    private let snapshotDone: @Sendable (SnapshotHappening, LogIndex) -> Void

    package private(set) var applied: LogPlace
    package private(set) var origin: LogPlace
    package private(set) var configuration: Configuration
    private(set) var roster: [RaftPeer]
    private var stored: LogIndex
    private var appliedBytes = 0
    private var flushing: StoredSnapshot?

    package enum SnapshotHappening: Sendable {
        case taken, installed
    }

    /// - Parameter found: the newest snapshot; nil for a member that joins and has not received anything yet.
    package init(
        box: StateBox<Machine>, store: SnapshotStore, found: StoredSnapshot?, policy: Policy,
        membershipChanged: @escaping @Sendable (_ configuration: Configuration, _ roster: [RaftPeer]) -> Void,
        snapshotDone: @escaping @Sendable (SnapshotHappening, LogIndex) -> Void
    ) throws {
        self.box = box
        self.store = store
        self.policy = policy
        self.membershipChanged = membershipChanged
        self.snapshotDone = snapshotDone
        let nowhere = LogPlace(index: .zero, term: .zero)
        applied = found?.head.place ?? nowhere
        // Its value is not important, only whether it equals `applied`: see how `RaftNode` reconciles log and state.
        origin = found.map { $0.isOrigin ? $0.head.place : nowhere } ?? nowhere
        configuration = found?.head.configuration ?? Configuration()
        roster = found?.head.roster ?? []
        stored = applied.index
        if let found { try restore(found) }
    }

    private func restore(_ snapshot: StoredSnapshot) throws {
        let file = try store.read(snapshot)
        defer { file.close() }
        do {
            try box.change { try $0.restore(from: SnapshotReader(file)) }
        } catch let damage as SnapshotDamage {
            throw NodeFailure(part: .snapshot, reason: "\(snapshot.name): \(damage)")
        } catch let error as FileError {
            throw error
        } catch {
            throw NodeFailure(part: .stateMachine, reason: "it cannot restore \(snapshot.name): \(error)")
        }
    }

    // MARK: Applying

    /// The first byte of every command in the log. Other values are reserved for later versions.
    package static var commandMark: UInt8 { 0 }

    package func apply(_ command: UnsafeRawBufferPointer, at place: LogPlace, isAwaited: Bool) throws -> Result {
        guard command.first == Self.commandMark else {
            throw NodeFailure(
                part: .stateMachine,
                reason: "entry \(place.index.rawValue) is of a kind that this version does not know")
        }
        let bytes = Array(command.dropFirst())
        let answer: Result
        do {
            answer = .response(try box.change { try $0.apply(bytes, at: place.index) })
        } catch let rejection as CommandRejected {
            answer = .rejected(rejection.reason)
        } catch {
            throw NodeFailure(part: .stateMachine, reason: "it failed at entry \(place.index.rawValue): \(error)")
        }
        applied = place
        appliedBytes += command.count
        return answer
    }

    package func apply(_ configuration: Configuration, context: [UInt8], at place: LogPlace) throws -> Result {
        self.configuration = configuration
        if !context.isEmpty {
            for peer in try RosterCodec.decode(context) {
                roster.removeAll { $0.id == peer.id }
                roster.append(peer)
            }
        }
        let present = configuration.members
        roster.removeAll { !present.contains($0.id) }
        roster.sort { $0.id < $1.id }
        for place in roster.indices {
            roster[place].role = configuration.learners.contains(roster[place].id) ? .learner : .voter
        }
        applied = place
        membershipChanged(configuration, roster)
        return .membershipChanged
    }

    package static func accepts(_ command: UnsafeRawBufferPointer) -> Bool { command.first == commandMark }

    /// Always false, because nobody knows how long the user's state machine needs for a command.
    package static func isQuick(_ command: UnsafeRawBufferPointer) -> Bool { false }

    package func skip(at place: LogPlace) throws { applied = place }

    package var view: StateBox<Machine> { box }

    // MARK: Snapshots on the disk

    /// Not really bytes: 1 if a snapshot is due, otherwise 0. No work has to wait for the snapshot, because the log has
    /// everything that is missing in it.
    package var unflushedBytes: Int {
        guard flushing == nil, applied.index > stored else { return 0 }
        return policy.isDue(entries: applied.index.rawValue - stored.rawValue, bytes: appliedBytes) ? 1 : 0
    }

    package func beginFlush() throws -> (any FlushJob)? {
        guard applied.index > stored else { return nil }
        let snapshot = StoredSnapshot(head: head, isOrigin: false)
        let state = try stateSnapshot()
        flushing = snapshot
        appliedBytes = 0
        return SnapshotJob(snapshot: snapshot, state: state, store: store)
    }

    func stateSnapshot() throws -> StateSnapshot {
        do {
            return try box.read { try $0.snapshot() }
        } catch {
            throw NodeFailure(part: .stateMachine, reason: "it gives no snapshot: \(error)")
        }
    }

    package func endFlush() throws {
        guard let snapshot = flushing else { return }
        flushing = nil
        stored = snapshot.head.place.index
        snapshotDone(.taken, stored)
    }

    package func doHousekeeping() throws -> Bool { false }

    private var head: SnapshotHead { SnapshotHead(place: applied, configuration: configuration, roster: roster) }

    // MARK: Snapshots between members

    package func makeSnapshotSource() throws -> any SnapshotSource {
        OutgoingStateSnapshot(head: head, state: try stateSnapshot(), store: store)
    }

    package func install(_ staged: ArrivedSnapshot) throws {
        let snapshot: StoredSnapshot
        do {
            snapshot = try store.install(staged)
            try restore(snapshot)
        } catch let error as FileError {
            throw NodeFailure(part: .snapshot, reason: "\(error)")
        }
        applied = snapshot.head.place
        origin = applied
        configuration = snapshot.head.configuration
        roster = snapshot.head.roster
        stored = applied.index
        appliedBytes = 0
        membershipChanged(configuration, roster)
        snapshotDone(.installed, stored)
    }
}

/// Writes a snapshot on the flush stage's thread, while everything else goes on.
private struct SnapshotJob: FlushJob {
    let snapshot: StoredSnapshot
    let state: StateSnapshot
    let store: SnapshotStore

    var applied: LogPlace { snapshot.head.place }
    func run() throws { try store.write(snapshot, state) }
}
