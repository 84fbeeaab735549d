extension RaftCore {
    public enum ReadMode: UInt8, Sendable {
        /// A read waits until a quorum has answered a heartbeat (thesis, §6.4).
        case quorum
        /// A leader answers reads at once if a quorum has answered it within the election timeout. This requires that
        /// the clocks of all members run at about the same rate, and that ``Options/checkQuorum`` is on for all
        /// members.
        case lease
    }

    /// What a leader does after it has applied a change that removes it or makes it a learner.
    public enum LeaderWithoutVote: UInt8, Sendable {
        /// The leader accepts no more proposals. It continues until its whole log is committed and a majority of the
        /// voters know of the change. Then it asks the best voter to campaign, and steps down. (See Divergences: if the
        /// leader left earlier, the cluster might be unable to elect a new one.)
        case handsOver
        /// "The leader steps down (returns to follower state) once it has committed the C_new log entry" (§6).
        case stepsDown
        /// The leader continues. The caller must make sure that another node takes over.
        case leads
    }

    /// The priority of a member as leader.
    public struct MemberPriority: Hashable, Sendable {
        public var id: NodeID
        /// A higher value is preferred. Members that are not listed have priority zero.
        public var priority: Int

        public init(id: NodeID, priority: Int) {
            self.id = id
            self.priority = priority
        }
    }

    public struct Options: Sendable {
        public var id: NodeID
        /// The election timeout in ticks. A follower that has not heard from the leader for this long, or for up to
        /// twice as long, campaigns.
        public var electionTicks = 10
        public var heartbeatTicks = 1
        /// After this many ticks without a word from its leader, a follower acts as for ``Input/gone(_:)``. The leader
        /// is replaced only if a majority misses it at the same time. With nil, followers wait for their timeout.
        public var suspicionTicks: Int?
        /// Whether a node first asks if it could win an election, before it disturbs the others with a new term
        /// (thesis, §9.6).
        public var preVote = true
        /// Whether a leader steps down if a quorum has not answered it for an election timeout. Followers that have a
        /// leader then also refuse to vote for another node (thesis, §6.2 and §4.2.3).
        public var checkQuorum = true
        /// The greatest payload size of one append, in bytes. A single larger entry is still sent.
        public var maxMessageBytes = 1 << 20
        /// The greatest number of unacknowledged appends to one peer, and of their payload bytes.
        public var maxInflightMessages = 256
        public var maxInflightBytes = 64 << 20
        /// The greatest number of payload bytes in a leader's log that are not yet applied. Further proposals are
        /// refused, not queued. A single larger entry is still accepted.
        public var maxUncommittedBytes = 64 << 20
        /// The greatest number of reads on a leader that wait for their index. Further reads are refused.
        public var maxPendingReads = 1 << 16
        public var readMode = ReadMode.quorum
        /// In ``ReadMode/lease``, the number of ticks before the end of a lease from which the leader no longer relies
        /// on it. This must cover how much faster another member's clock may run in an election timeout, and a pause
        /// between reading the clock and the next step.
        public var leaseMarginTicks = 1
        /// Whether followers forward proposals to the leader.
        public var forwardsProposals = true
        public var whenVoteIsLost = LeaderWithoutVote.handsOver
        /// Whether a leader refuses configuration changes that could not be applied, or that come before the previous
        /// change is applied. If this is off, the caller must make sure that such changes do not occur.
        public var validatesConfigurationChanges = true
        /// Whether a leader refuses to remove or update a node that is not a member. Such a request is probably a
        /// mistyped id.
        public var refusesUnknownMembers = true
        /// Whether a leader refuses changes after which there would be no quorum among the voters that it has heard
        /// from within an election timeout. Members that the change adds count as present, because they may be started
        /// later.
        public var refusesQuorumLoss = true
        /// Whether a leader refuses to promote a learner whose log has less than nine tenths of the leader's. A
        /// majority that needs this member would have to wait for it.
        public var promotesOnlyCaughtUp = true
        /// The members that are preferred as leader.
        ///
        /// The priorities decide which node campaigns first, and to which node the leadership is transferred. They
        /// never decide votes. So if the preferred members are down, elections take longer but still succeed. All
        /// members should have the same priorities. ``Input/optionsChanged(_:)`` changes them.
        public var priorities: [MemberPriority] = []
        /// Whether a leader transfers the leadership, by itself, to a voter with a higher priority that has all
        /// committed entries.
        public var returnsLeadership = true
        /// Whether this node campaigns after an election timeout. If this is off, it still campaigns after
        /// ``Input/campaign`` or a transfer.
        public var campaignsOnTimeout = true
        /// Whether a leader sends a new commit index at once, if necessary in an append without entries. Otherwise
        /// followers learn it from the next append or heartbeat. That saves messages, but they apply entries later.
        public var announcesCommit = true
        /// How many committed entries may be applied before they are durable on this node.
        ///
        /// The entries are safe on a majority. But after a crash, this node's log may end before its state, and the
        /// node cannot roll back its state (see ``Restored/inconsistency``). So if this is not zero, the state must not
        /// become durable beyond ``Status/stableIndex``.
        public var maxUnpersistedApplied = 0
        /// The seed for election timeouts. Each member must have its own; otherwise they would campaign at the same
        /// time.
        public var randomSeed: UInt64
        #if MARTLET_MUTATIONS
            public var faults: Faults = []
        #endif

        public init(id: NodeID, randomSeed: UInt64) {
            self.id = id
            self.randomSeed = randomSeed
        }

        /// Describes what is wrong with the options; nil if they are valid.
        public var inconsistency: String? {
            if id.rawValue == 0 { return "zero is not a member's id" }
            if heartbeatTicks < 1 { return "heartbeatTicks is \(heartbeatTicks)" }
            if electionTicks <= heartbeatTicks { return "electionTicks is not above heartbeatTicks" }
            if suspicionTicks ?? .max <= heartbeatTicks { return "suspicionTicks is not above heartbeatTicks" }
            if maxInflightMessages < 1 { return "maxInflightMessages is \(maxInflightMessages)" }
            if maxMessageBytes < 0 || maxUncommittedBytes < 0 || maxPendingReads < 0 { return "a limit below zero" }
            if maxInflightBytes < max(maxMessageBytes, 1) { return "maxInflightBytes is below maxMessageBytes" }
            if readMode == .lease, !checkQuorum { return "reads by lease without checkQuorum" }
            if leaseMarginTicks < 0 { return "leaseMarginTicks is \(leaseMarginTicks)" }
            if maxUnpersistedApplied < 0 { return "maxUnpersistedApplied is \(maxUnpersistedApplied)" }
            for place in priorities.indices
            where priorities[..<place].contains(where: { $0.id == priorities[place].id }) {
                return "two priorities of member \(priorities[place].id.rawValue)"
            }
            return nil
        }

        /// Why a running node cannot replace the options `old` with these; nil if it can. Options on which promises to
        /// other members depend can change only with a restart. A restarted node waits until its forgotten promises
        /// have expired.
        public func inconsistency(replacing old: Options) -> String? {
            if let reason = inconsistency { return reason }
            if id != old.id { return "another member's id" }
            if readMode != old.readMode || checkQuorum != old.checkQuorum {
                return "readMode and checkQuorum change with a restart only"
            }
            if readMode == .lease, electionTicks != old.electionTicks {
                return "where reads rest on leases, electionTicks changes with a restart only"
            }
            return nil
        }

        func priority(of id: NodeID) -> Int {
            for each in priorities where each.id == id { return each.priority }
            return 0
        }
    }

    /// The state that a node finds on its disk when it starts.
    public struct Restored: Sendable {
        public var hardState: HardState
        /// The configuration at `applied`. It is empty on a joining member, which learns it from a snapshot.
        public var configuration: Configuration
        /// The position before the first entry in the log, and its term.
        public var snapshotIndex: LogIndex
        public var snapshotTerm: Term
        /// All entries after `snapshotIndex`.
        public var entries: [EntrySummary]
        /// The index up to which the state is applied. It may be ahead of `hardState.commit`.
        public var applied: LogIndex

        public init(
            hardState: HardState = HardState(), configuration: Configuration = Configuration(),
            snapshotIndex: LogIndex = .zero, snapshotTerm: Term = .zero, entries: [EntrySummary] = [],
            applied: LogIndex = .zero
        ) {
            self.hardState = hardState
            self.configuration = configuration
            self.snapshotIndex = snapshotIndex
            self.snapshotTerm = snapshotTerm
            self.entries = entries
            self.applied = applied
        }

        /// The initial state of every member of a new cluster. It looks as if a snapshot of an empty state had been
        /// installed.
        ///
        /// The index is not zero because of members that join later with an empty log. They must get a snapshot and not
        /// only entries, because the entries would change a configuration that they do not know.
        public static func bootstrap(_ configuration: Configuration) -> Restored {
            Restored(
                hardState: HardState(term: Term(1), commit: LogIndex(1)), configuration: configuration,
                snapshotIndex: LogIndex(1), snapshotTerm: Term(1), applied: LogIndex(1))
        }

        /// Describes a contradiction in the state; nil if there is none.
        ///
        /// A contradiction means that the disk has lost or damaged data, so the node must not start.
        /// ``RaftCore/init(options:restored:)`` stops the process in this case, so a caller that reads from a disk
        /// should check this first.
        public var inconsistency: String? {
            let end = snapshotIndex.advanced(by: entries.count)
            if hardState.commit > end {
                return "commit \(hardState.commit.rawValue) is past the log's end \(end.rawValue)"
            }
            if applied > end { return "applied \(applied.rawValue) is past the log's end \(end.rawValue)" }
            if applied < snapshotIndex {
                return "applied \(applied.rawValue) is before the log's start \(snapshotIndex.next.rawValue)"
            }
            var last = snapshotTerm
            for (offset, entry) in entries.enumerated() {
                let index = snapshotIndex.advanced(by: offset + 1)
                if entry.term < last || entry.term == .zero {
                    return "term \(entry.term.rawValue) follows \(last.rawValue) at \(index.rawValue)"
                }
                if entry.payloadBytes < 0 { return "a payload of \(entry.payloadBytes) bytes at \(index.rawValue)" }
                last = entry.term
            }
            if (snapshotIndex == .zero) != (snapshotTerm == .zero) {
                return "snapshot at \(snapshotIndex.rawValue) in term \(snapshotTerm.rawValue)"
            }
            // The last entry has a higher term than the hard state, so a hard state was lost.
            if last > hardState.term, !entries.isEmpty {
                return "term \(hardState.term.rawValue) is below the log's last, \(last.rawValue)"
            }
            return configuration.inconsistency
        }
    }

    #if MARTLET_MUTATIONS
        /// Intentional mistakes, to test whether the checkers find them. They are not in production builds.
        public struct Faults: OptionSet, Sendable {
            public let rawValue: UInt64
            public init(rawValue: UInt64) { self.rawValue = rawValue }

            /// Votes and acknowledgements are sent before the write on which they depend is durable, and a leader
            /// counts itself at once.
            public static let answersBeforePersisting = Faults(rawValue: 1 << 0)
            /// A leader also commits entries of older terms by counting replicas (figure 8).
            public static let commitsOlderTermsByCount = Faults(rawValue: 1 << 1)
            /// A leader answers reads without checking that it is still the leader.
            public static let readIndexWithoutQuorumRound = Faults(rawValue: 1 << 2)
            /// A node can vote twice in one term.
            public static let grantsVoteTwice = Faults(rawValue: 1 << 3)
            /// A candidate asks for votes before its term and log are durable.
            public static let asksForVotesBeforePersisting = Faults(rawValue: 1 << 4)
        }
    #endif
}

// The code at each intentional mistake asks here whether to make it. In production builds the answer is a constant.
extension RaftCore {
    #if MARTLET_MUTATIONS
        var answersBeforePersisting: Bool { options.faults.contains(.answersBeforePersisting) }
        var commitsOlderTermsByCount: Bool { options.faults.contains(.commitsOlderTermsByCount) }
        var readsWithoutQuorumRound: Bool { options.faults.contains(.readIndexWithoutQuorumRound) }
        var grantsVoteTwice: Bool { options.faults.contains(.grantsVoteTwice) }
        var asksForVotesBeforePersisting: Bool { options.faults.contains(.asksForVotesBeforePersisting) }
    #else
        @inline(__always) var answersBeforePersisting: Bool { false }
        @inline(__always) var commitsOlderTermsByCount: Bool { false }
        @inline(__always) var readsWithoutQuorumRound: Bool { false }
        @inline(__always) var grantsVoteTwice: Bool { false }
        @inline(__always) var asksForVotesBeforePersisting: Bool { false }
    #endif
}
