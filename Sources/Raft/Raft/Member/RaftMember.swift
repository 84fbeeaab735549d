public import Logging
import PeerTransport
import Platform
import PlatformPOSIX
public import RaftCore
import RaftRuntime
import Synchronization

/// One member of a cluster, with your state machine. Raft keeps the state machines of all members equal.
///
///     let member = RaftMember(
///         id: 1, cluster: .new([RaftPeer(id: 1, address: "10.0.0.1:7000"), ...]),
///         log: .directory("/var/lib/counter"), transport: .tcp(), stateMachine: Counter())
///     try await member.start()
///     let value = try await member.propose(command)
///
/// A process may run many members, of one cluster or of several. Start a member once, with ``start()`` or ``run()``,
/// and stop it at the end.
///
/// A disk error, or a state machine that throws, ends the member but never the process. Then ``run()`` throws,
/// ``events`` ends with the failure, and requests fail with ``RaftError/failed(_:)``.
public final class RaftMember<Machine: StateMachine>: Sendable {
    typealias Adapter = LibraryMachine<Machine>

    public let id: NodeID
    /// The options, as changed by ``changeOptions(_:)``.
    let settings: Mutex<Settings>
    let snapshotPolicy: SnapshotPolicy
    let cluster: ClusterStart
    let log: RaftLog
    let transport: RaftTransport
    let logger: Logger
    let metrics: MemberMetrics
    let box: StateBox<Machine>
    let hub = EventHub()
    let directory: PeerDirectory
    let proposals = RequestSink<Adapter.Result>()
    let reads = RequestSink<StateBox<Machine>>()
    let transfers = RequestSink<TransferConclusion>()
    let snapshots = RequestSink<LogIndex>()
    let optionChanges = RequestSink<OptionsConclusion>()
    /// Set when the member has ended, with the reason.
    let ended = OneShot<MemberEnd>()
    let phase = Mutex(Phase.idle)

    /// The options, and how often they were changed.
    struct Settings: Sendable {
        var value: RaftOptions
        var version = 0
    }

    enum Phase: Sendable {
        case idle
        case starting
        case running(Running)
        case stopping
        case stopped
    }

    /// The parts of a running member.
    final class Running: Sendable {
        let node: RaftNode<Adapter>
        let attached: AttachedTransport
        let lock: any FileLock
        let background: Task<Void, Never>

        init(
            node: RaftNode<Adapter>, attached: AttachedTransport, lock: any FileLock, background: Task<Void, Never>
        ) {
            self.node = node
            self.attached = attached
            self.lock = lock
            self.background = background
        }
    }

    /// Creates a member. It does nothing before ``start()``.
    ///
    /// - Parameters:
    ///   - id: the permanent id of this member; see ``RaftPeer/id``.
    ///   - cluster: whether the member begins a new cluster or joins one. It matters only for the first start.
    ///   - log: the place for the log and the snapshots.
    ///   - transport: how members communicate.
    ///   - stateMachine: in its initial state, which must be the same for all members of a new cluster. The member then
    ///     restores the state from its log into it.
    ///   - options: those about time should be the same on all members.
    ///   - logger: without one, nothing is logged.
    public init(
        id: NodeID, cluster: ClusterStart, log: RaftLog, transport: RaftTransport, stateMachine: sending Machine,
        options: RaftOptions = RaftOptions(),
        logger: Logger = Logger(label: "raft", factory: { _ in SwiftLogNoOpLogHandler() })
    ) {
        self.id = id
        self.cluster = cluster
        self.log = log
        self.transport = transport
        settings = Mutex(Settings(value: options))
        snapshotPolicy = SnapshotPolicy(entries: options.snapshotEntries, bytes: options.snapshotBytes)
        var logger = logger
        logger[metadataKey: "member"] = "\(id)"
        self.logger = logger
        metrics = MemberMetrics(id: id)
        box = StateBox(stateMachine)
        directory = PeerDirectory(own: id)
    }

    /// If the member was released without being stopped, it ends a little later.
    deinit {
        guard case .running(let running) = phase.withLock({ $0 }) else { return }
        running.background.cancel()
        SystemThread.start(name: "raft-life") {
            running.node.stop()
            running.lock.release()
        }
    }

    // MARK: Status

    /// The current options of the member. Use ``changeOptions(_:)`` to change them.
    public var options: RaftOptions { settings.withLock { $0.value } }

    /// The current status of the member; nil before it is started and after it was stopped.
    public var status: RaftStatus? { running.map { RaftStatus($0.node.published.status) } }

    /// The members of the cluster that this member knows, in ascending order of their ids.
    public var members: [RaftPeer] { directory.peers }

    /// The TCP port on which the member listens; nil if there is none.
    public var port: Int? { running?.attached.port() }

    /// The events from now on: changes of leadership and membership, snapshots, and the end of the member.
    ///
    /// Every sequence receives all events. If a sequence is not read, its oldest events are dropped. It ends when the
    /// member ends.
    public var events: AsyncStream<RaftEvent> { hub.makeStream() }

    /// The failure that has stopped the member; nil if there was none.
    public var failure: RaftFailure? { if case .failed(let failure) = ended.value { failure } else { nil } }

    var running: Running? {
        phase.withLock { phase in
            if case .running(let running) = phase { running } else { nil }
        }
    }

    func requireRunning() throws(RaftError) -> Running {
        switch ended.value {
        case nil, .stopped: break
        case .some(let end): throw end.error
        }
        guard let running else { throw .notRunning }
        return running
    }

    // MARK: Requests

