// More intentional mistakes, to test whether the simulator finds them. Each breaks one rule at one place in the code,
// which asks here whether to do so. In production builds the answer is a constant. `Documentation/mutations.md` says in
// how many seeds the simulator finds each mistake.
#if MARTLET_MUTATIONS
    extension RaftCore.Faults {
        /// In a joint configuration, only the new half decides.
        public static let jointNewHalfDecides = Self(rawValue: 1 << 5)
        /// A follower replaces its log with the entries of an append, even if it already has them and more.
        public static let truncatesOnLateAppend = Self(rawValue: 1 << 6)
        /// A heartbeat carries the leader's whole commit index, even if the follower does not have the entries.
        public static let heartbeatsTellWholeCommit = Self(rawValue: 1 << 7)
        /// A node grants its vote even if the candidate's log is older.
        public static let votesForOlderLogs = Self(rawValue: 1 << 8)
        /// A leader answers reads before an entry of its term is committed.
        public static let readsBeforeFirstCommit = Self(rawValue: 1 << 9)
        /// A leader accepts a configuration change before the previous one is applied.
        public static let takesChangesTooEarly = Self(rawValue: 1 << 10)
        /// After a restart, a node does not respect the lease on which the leader relies.
        public static let forgetsLeaseAtRestart = Self(rawValue: 1 << 11)
        /// A leader still answers reads by lease after it has told another node to campaign in spite of the lease.
        public static let leaseOutlivesTransfer = Self(rawValue: 1 << 12)

        // Mistakes in the code around the core (`Raft`) and in the state machine (`Replica`).

        /// The hard state is written without the vote.
        public static let votesAreNotPersisted = Self(rawValue: 1 << 13)
        /// A leader whose process was paused does not count the time of the pause.
        public static let leaseIgnoresPause = Self(rawValue: 1 << 14)
        /// A snapshot is installed, but the log is not told to start after it.
        public static let snapshotWithoutLogReset = Self(rawValue: 1 << 15)
        /// The log is cut up to the applied index, even if the state is not durable there.
        public static let cutsLogBeyondState = Self(rawValue: 1 << 16)
        /// A restarted member starts its proposal numbers again from the beginning.
        public static let reusesProposalNumbers = Self(rawValue: 1 << 17)
        /// A restarted member treats its whole log as committed.
        public static let appliesWholeLogAtStart = Self(rawValue: 1 << 18)
        /// A failed write is acknowledged, and the member continues.
        public static let acknowledgesFailedWrites = Self(rawValue: 1 << 19)
        /// The engine gets the applied index one batch later than the data.
        public static let appliedIndexOutsideBatch = Self(rawValue: 1 << 20)
        /// A proposal is forwarded to the leader twice.
        public static let forwardsProposalsTwice = Self(rawValue: 1 << 21)
        /// A read is answered from the newest view, although its index is not applied yet.
        public static let readsBeforeApplied = Self(rawValue: 1 << 22)
        /// A leader accepts proposals that were forwarded to it in an earlier term.
        public static let acceptsLateProposals = Self(rawValue: 1 << 23)
        /// A proposal is repeated although an installed snapshot may contain it.
        public static let repeatsAcrossSnapshots = Self(rawValue: 1 << 24)
        /// A proposal is repeated before the last entries of its term are applied.
        public static let repeatsBeforeTermEnds = Self(rawValue: 1 << 25)
        /// A node that has lost entries votes and campaigns by the log that it has left.
        public static let votesDespiteLoss = Self(rawValue: 1 << 26)
        /// A node that may have forgotten a term answers any leader.
        public static let followsDespiteLoss = Self(rawValue: 1 << 27)
        /// A leader answers the report of a loss before its entry for it is committed.
        public static let answersLossEarly = Self(rawValue: 1 << 28)
        /// A node whose disk fails acknowledges the entries that it has in memory.
        public static let acknowledgesFromMemory = Self(rawValue: 1 << 29)
        /// The state becomes durable although the log could not be written.
        public static let flushesBeforeLog = Self(rawValue: 1 << 30)
        /// A member that starts on a copy of its data takes it for the newest one.
        public static let trustsCopies = Self(rawValue: 1 << 31)
        /// The log does not note how far it is durable, so damage to its last batch passes as a torn write.
        public static let marksNothingDurable = Self(rawValue: 1 << 32)

        /// All mistakes by name.
        public static let names: [(name: String, fault: Self)] = [
            ("answersBeforePersisting", .answersBeforePersisting),
            ("commitsOlderTermsByCount", .commitsOlderTermsByCount),
            ("readIndexWithoutQuorumRound", .readIndexWithoutQuorumRound),
            ("grantsVoteTwice", .grantsVoteTwice),
            ("asksForVotesBeforePersisting", .asksForVotesBeforePersisting),
            ("jointNewHalfDecides", .jointNewHalfDecides),
            ("truncatesOnLateAppend", .truncatesOnLateAppend),
            ("heartbeatsTellWholeCommit", .heartbeatsTellWholeCommit),
            ("votesForOlderLogs", .votesForOlderLogs),
            ("readsBeforeFirstCommit", .readsBeforeFirstCommit),
            ("takesChangesTooEarly", .takesChangesTooEarly),
            ("forgetsLeaseAtRestart", .forgetsLeaseAtRestart),
            ("leaseOutlivesTransfer", .leaseOutlivesTransfer),
            ("votesAreNotPersisted", .votesAreNotPersisted),
            ("leaseIgnoresPause", .leaseIgnoresPause),
            ("snapshotWithoutLogReset", .snapshotWithoutLogReset),
            ("cutsLogBeyondState", .cutsLogBeyondState),
            ("reusesProposalNumbers", .reusesProposalNumbers),
            ("appliesWholeLogAtStart", .appliesWholeLogAtStart),
            ("acknowledgesFailedWrites", .acknowledgesFailedWrites),
            ("appliedIndexOutsideBatch", .appliedIndexOutsideBatch),
            ("forwardsProposalsTwice", .forwardsProposalsTwice),
            ("readsBeforeApplied", .readsBeforeApplied),
            ("acceptsLateProposals", .acceptsLateProposals),
            ("repeatsAcrossSnapshots", .repeatsAcrossSnapshots),
            ("repeatsBeforeTermEnds", .repeatsBeforeTermEnds),
            ("votesDespiteLoss", .votesDespiteLoss),
            ("followsDespiteLoss", .followsDespiteLoss),
            ("answersLossEarly", .answersLossEarly),
            ("acknowledgesFromMemory", .acknowledgesFromMemory),
            ("flushesBeforeLog", .flushesBeforeLog),
            ("trustsCopies", .trustsCopies),
            ("marksNothingDurable", .marksNothingDurable),
        ]
    }
