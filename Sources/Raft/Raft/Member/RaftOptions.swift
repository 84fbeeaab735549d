import RaftCore
package import RaftRuntime

/// The options of a member. Those about time should be the same on all members.
public struct RaftOptions: Sendable {
    /// Members of clusters with different names refuse each other's connections and directories.
    public var clusterName = "raft"

    /// How often a leader sends heartbeats to its followers; at least 1 ms.
    public var heartbeatInterval: Duration = .milliseconds(100)
    /// A follower that has heard nothing from a leader for this long, or up to twice as long, stands for election. Ten
    /// heartbeats are a good value. It must be longer than a few network round trips and fsyncs.
    public var electionTimeout: Duration = .seconds(1)
    /// Which members should preferably lead. A higher number is better; members that are not listed have 0.
    ///
    /// Preferred members stand for election first, and a leader hands over to a more preferred member that has all
    /// entries. If they are unavailable, an election takes longer but still succeeds. Use the same priorities on all
    /// members.
    public var priorities: [NodeID: Int] = [:]
    /// Whether a member first asks if it could win an election, before it starts one that disturbs the others.
    public var preVote = true

    /// How a leader ensures that its reads are not stale.
    public var readMode = ReadMode.quorum

    public enum ReadMode: Sendable {
        /// The leader sends a round of heartbeats for every batch of reads. This does not depend on clocks.
        case quorum
        /// The leader answers reads at once if a majority has answered it within the election timeout. This requires
        /// that the clocks of all members run at about the same rate.
        case lease
    }

    /// A request without an answer ends with ``RaftError/timedOut`` after this time; at most one year.
    public var requestTimeout: Duration = .seconds(7)
    /// Whether a follower forwards proposals to the leader. If not, it refuses them with
    /// ``RaftError/notLeader(leader:)``.
    public var forwardsProposals = true
    /// The largest command that is accepted, in bytes; at most 32 MiB.
    public var maxCommandBytes = 1 << 20
    /// How many requests may wait for an answer. Further ones are refused with ``RaftError/overloaded``.
    public var maxPendingRequests = 100_000
    /// How many bytes of commands in a leader's log may wait to be applied. Further commands are refused.
    public var maxUncommittedBytes = 128 << 20

    /// A snapshot is taken, and the log is cut, when this many entries...
    public var snapshotEntries: UInt64 = 10_000
    /// ...or this many bytes of entries were applied since the last one.
    public var snapshotBytes = 64 << 20
    /// How many entries before a snapshot stay in the log, for followers that are a little behind.
    public var catchUpEntries: UInt64 = 5_000
    /// How many bytes of the newest entries are kept in memory, for followers that are close behind. Entries that were
    /// not applied yet are always kept. Followers that are further behind get entries from the log's files.
    public var logCacheBytes = 64 << 20
    /// The size of the log's files in bytes; nil for 16 MiB on disk and 1 MiB in memory.
    public var segmentBytes: Int?

    /// Whether a leader hands over before an orderly shutdown, so that the others need not wait for an election
    /// timeout.
    public var handsOverOnShutdown = true
    /// Whether to refuse changes of the membership that would leave too few reachable voters.
    public var guardsQuorum = true
    /// Whether a learner can become a voter only when it has nine tenths of the leader's log. A change that promotes it
    /// earlier waits for that, at most for ``requestTimeout``.
    public var promotesOnlyCaughtUp = true

    /// Tests replace this, for example to simulate a lack of threads.
    var makeWorld: @Sendable () -> any World = { ThreadWorld() }

    public init() {}

    var clusterID: UInt64 { MemberIdentity.clusterID(ofName: clusterName) }

    /// The same options for the node, based on the given ones.
    package func nodeOptions(over options: NodeOptions) -> NodeOptions {
        var options = options
        options.setTimes(
            heartbeatNanoseconds: heartbeatInterval.nanoseconds, electionNanoseconds: electionTimeout.nanoseconds)
        options.preVote = preVote
        // The caller may choose the first leader, with `standForElection()`.
        options.campaignsAtStart = false
        options.readMode = readMode == .lease ? .lease : .quorum
        options.refusesQuorumLoss = guardsQuorum
        options.promotesOnlyCaughtUp = promotesOnlyCaughtUp
        options.priorities = priorities.keys.sorted().map { .init(id: $0, priority: priorities[$0] ?? 0) }
        options.requestTimeoutNanoseconds = requestTimeout.nanoseconds
        options.readRetryNanoseconds = min(500_000_000, options.tickNanoseconds * 5)
        options.maxPendingRequests = maxPendingRequests
        options.maxUncommittedBytes = maxUncommittedBytes
        // The log is cut after every snapshot, and every tenth of a second there is a check whether a snapshot is due.
        options.snapshotCount = 1
        options.catchUpEntries = catchUpEntries
        options.entryCacheBytes = logCacheBytes
        options.flushIntervalNanoseconds = 100_000_000
        return options
    }
}

extension Duration {
    /// The duration in nanoseconds, limited to the range of `UInt64`: from 0 to about 584 years.
    var nanoseconds: UInt64 {
        let (seconds, attoseconds) = components
        guard seconds >= 0, attoseconds >= 0 else { return 0 }
        guard seconds < 1 << 33 else { return .max }
        return UInt64(seconds) * 1_000_000_000 + UInt64(attoseconds / 1_000_000_000)
    }
}
