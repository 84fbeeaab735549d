// Intentional mistakes in watches, leases, and users and roles. (Those in consensus are in `RaftCore.Faults`.) Each one
// breaks one rule at one place in the code, which checks this set. Production builds do not contain them.
// `Documentation/mutations.md` says in how many seeds the simulator finds each mistake.
#if MARTLET_MUTATIONS
    package struct HistoryFaults: OptionSet, Sendable {
        package let rawValue: UInt32
        package init(rawValue: UInt32) { self.rawValue = rawValue }

        // Watches.

        /// After a gap, watchers continue one revision too late.
        package static let resumesLateAfterGap = Self(rawValue: 1 << 0)
        /// After a gap, watchers get the last revision again.
        package static let resumesEarlyAfterGap = Self(rawValue: 1 << 1)
        /// Progress reports have the store's revision, even if watchers have not received everything up to it (etcd
        /// issue 15220).
        package static let progressBeforeEvents = Self(rawValue: 1 << 2)
        /// A watcher that catches up joins the live ones although one revision is still missing.
        package static let joinsLiveTooEarly = Self(rawValue: 1 << 3)
        /// A slow reader continues one revision after the one that it had to wait for (issue 17529).
        package static let parksOneTooLate = Self(rawValue: 1 << 4)
        /// A watcher of a future revision also gets the events before it (issue 20221).
        package static let ignoresFutureStart = Self(rawValue: 1 << 5)
        /// The previous pair is one version too old.
        package static let previousIsOneTooOld = Self(rawValue: 1 << 6)
        /// A watcher from a compacted revision gets the remaining events, without an error.
        package static let hidesCompaction = Self(rawValue: 1 << 7)

        // History and compaction.

        /// A compaction at the revision of a deletion also removes the deletion (issues 18089, 19179).
        package static let dropsCompactedDelete = Self(rawValue: 1 << 8)
        /// Transactions can read compacted revisions as long as the rows still exist (issue 18667).
        package static let readsWhatIsNotYetRemoved = Self(rawValue: 1 << 9)

        // Leases.

        /// A new leader continues with the clock that it had as a follower, instead of the one in the log.
        package static let leaseEndsByFollowersClock = Self(rawValue: 1 << 10)
        /// A new leader restarts the whole TTL of every lease (issue 9888).
        package static let remainingTimeStartsAnew = Self(rawValue: 1 << 11)
        /// An expiry takes effect even if it was proposed in an earlier term.
        package static let expiresForOlderTerms = Self(rawValue: 1 << 12)
        /// An expiry takes effect even if the lease was renewed after the proposal.
        package static let expiresRenewedLeases = Self(rawValue: 1 << 13)
        /// The keys of a lease are deleted in two revisions.
        package static let leaseKeysInTwoRevisions = Self(rawValue: 1 << 14)
        /// The last key of a lease is not deleted.
        package static let leavesLeaseKeyBehind = Self(rawValue: 1 << 15)
        /// Leases expire exactly at their deadline, although renewals shortly before it may be answered without a log
        /// entry.
        package static let endsWithoutGrace = Self(rawValue: 1 << 16)
        /// The new deadline after a renewal is not stored, so it is lost when the process ends.
        package static let renewsInMemoryOnly = Self(rawValue: 1 << 19)
        /// Renewals are answered without a log entry even if they change the deadline too much.
        package static let renewsByShortCutTooMuch = Self(rawValue: 1 << 17)
        /// A put without a lease keeps the key's previous lease.
        package static let putKeepsLease = Self(rawValue: 1 << 18)

        // Users and roles.

        /// A command takes effect although the users and roles that it was judged by are no longer in force.
        package static let outdatedJudgementCounts = Self(rawValue: 1 << 20)
        /// A command takes effect although nobody judged it, because authorization was off when it was proposed.
        package static let commandsFromBeforeCount = Self(rawValue: 1 << 21)
        /// A snapshot for another member does not have the roles.
        package static let snapshotLosesRoles = Self(rawValue: 1 << 22)
        /// The running hash does not cover users and roles.
        package static let hashWithoutUsers = Self(rawValue: 1 << 23)

        // The index.

        /// A compaction removes rows that are newer than the index's checkpoint.
        package static let removesBeyondCheckpoint = Self(rawValue: 1 << 24)

        package static let ofUsers: Self = [
            .outdatedJudgementCounts, .commandsFromBeforeCount, .snapshotLosesRoles, .hashWithoutUsers,
        ]

        /// All mistakes, with their names.
        package static let names: [(name: String, fault: Self)] = [
            ("resumesLateAfterGap", .resumesLateAfterGap),
            ("resumesEarlyAfterGap", .resumesEarlyAfterGap),
            ("progressBeforeEvents", .progressBeforeEvents),
            ("joinsLiveTooEarly", .joinsLiveTooEarly),
            ("parksOneTooLate", .parksOneTooLate),
            ("ignoresFutureStart", .ignoresFutureStart),
            ("previousIsOneTooOld", .previousIsOneTooOld),
            ("hidesCompaction", .hidesCompaction),
            ("dropsCompactedDelete", .dropsCompactedDelete),
            ("readsWhatIsNotYetRemoved", .readsWhatIsNotYetRemoved),
            ("leaseEndsByFollowersClock", .leaseEndsByFollowersClock),
            ("remainingTimeStartsAnew", .remainingTimeStartsAnew),
            ("expiresForOlderTerms", .expiresForOlderTerms),
            ("expiresRenewedLeases", .expiresRenewedLeases),
            ("leaseKeysInTwoRevisions", .leaseKeysInTwoRevisions),
            ("leavesLeaseKeyBehind", .leavesLeaseKeyBehind),
            ("endsWithoutGrace", .endsWithoutGrace),
            ("renewsByShortCutTooMuch", .renewsByShortCutTooMuch),
            ("putKeepsLease", .putKeepsLease),
            ("renewsInMemoryOnly", .renewsInMemoryOnly),
            ("outdatedJudgementCounts", .outdatedJudgementCounts),
            ("commandsFromBeforeCount", .commandsFromBeforeCount),
            ("snapshotLosesRoles", .snapshotLosesRoles),
            ("hashWithoutUsers", .hashWithoutUsers),
            ("removesBeyondCheckpoint", .removesBeyondCheckpoint),
        ]
    }
