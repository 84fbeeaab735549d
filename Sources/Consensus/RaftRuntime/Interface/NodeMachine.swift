package import PeerTransport
package import RaftCore

/// The state machine that a node replicates. Only the apply stage uses it. Other threads read a ``View``.
///
/// The machine stores its applied index in the same atomic batch as the data. So opening the machine is enough to
/// recover it.
package protocol NodeMachine: AnyObject, SendableMetatype {
    /// The answer to the proposer of a command.
    associatedtype Result: Sendable
    /// A consistent view of the state that any thread can read.
    associatedtype View: Sendable
    /// A completely received snapshot that is not installed yet.
    associatedtype Staged: Sendable

    /// The last entry that is applied to the state, whether it is durable or not.
    var applied: LogPlace { get }
    /// Where the state was created, by bootstrap or by the installation of a snapshot.
    ///
    /// While ``applied`` is still at this position, the log may not contain it. Later, a log that does not reach
    /// ``applied`` has lost entries.
    var origin: LogPlace { get }
    /// The configuration at ``applied``.
    var configuration: Configuration { get }

    /// Applies one command. The same log must give the same state and the same results on every member.
    /// - Parameter isAwaited: whether a client of this node waits for the result. If not, the result may omit what only
    ///   an answer needs.
    func apply(_ command: UnsafeRawBufferPointer, at place: LogPlace, isAwaited: Bool) throws -> Result
    /// Shows the entries that come next, so that the machine can load what they need. The default does nothing.
    func expect(_ entries: ArraySlice<Entry>)
    /// Whether these bytes are a command that can be applied.
    ///
    /// The node checks forwarded commands with this method before they get into the log, because every member must be
    /// able to apply what is in the log.
    static func accepts(_ command: UnsafeRawBufferPointer) -> Bool

    /// Whether a command certainly needs little time. Then it may run on the thread that also receives heartbeats.
    static func isQuick(_ command: UnsafeRawBufferPointer) -> Bool

    /// Checks a change of the configuration before it is applied.
    ///
    /// The machine can object if the change no longer does what its proposer wanted. The change then has no effect, in
    /// the same way on all members.
    /// - Returns: the answer to the proposer if the change must not be made; otherwise nil.
    func objection(to change: ConfigurationChange, context: [UInt8]) -> Result?
    /// Stores the changed configuration. `context` comes from the proposer.
    func apply(_ configuration: Configuration, context: [UInt8], at place: LogPlace) throws -> Result
    /// Passes over an entry without a command, or with one that the cluster refused.
    func skip(at place: LogPlace) throws

    /// The state after all applied entries.
    var view: View { get throws }
    /// Called on the apply stage after other threads can see this view. The default implementation does nothing.
    func didPublish(_ view: View)

    /// The number of bytes that wait to be flushed.
    var unflushedBytes: Int { get }
    /// Collects everything that waits into one job for the flush thread. Returns nil if nothing waits or if a job is
    /// already running.
    func beginFlush() throws -> (any FlushJob)?
    /// The job has ended. What it wrote is durable.
    func endFlush() throws

    /// Does a limited part of background work, such as compaction. Returns false if nothing is left to do.
    func doHousekeeping() throws -> Bool

    /// Writes the leader's values into some commands when they are appended; nil if there are none. Requested once, at
    /// the start.
    var stamp: (any LeaderStamp)? { get }
    /// Called before the node starts. `now` is the monotonic clock in nanoseconds. It may be called on any thread.
    func begin(now: @escaping @Sendable () -> UInt64)
    /// Proposals that the machine itself makes. Called from time to time. No one waits for their results.
    /// - Parameter term: the term in which this node is the leader, as far as known; nil if it is not.
    func proposals(leading term: Term?) -> MachineProposals

    /// The state after all applied entries, as a stream.
    func makeSnapshotSource() throws -> any SnapshotSource
    /// Replaces the state with a received snapshot. The new state is durable when this returns.
    func install(_ staged: Staged) throws
}

extension NodeMachine {
    package func expect(_ entries: ArraySlice<Entry>) {}
    package func didPublish(_ view: View) {}
    package func objection(to change: ConfigurationChange, context: [UInt8]) -> Result? { nil }
    package var stamp: (any LeaderStamp)? { nil }
    package func begin(now: @escaping @Sendable () -> UInt64) {}
    package func proposals(leading term: Term?) -> MachineProposals { MachineProposals() }

    /// Applies a committed change of the configuration. If the machine objects, the change is replaced by one without
    /// effect.
    func apply(_ change: inout ConfigurationChange, at place: LogPlace) throws -> Result {
        var context = Array(change.context.dropFirst(ProposalID.encodedBytes))
        let objection = objection(to: change, context: context)
        if objection != nil {
            // Zero is no member, so these steps have no effect. But the entry keeps its place in the log.
            change.changes = change.changes.map { MemberChange($0.kind, NodeID(0)) }
            context = []
        }
        let result = try apply(try configuration.applying(change), context: context, at: place)
        return objection ?? result
    }
}

/// The proposals that a machine makes itself.
package struct MachineProposals: Sendable {
    /// The commands. Each begins with ``ProposalID/encodedBytes`` free bytes.
    package var payloads: [[UInt8]]
    /// Whether to ask the machine again soon, even if no entry is applied until then.
    package var asksAgain: Bool

    package init(payloads: [[UInt8]] = [], asksAgain: Bool = false) {
        self.payloads = payloads
        self.asksAgain = asksAgain
    }
}

/// A part of the state that is being written to the engine, on the flush thread.
package protocol FlushJob: Sendable {
    /// When the job has ended, everything up to this position is durable.
    var applied: LogPlace { get }
    func run() throws
}

/// Receives snapshots while the state machine is running. Called on the transport's threads.
package protocol SnapshotReceiver<Staged>: AnyObject, Sendable {
    associatedtype Staged: Sendable
    func begin(_ description: SnapshotDescription) throws -> any StagingSink<Staged>
}

/// Collects the chunks of one snapshot.
package protocol StagingSink<Staged>: AnyObject, Sendable {
    associatedtype Staged: Sendable
    func write(_ chunk: [UInt8]) throws
    /// Checks that the snapshot is complete, and makes it durable.
    func finish() throws -> Staged
    func abort()
}
