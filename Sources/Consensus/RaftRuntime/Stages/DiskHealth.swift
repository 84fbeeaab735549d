import RaftCore

/// What the consensus stage knows about its disk, and what follows from it (decision 0037).
struct DiskHealth {
    /// Why the disk refuses the writes of the log, and of the engine.
    var logFault: String?
    var engineFault: String?
    /// The size of the entries since the fault began.
    private var unwrittenBytes = 0
    /// For how many ticks of the fault entries have waited, and none was committed.
    private var stuckTicks = 0
    private var lastCommit = LogIndex.zero
    /// For how many ticks this leader's disk has finished no write, although the followers' disks have.
    private var hangingTicks = 0
    /// If all members have the same fault, they must not spend their time handing over to each other.
    private var ticksUntilHandover = 0
    private var handovers = 0

    /// What an entry needs in memory besides its payload.
    private static let entryOverheadBytes = 256

    var fault: String? { logFault ?? engineFault }

    mutating func noteWrite(_ entries: [Entry]) {
        guard fault != nil else { return }
        for entry in entries { unwrittenBytes += entry.payload.count + Self.entryOverheadBytes }
    }

    mutating func notePersisted() { hangingTicks = 0 }

    func acceptsEntries(_ options: borrowing NodeOptions) -> Bool {
        fault == nil || unwrittenBytes < options.unwrittenBytesMax
    }

    /// False if a proposal would only wait for its deadline.
    func acceptsProposals(_ options: borrowing NodeOptions) -> Bool {
        fault == nil || acceptsEntries(options) && stuckTicks < options.electionTicks
    }

    /// Counts a tick.
    ///
    /// A leader whose disk hangs still sends heartbeats, so nobody replaces it. But it applies nothing: no lease
    /// expires, and it refuses all proposals when too many have piled up.
    /// - Returns: whether this node must hand over its leadership.
    mutating func tick(_ status: NodeStatus, electionTicks: Int) -> Bool {
        if fault == nil { (unwrittenBytes, handovers) = (0, 0) }
        stuckTicks = fault != nil && status.commit == lastCommit && status.lastIndex > lastCommit ? stuckTicks + 1 : 0
        lastCommit = status.commit
        hangingTicks = status.role == .leader && status.commit > status.stableIndex ? hangingTicks + 1 : 0
        ticksUntilHandover = fault == nil ? 0 : max(0, ticksUntilHandover - 1)
        guard status.role == .leader, fault == nil ? hangingTicks >= 2 * electionTicks : ticksUntilHandover == 0 else {
            return false
        }
        hangingTicks = 0
        handovers += 1
        ticksUntilHandover = electionTicks << min(handovers, 4)
        return true
    }
}