    /// Proposes a command, and waits until it was applied.
    ///
    /// When this returns, the command is durable on a majority and was applied on this member. Any member accepts
    /// commands: a follower forwards them to the leader. If one task proposes commands one after the other, they are
    /// applied in that order. Commands of different tasks are written and sent together.
    ///
    /// - Returns: the result of ``StateMachine/apply(_:at:)``.
    /// - Throws: see ``RaftError``, in particular ``RaftError/isOutcomeUnknown``.
    @discardableResult
    public func propose(_ command: [UInt8]) async throws(RaftError) -> Machine.Response {
        let running = try requireRunning()
        let (maxBytes, forwards) = settings.withLock { ($0.value.maxCommandBytes, $0.value.forwardsProposals) }
        guard command.count <= maxBytes else { throw .tooLarge(bytes: command.count, limit: maxBytes) }
        if !forwards {
            let status = running.node.published.status
            guard status.role == .leader else { throw .notLeader(leader: status.leader) }
        }
        let start = SystemClock().monotonicNanoseconds()
        do throws(RaftError) {
            let answer = try await proposals.ask { ticket in
                // Create the payload inside the call, so that it has only one owner. Then the proposal's id can be
                // written into it without a copy.
                running.node.propose(CommandProposal(payload: Self.payload(of: command), ticket: ticket))
            }
            metrics.proposed(nanoseconds: SystemClock().monotonicNanoseconds() - start, succeeded: true)
            switch answer {
            case .response(let response): return response
            case .rejected(let reason): throw RaftError.rejected(reason)
            case .membershipChanged: throw RaftError.membershipRefused(.impossible("the answer was another request's"))
            }
        } catch {
            if case .rejected = error {
            } else {
                metrics.proposed(nanoseconds: SystemClock().monotonicNanoseconds() - start, succeeded: false)
            }
            throw await explained(error)
        }
    }

    /// The log entry for a command, with free space for the proposal's id.
    private static func payload(of command: [UInt8]) -> [UInt8] {
        var payload: [UInt8] = []
        payload.reserveCapacity(ProposalID.encodedBytes + 1 + command.count)
        payload.append(contentsOf: repeatElement(0, count: ProposalID.encodedBytes))
        payload.append(Adapter.commandMark)
        payload.append(contentsOf: command)
        return payload
    }

    /// When the member fails, the stages answer "stopped" a moment before the reason is known. This waits for the
    /// reason.
    func explained(_ error: RaftError) async -> RaftError {
        guard error == .stopped, let end = await ended.wait() else { return error }
        return end.error
    }

    /// How recent the state of a read must be.
    public enum ReadConsistency: Sendable {
        /// The state includes everything that was acknowledged on any member before the read began. This needs a leader
        /// and, with ``RaftOptions/ReadMode/quorum``, a majority.
        case linearizable
        /// This member's current state, which may be old. This needs no other member.
        case local
    }

    /// Reads the state, on any member.
    ///
    /// - Parameters:
    ///   - consistency: whether the read must see everything that was acknowledged before it.
    ///   - body: receives the state after some command. While it runs, this member applies no commands and runs no
    ///     other reads. So copy what you need, and return.
    public func read<Value: Sendable>(
        _ consistency: ReadConsistency = .linearizable, _ body: @Sendable (Machine) throws -> Value
    ) async throws -> Value {
        let running = try requireRunning()
        do throws(RaftError) {
            if consistency == .linearizable { _ = try await reads.ask { ticket in running.node.read(ticket) } }
        } catch {
            metrics.read(succeeded: false)
            throw await explained(error)
        }
        metrics.read(succeeded: true)
        return try box.read(body)
    }

    /// Makes this member stand for election now, instead of waiting until it misses the leader.
    ///
    /// If ``RaftOptions/preVote`` is on, this has no effect while the others have a leader. To move leadership, use
    /// ``transferLeadership(to:timeout:)``.
    public func standForElection() throws(RaftError) { try requireRunning().node.campaign() }

    /// Waits until there is a leader.
    /// - Returns: the leader's id.
    public func waitForLeader(timeout: Duration = .seconds(10)) async throws(RaftError) -> NodeID {
        let end = ContinuousClock.Instant.end(of: timeout)
        while true {
            if let leader = try requireRunning().node.published.status.leader { return leader }
            guard ContinuousClock.now < end else { throw .noLeader }
            try await pause()
        }
    }

    // MARK: Snapshots

    /// Writes a snapshot of this member's state now, and removes old entries from the log.
    ///
    /// It does not depend on ``RaftOptions/snapshotEntries`` and ``RaftOptions/snapshotBytes``. It needs no leader, and
    /// the member goes on working in the meantime. Call it before a stop, for example, so that the next start has few
    /// entries to apply.
    ///
    /// - Returns: the last index that the newest snapshot includes, when it is durable. The snapshot includes
    ///   everything that was applied before the call. If nothing was applied since the last snapshot, no new one is
    ///   written.
    /// - Throws: ``RaftError/noState`` on a new member that has not heard from its cluster yet. If the waiting task is
    ///   cancelled (``RaftError/cancelled``), the snapshot is still written.
    @discardableResult
    public func takeSnapshot() async throws(RaftError) -> LogIndex {
        let running = try requireRunning()
        let index: LogIndex
        do throws(RaftError) {
            index = try await snapshots.ask { ticket in running.node.flush(ticket) }
        } catch {
            throw await explained(error)
        }
        guard index > .zero else { throw .noState }
        return index
    }

    /// Waits a moment between two checks of something that sends no notification.
    func pause() async throws(RaftError) {
        do { try await Task.sleep(for: .milliseconds(5)) } catch { throw .cancelled }
    }
}
