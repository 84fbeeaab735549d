/// An event that the caller passes to the core.
public enum Input: Sendable {
    /// One tick of the caller's clock has passed.
    case tick
    /// A message for this node has arrived. The transport has already checked its cluster.
    case received(Message)
    /// Append these local proposals in order, with one write, and one message to each peer, for all of them. The core
    /// accepts as many from the front as fit. ``Effect/proposalsRefused(count:reason:)`` reports the rest.
    case propose([Proposal])
    /// Get the read index for a linearizable read.
    ///
    /// The answer is ``Effect/readReady(_:at:)`` or ``Effect/readRefused(_:reason:)``. If a message is lost there is no
    /// answer, so the caller needs a timeout, after which it asks again with a new id.
    case read(ReadID)
    /// Get the read index for several reads, which share one round of heartbeats.
    case readMany([ReadID])
    /// This write and all earlier writes are durable.
    case persisted(WriteID)
    /// The state machine has applied all entries up to this index.
    case applied(LogIndex)
    /// A committed configuration entry was applied.
    ///
    /// The core changes its configuration now and not when the entry is appended, as in etcd (see Divergences). `at` is
    /// the entry's index. If it is given, the core ignores a change that a snapshot already contains. ``applied(_:)``
    /// must follow.
    case configurationApplied(ConfigurationChange, at: LogIndex? = nil)
    /// The log now starts at `index`+1. The state up to `index` is durable elsewhere.
    case compacted(upTo: LogIndex)
    /// Entries before this index are no longer in memory, so the caller needs time to read them.
    ///
    /// A member that needs such entries gets them in pages (``RaftCore/Options/maxMessageBytes``), one at a time. The
    /// caller must confirm each page with ``pageSent(to:)``. Replication to the other members continues in the
    /// meantime. The index only grows. A caller that never sends this input can read entries as it likes.
    case cold(before: LogIndex)
    /// The entries before ``cold(before:)`` that ``Effect/sendEntries(_:first:end:)`` requested were sent. If they
    /// could not be read, the caller must send ``unreachable(_:)`` instead. It must always send one of the two.
    case pageSent(to: NodeID)
    case campaign
    /// Transfer the leadership to this voter.
    ///
    /// Without a name, the leader chooses the best voter: among those that have all committed entries, the one with the
    /// highest priority (``RaftCore/Options/priorities``). ``Effect/transferRefused(to:reason:)`` and
    /// ``Effect/transferEnded(to:outcome:)`` report the result. A follower forwards the request to the leader. It
    /// learns the result from ``Effect/forwardAnswered(_:)``, if the leader's caller answers, and from the change of
    /// the leader.
    case transferLeadership(to: NodeID?)
    case forgetLeader
    /// Use new options. If ``RaftCore/Options/inconsistency(replacing:)`` is not nil for them, the process stops.
    case optionsChanged(RaftCore.Options)
    /// The transport could not deliver a message to this node, or the entries for it could not be read.
    case unreachable(NodeID)
    /// The process of this node has probably ended: nothing listens at its addresses any more.
    ///
    /// If the node is the leader, this node campaigns at once. Voters that hear the leader refuse the pre-vote, so a
    /// healthy leader is replaced only if a majority gets a wrong report at the same time. The core ignores this input
    /// without pre-votes, without ``RaftCore/Options/checkQuorum``, and when reads depend on leases.
    case gone(NodeID)
    /// This node has started, and can send messages. It campaigns at once, under the same conditions as for
    /// ``gone(_:)``. Without this input it waits for an election timeout.
    case started
    /// Whether the disk refuses writes. The caller keeps these writes, and repeats them until they are durable.
    ///
    /// Meanwhile the node does not campaign. It goes on receiving entries, and releases those that others have
    /// committed. The caller's state must not become durable beyond ``RaftCore/stableIndex``.
    case diskFails(Bool)
    /// The snapshot for this node has arrived, or has failed.
    case snapshotFinished(NodeID, succeeded: Bool)
}
