import RaftCore

// Intentional mistakes (see `RaftCore.Faults`). The code outside the core asks here whether to make them. In production
// builds the answer is a constant.
extension NodeOptions {
    #if MARTLET_MUTATIONS
        var votesAreNotPersisted: Bool { faults.contains(.votesAreNotPersisted) }
        var leaseIgnoresPause: Bool { faults.contains(.leaseIgnoresPause) }
        var snapshotWithoutLogReset: Bool { faults.contains(.snapshotWithoutLogReset) }
        var cutsLogBeyondState: Bool { faults.contains(.cutsLogBeyondState) }
        var reusesProposalNumbers: Bool { faults.contains(.reusesProposalNumbers) }
        var appliesWholeLogAtStart: Bool { faults.contains(.appliesWholeLogAtStart) }
        var acknowledgesFailedWrites: Bool { faults.contains(.acknowledgesFailedWrites) }
        var forwardsProposalsTwice: Bool { faults.contains(.forwardsProposalsTwice) }
        var readsBeforeApplied: Bool { faults.contains(.readsBeforeApplied) }
        var repeatsAcrossSnapshots: Bool { faults.contains(.repeatsAcrossSnapshots) }
        var repeatsBeforeTermEnds: Bool { faults.contains(.repeatsBeforeTermEnds) }
        var flushesBeforeLog: Bool { faults.contains(.flushesBeforeLog) }
        var trustsCopies: Bool { faults.contains(.trustsCopies) }
        var marksNothingDurable: Bool { faults.contains(.marksNothingDurable) }
    #else
        @inline(__always) var votesAreNotPersisted: Bool { false }
        @inline(__always) var leaseIgnoresPause: Bool { false }
        @inline(__always) var snapshotWithoutLogReset: Bool { false }
        @inline(__always) var cutsLogBeyondState: Bool { false }
        @inline(__always) var reusesProposalNumbers: Bool { false }
        @inline(__always) var appliesWholeLogAtStart: Bool { false }
        @inline(__always) var acknowledgesFailedWrites: Bool { false }
        @inline(__always) var forwardsProposalsTwice: Bool { false }
        @inline(__always) var readsBeforeApplied: Bool { false }
        @inline(__always) var repeatsAcrossSnapshots: Bool { false }
        @inline(__always) var repeatsBeforeTermEnds: Bool { false }
        @inline(__always) var flushesBeforeLog: Bool { false }
        @inline(__always) var trustsCopies: Bool { false }
        @inline(__always) var marksNothingDurable: Bool { false }
    #endif
}
