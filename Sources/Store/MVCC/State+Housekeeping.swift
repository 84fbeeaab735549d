internal import StorageEngine

/// The progress of this member's work in the background. It has no effect on answers.
struct Housekeeping {
    var checkpoint: CheckpointWriter?
    /// The key from which pieces of other checkpoints than the current one are still to be removed.
    var stalePiece: [UInt8]?
    var removal: Removal?
    /// Changes that were written, and for which no step was taken yet.
    var owedChanges = 0
    /// How often ``State/keepHouse()`` was called since the last change, and since there was nothing left to do.
    var quietCalls = 0
    var calls = 0

    /// A step takes about a tenth of a millisecond.
    static let rowsPerStep = 128
    /// A step for so many changes keeps up with the checkpoints and removals that they cause.
    static let changesPerStep = 48
    static let stepsAtOnceMax = 32
    /// After so many calls without a change, no client seems to be writing.
    static let quietCallsMin = 100
    /// So many calls take about four seconds. Shorter work is not slowed, because `etcdctl` waits for only five.
    static let shortCallsMax = 3_000

    /// Removes what a compaction does not keep: first from the index, and then the rows that the index no longer has.
    /// Rows go in their own order, so each page of the engine is written once, and no put outlasts its deletion.
    struct Removal {
        let target: Revision
        /// The key at which the index is still to be pruned.
        var key: [UInt8]? = []
        /// The spans of revisions that have rows to remove; nil if a restart has lost that knowledge.
        var spans: Set<Int64>?
        var change = ChangeID(revision: .first, number: 0)
    }
}

extension State {
    /// Whether compacted rows are still to be removed.
    package var needsCompaction: Bool { row.finishedCompactRevision < row.compactRevision }

    private var isHouseKept: Bool { !needsCompaction && !needsCheckpoint && housekeeping.stalePiece == nil }

    /// Takes steps in proportion to the changes since the last call, and one more. In long work while clients write,
    /// only every fourth call takes that one: the engine needs several times as long for its rows, and delays clients.
    /// - Returns: true if there is nothing left to do.
    package mutating func keepHouse() throws(StateError) -> Bool {
        housekeeping.quietCalls += 1
        housekeeping.calls += 1
        let isSlowed =
            housekeeping.calls > Housekeeping.shortCallsMax && housekeeping.quietCalls <= Housekeeping.quietCallsMin
        housekeeping.owedChanges += Housekeeping.changesPerStep / (isSlowed ? 4 : 1)
        let steps = min(housekeeping.owedChanges / Housekeeping.changesPerStep, Housekeeping.stepsAtOnceMax)
        housekeeping.owedChanges -= steps * Housekeeping.changesPerStep
        for _ in 0..<steps where !isHouseKept { _ = try housekeepingStep(maxRows: Housekeeping.rowsPerStep) }
        if isHouseKept { (housekeeping.owedChanges, housekeeping.calls) = (0, 0) }
        return isHouseKept
    }

    /// Does a small part of a checkpoint of the index, or of a compaction. Its writes go to the engine in the same
    /// batches as all others.
    /// - Parameter maxRows: how many rows it may examine.
    /// - Returns: true if there is nothing left to do.
    package mutating func housekeepingStep(maxRows: Int) throws(StateError) -> Bool {
        if let failure { throw failure }
        precondition(maxRows > 0, "a step of no rows does not end")
        if needsCompaction, housekeeping.removal == nil {
            housekeeping.removal = Housekeeping.Removal(target: row.compactRevision, spans: [])
        }
        do throws(StateError) {
            if let key = housekeeping.stalePiece {
                removeStalePieces(from: key, maxRows: maxRows)
            } else if needsCheckpoint {
                try continueCheckpoint(pieces: 1 + maxRows / 64)
            } else if var removal = housekeeping.removal.take() {
                if try proceed(with: &removal, maxRows: maxRows) {
                    housekeeping.removal = removal
                } else {
                    row.finishedCompactRevision = removal.target
                }
            }
        } catch {
            failure = error
            throw error
        }
        return isHouseKept
    }

    // MARK: Checkpoints

    private var needsCheckpoint: Bool {
        if housekeeping.checkpoint != nil || row.checkpoint.isOutdated(index.limits) { return true }
        // A start adds the later rows to the checkpoint. If a deletion among them were gone, its key would come back.
        guard let removal = housekeeping.removal, !removesBeyondCheckpoint else { return false }
        return row.checkpoint.revision > 0 && row.checkpoint.revision < removal.target.rawValue
    }

    /// Writes the checkpoint for a state that was filled with many rows at once.
    package mutating func completeCheckpoint() throws(StateError) {
        if needsCheckpoint { try continueCheckpoint(pieces: .max) }
    }

    private mutating func continueCheckpoint(pieces: Int) throws(StateError) {
        var writer = housekeeping.checkpoint.take() ?? CheckpointWriter(row)
        for _ in 0..<pieces {
            try writer.writePiece(of: index, to: &store)
            guard writer.isComplete else { continue }
            let laterChanges = row.checkpoint.laterChanges - writer.checkpoint.laterChanges
            row.checkpoint = writer.checkpoint
            row.checkpoint.laterChanges = laterChanges
            housekeeping.stalePiece = [IndexCheckpoint.marker]
            return
        }
        housekeeping.checkpoint = writer
    }

    /// Removes the previous checkpoint, and any that a restart has cut off.
    private mutating func removeStalePieces(from start: [UInt8], maxRows: Int) {
        let (first, end) = (
            row.checkpoint.rowKey(ofPiece: 0), row.checkpoint.rowKey(ofPiece: row.checkpoint.pieceCount)
        )
        let pieces = store.view.makeCursor(.meta)
        var more = unsafe withBytes(start) { unsafe pieces.seek($0) }
        for _ in 0..<maxRows where more {
            if unsafe pieces.key.elementsEqual(first) {
                more = unsafe withBytes(end) { unsafe pieces.seek($0) }
            } else {
                unsafe store.delete(.meta, key: pieces.key)
                more = pieces.next()
            }
        }
        housekeeping.stalePiece = more ? unsafe Array(pieces.key) : nil
    }

    // MARK: Compaction

    /// - Returns: false if the removal is complete.
    private mutating func proceed(with removal: inout Housekeeping.Removal, maxRows: Int) throws(StateError) -> Bool {
        let (target, spanRevisions) = (removal.target.rawValue, index.limits.spanRevisions)
        if let key = removal.key {
            removal.key = index.prune(from: key, compactedAt: target) {
                removal.spans?.insert($0.revision / spanRevisions)
            }
            return true
        }
        let view = store.view
        var changes = RevisionCursor(view, from: removal.change)
        for _ in 0..<maxRows {
            guard let found = try changes.next(), found.change.revision <= target else { return false }
            let span = found.change.revision / spanRevisions
            if removal.spans?.contains(span) == false {
                changes = RevisionCursor(
                    view, from: ChangeID(revision: Revision((span + 1) * spanRevisions), number: 0))
            } else if unsafe !index.keeps(found.change, of: found.key, compactedAt: target)
                || dropsCompactedDelete && !found.change.isPut
            {
                removeRows(of: found.change)
            }
        }
        guard let next = try changes.next() else { return false }
        removal.change = next.change.id
        return true
    }

    private mutating func removeRows(of change: IndexedChange) {
        RevisionRow.withKey(change.id) { key in
            unsafe store.delete(.versions, key: key)
            unsafe store.delete(.revisions, key: key)
        }
        if change.revision > row.checkpoint.revision { row.checkpoint.laterChanges -= 1 }
    }
}
