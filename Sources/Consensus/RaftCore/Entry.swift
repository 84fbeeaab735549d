/// The kind of a log entry.
public enum EntryKind: UInt8, Sendable {
    /// A command for the state machine. An empty payload has no effect. A leader starts its term with such an entry
    /// (§8).
    case command = 0
    /// An encoded ``ConfigurationChange``.
    case configuration = 1
}

/// One entry of the replicated log.
public struct Entry: Hashable, Sendable {
    public var index: LogIndex
    public var term: Term
    public var kind: EntryKind
    public var payload: [UInt8]

    public init(index: LogIndex, term: Term, kind: EntryKind = .command, payload: [UInt8]) {
        self.index = index
        self.term = term
        self.kind = kind
        self.payload = payload
    }
}

/// A new entry from a proposer, without an index and a term.
public struct Proposal: Hashable, Sendable {
    public var kind: EntryKind
    public var payload: [UInt8]

    public init(kind: EntryKind = .command, payload: [UInt8]) {
        self.kind = kind
        self.payload = payload
    }
}

/// What the core keeps in memory for a stored entry. It is enough to compare logs and to limit batches. The payload is
/// only in the log.
public struct EntrySummary: Hashable, Sendable {
    public var term: Term
    public var payloadBytes: Int
    public var isConfiguration: Bool

    public init(term: Term, payloadBytes: Int, isConfiguration: Bool) {
        self.term = term
        self.payloadBytes = payloadBytes
        self.isConfiguration = isConfiguration
    }
}

/// The state that must be on disk before a vote or an acknowledgement is sent (figure 2, "persistent state").
public struct HardState: Hashable, Sendable {
    public var term: Term
    public var votedFor: NodeID?
    /// The commit index, so that a restarted node knows what it may apply at once. It may be too low. ``RaftCore`` then
    /// derives the rest from the log.
    public var commit: LogIndex
    /// A caller that finds its disk damaged sets this in ``RaftCore/Restored``, and stores it before the node starts.
    /// ``RaftCore/Options/randomSeed`` must then differ from that of all earlier starts.
    public var loss: Loss?

    public init(term: Term = .zero, votedFor: NodeID? = nil, commit: LogIndex = .zero, loss: Loss? = nil) {
        self.term = term
        self.votedFor = votedFor
        self.commit = commit
        self.loss = loss
    }
}
