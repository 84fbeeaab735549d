/// The state of replication to a member.
public enum ReplicationState: UInt8, Sendable {
    /// The leader is looking for the point where the logs agree. It sends one append at a time.
    case probe
    /// The logs agree up to `match`. The leader sends appends without waiting for the answers.
    case replicate
    /// The leader's log no longer contains the entries that the member needs. A snapshot is on its way.
    case snapshot
}

/// What a leader knows about the log of one member. The leader also has a progress for itself.
///
/// Invariant: `match < next`.
struct Progress: Sendable {
    let id: NodeID
    var isLearner: Bool
    /// The last entry that is known to be durable on the member and the same as the leader's.
    var match: LogIndex = .zero
    /// The last entry that the member had in memory while its disk failed.
    var received: LogIndex = .zero
    /// The member's last report of a loss, and the entry that was appended for it.
    var lossID: UInt64?
    var barrier: LogIndex = .zero
    /// The next entry to send.
    var next: LogIndex
    var state: ReplicationState = .probe
    /// The newest commit index that was sent. That message may have been lost, so a rejection lowers this index again.
    var sentCommit: LogIndex = .zero
    /// The index that the member will have at least after the current snapshot.
    var pendingSnapshot: LogIndex = .zero
    /// Whether the member has answered since the last quorum check.
    var isRecentlyActive = false
    /// The tick of the member's last answer. It decides whether the member counts as present.
    var heardAt: UInt64 = 0
    /// Entries for this member are being read from disk. Until they are sent, the member gets no other appends.
    var isPageUnderWay = false
    /// Do not send appends until the member answers: a probe is on its way, or the limit of unacknowledged appends is
    /// reached.
    var isFlowPaused = false
    /// The tick in which the last large probe was sent.
    var probedHeavilyAt: UInt64?
    var inflights: Inflights
    /// The newest heartbeat sequence that the member has answered.
    var answeredSequence: UInt64 = 0
    /// The sequence of the heartbeat that told the member that this leader has lost its vote.
    var toldOfHandover: UInt64?

    init(id: NodeID, isLearner: Bool, next: LogIndex, limits: RaftCore.Options) {
        self.id = id
        self.isLearner = isLearner
        self.next = next
        inflights = Inflights(countMax: limits.maxInflightMessages, bytesMax: limits.maxInflightBytes)
    }

    var isPaused: Bool { isFlowPaused || isPageUnderWay || state == .snapshot }

    mutating func limit(_ limits: RaftCore.Options) {
        inflights.limit(count: limits.maxInflightMessages, bytes: limits.maxInflightBytes)
        if state == .replicate { isFlowPaused = inflights.isFull }
    }

    private mutating func reset(to new: ReplicationState) {
        isFlowPaused = false
        isPageUnderWay = false
        pendingSnapshot = .zero
        state = new
        inflights.removeAll()
    }

    mutating func becomeProbe() {
        // After a snapshot, continue with the entries after it. No answer has confirmed its arrival yet, so `match`
        // does not change.
        let resumed = max(match, state == .snapshot ? pendingSnapshot : received).next
        reset(to: .probe)
        next = resumed
        sentCommit = min(sentCommit, next.previous)
    }

    mutating func becomeReplicate() {
        reset(to: .replicate)
        next = match.next
    }

    mutating func becomeSnapshot(atLeast index: LogIndex) {
        reset(to: .snapshot)
        pendingSnapshot = index
        next = index.next
        sentCommit = index
    }

    /// Records that the entries before `end` were sent. `end == next` means that there were none.
    mutating func sent(to end: LogIndex, bytes: Int) {
        switch state {
        case .replicate:
            if end > next {
                next = end
                inflights.add(last: end.previous, bytes: bytes)
            }
            isFlowPaused = inflights.isFull
        case .probe:
            if end > next { isFlowPaused = true }
        case .snapshot:
            preconditionFailure("an append to \(id.rawValue) while it waits for a snapshot")
        }
    }

    /// Whether the member can apply more entries if it gets the commit index now.
    func wantsCommit(_ commit: LogIndex) -> Bool { commit > sentCommit && sentCommit < next.previous }

    /// Records that the member has everything up to `index`. Returns false if this was already known.
    mutating func acknowledge(_ index: LogIndex) -> Bool {
        guard index > match else { return false }
        match = index
        next = max(next, index.next)
        isFlowPaused = false
        return true
    }

    mutating func noteReceipt(_ index: LogIndex) {
        switch state {
        case .probe:
            becomeReplicate()
            next = max(next, index.next)
        case .replicate:
            inflights.free(through: index)
            isFlowPaused = inflights.isFull
            next = max(next, index.next)
        case .snapshot: break
        }
        received = index
    }

    /// The member has lost entries that it has acknowledged.
    mutating func forgetMatch(probingAt index: LogIndex) {
        (match, received, sentCommit) = (.zero, .zero, .zero)
        guard state != .snapshot else { return }
        reset(to: .probe)
        next = index
    }

    /// Records that the member refused an append whose previous entry was at `index`. The logs can agree at most up to
    /// `hint`. Returns false if the refusal is outdated.
    mutating func reject(_ index: LogIndex, hint: LogIndex) -> Bool {
        // An acknowledgement from before the loss may have arrived after the report.
        if match < barrier, hint < match, index >= match, index < next { forgetMatch(probingAt: index.next) }
        if state == .replicate {
            guard index > match else { return false }
            next = match.next
            sentCommit = min(sentCommit, next.previous)
            return true
        }
        // While probing, and while a snapshot is on its way, only the answer to the last append counts.
        guard next.previous == index else { return false }
        next = max(min(index, hint.next), match.next)
        sentCommit = min(sentCommit, next.previous)
        isFlowPaused = false
        return true
    }
}
