/// Copies the content of another store, row by row and in the order of the revisions, into the first state of a new
/// cluster. The collected rows may be flushed in between, as usual (``State/freeze()``).
///
/// The rows themselves are not verified here. Call ``State/check()`` at the end.
extension State {
    /// Adds a change. For a deletion, the pair has only the key.
    package mutating func adopt(_ kind: Change.Kind, _ id: ChangeID, _ pair: BorrowedKeyValue) throws(StateError) {
        let attributes = KeyAttributes(
            createRevision: pair.createRevision.rawValue, version: pair.version, lease: pair.lease.rawValue)
        let record = kind == .put ? unsafe VersionRecord(attributes: attributes, value: pair.value) : VersionRecord()
        try unsafe adopt(pair.key, IndexedChange(kind, id.revision.rawValue, id.number), record)
    }

    mutating func adopt(
        _ key: UnsafeRawBufferPointer, _ change: IndexedChange, _ record: VersionRecord
    ) throws(StateError) {
        let last = unsafe index.withPage(of: key) { page, place in page.changes[page.history(place)].last }
        guard change.id.revision >= row.revision, last.map({ $0.id < change.id }) ?? true else {
            throw .corrupt("change \(change.id) is out of order")
        }
        row.revision = change.id.revision
        unsafe write(key, change, record)
    }

    /// Adds a lease with its remaining time. The lease clock starts now.
    package mutating func adopt(_ lease: LeaseID, ttl: Int64, remaining: Int64) {
        write(Lease(id: lease, ttl: ttl, deadline: row.leaseClock.advanced(seconds: remaining)))
    }

    /// Adds an alarm; false if there are too many.
    package mutating func adopt(_ alarm: Alarm) throws(StateError) -> Bool {
        guard alarms.raise(alarm) != .tooMany else { return false }
        try setMeta(AlarmDirectory.rowName, alarms.encode())
        return true
    }

    /// Sets the compact revision, the revision up to which compacted rows were removed, and the newest revision.
    package mutating func adoptCompaction(at revision: Revision, finishedAt finished: Revision, newest: Revision) {
        row.compactRevision = max(revision, finished)
        row.finishedCompactRevision = finished
        // A compaction may have removed everything, including the last change.
        row.revision = max(row.revision, newest, row.compactRevision)
    }

    /// Attaches the keys to their leases, after all changes and leases were added.
    ///
    /// If a key's lease does not exist, the key loses it: in the original store, the key would have stayed forever.
    /// - Returns: the number of such keys.
    package mutating func attachAdoptedKeys() throws(StateError) -> Int {
        let reader = reader(at: row.revision)
        var looseCount = 0
        try unsafe reader.scan(.from([]), at: reader.revision) { key, version throws(StateError) in
            guard let lease = version.attributes?.lease, lease != 0 else { return true }
            if leases.contains(LeaseID(lease)) {
                unsafe moveAttachment(of: key, from: 0, to: lease)
                return true
            }
            var record = try unsafe reader.record(key, version.change)
            record.attributes.lease = 0
            unsafe write(key, version.change, record)
            // That has replaced a change, and not added one.
            row.checkpoint.laterChanges -= 1
            looseCount += 1
            return true
        }
        return looseCount
    }

    // MARK: The new cluster's beginning

    /// The greatest number by which revisions can be increased at once. It is small enough that repeated use never
    /// reaches the limit.
    package static let bumpMax: Int64 = 1 << 56

    /// Turns the state of another cluster into the first state of a new one. All keys, the history and the leases stay.
    /// The state then stands at `position` of a log that has not begun.
    ///
    /// If `bump` is greater than zero, revisions increase by it, and everything up to the new revision counts as
    /// compacted. So clients that know old revisions, perhaps later ones than the snapshot's, get the error "compacted"
    /// and read again. The compacted rows are removed in steps, as usual. The lease clock continues, so leases keep
    /// their remaining time.
    package mutating func beginAnew(
        at position: LogPosition, movingRevisionsBy bump: Int64
    ) throws(StateError) {
        if let failure { throw failure }
        precondition(
            (0...Self.bumpMax).contains(bump) && row.revision.rawValue <= Int64.max - Self.bumpMax,
            "revision \(row.revision.rawValue) moved by \(bump)")
        row.applied = position
        guard bump > 0 else { return }
        row.revision = Revision(row.revision.rawValue + bump)
        row.compactRevision = row.revision
    }
}