#endif

extension RaftCore {
    /// The configuration whose quorums decide.
    @inline(__always) var deciding: Configuration {
        #if MARTLET_MUTATIONS
            if options.faults.contains(.jointNewHalfDecides) { return Configuration(voters: configuration.voters) }
        #endif
        return configuration
    }

    #if MARTLET_MUTATIONS
        var truncatesOnLateAppend: Bool { options.faults.contains(.truncatesOnLateAppend) }
        var heartbeatsTellWholeCommit: Bool { options.faults.contains(.heartbeatsTellWholeCommit) }
        var votesForOlderLogs: Bool { options.faults.contains(.votesForOlderLogs) }
        var readsBeforeFirstCommit: Bool { options.faults.contains(.readsBeforeFirstCommit) }
        var takesChangesTooEarly: Bool { options.faults.contains(.takesChangesTooEarly) }
        var leaseOutlivesTransfer: Bool { options.faults.contains(.leaseOutlivesTransfer) }
        var acceptsLateProposals: Bool { options.faults.contains(.acceptsLateProposals) }
        var votesDespiteLoss: Bool { options.faults.contains(.votesDespiteLoss) }
        var followsDespiteLoss: Bool { options.faults.contains(.followsDespiteLoss) }
        var answersLossEarly: Bool { options.faults.contains(.answersLossEarly) }
        var acknowledgesFromMemory: Bool { options.faults.contains(.acknowledgesFromMemory) }
    #else
        @inline(__always) var truncatesOnLateAppend: Bool { false }
        @inline(__always) var heartbeatsTellWholeCommit: Bool { false }
        @inline(__always) var votesForOlderLogs: Bool { false }
        @inline(__always) var readsBeforeFirstCommit: Bool { false }
        @inline(__always) var takesChangesTooEarly: Bool { false }
        @inline(__always) var leaseOutlivesTransfer: Bool { false }
        @inline(__always) var acceptsLateProposals: Bool { false }
        @inline(__always) var votesDespiteLoss: Bool { false }
        @inline(__always) var followsDespiteLoss: Bool { false }
        @inline(__always) var answersLossEarly: Bool { false }
        @inline(__always) var acknowledgesFromMemory: Bool { false }
    #endif
}

extension RaftCore.Options {
    #if MARTLET_MUTATIONS
        var forgetsLeaseAtRestart: Bool { faults.contains(.forgetsLeaseAtRestart) }
    #else
        @inline(__always) var forgetsLeaseAtRestart: Bool { false }
    #endif
}