#endif

// `State` checks for mistakes with these properties.
extension State {
    #if MARTLET_MUTATIONS
        var dropsCompactedDelete: Bool { faults.contains(.dropsCompactedDelete) }
        var readsWhatIsNotYetRemoved: Bool { faults.contains(.readsWhatIsNotYetRemoved) }
        var expiresForOlderTerms: Bool { faults.contains(.expiresForOlderTerms) }
        var expiresRenewedLeases: Bool { faults.contains(.expiresRenewedLeases) }
        var leaseKeysInTwoRevisions: Bool { faults.contains(.leaseKeysInTwoRevisions) }
        var leavesLeaseKeyBehind: Bool { faults.contains(.leavesLeaseKeyBehind) }
        var putKeepsLease: Bool { faults.contains(.putKeepsLease) }
        var renewsInMemoryOnly: Bool { faults.contains(.renewsInMemoryOnly) }
        var removesBeyondCheckpoint: Bool { faults.contains(.removesBeyondCheckpoint) }
        var hashesUsers: Bool { !faults.contains(.hashWithoutUsers) }
    #else
        @inline(__always) var dropsCompactedDelete: Bool { false }
        @inline(__always) var readsWhatIsNotYetRemoved: Bool { false }
        @inline(__always) var expiresForOlderTerms: Bool { false }
        @inline(__always) var expiresRenewedLeases: Bool { false }
        @inline(__always) var leaseKeysInTwoRevisions: Bool { false }
        @inline(__always) var leavesLeaseKeyBehind: Bool { false }
        @inline(__always) var putKeepsLease: Bool { false }
        @inline(__always) var renewsInMemoryOnly: Bool { false }
        @inline(__always) var removesBeyondCheckpoint: Bool { false }
        @inline(__always) var hashesUsers: Bool { true }
    #endif
}
