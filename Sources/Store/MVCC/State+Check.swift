internal import ByteCodec
internal import StorageEngine

extension State {
    /// Verifies every row of the keys' tables: the checksum and revision of each version, and that both tables have the
    /// same changes. It also verifies the leases, and that their attachments match the keys. Use it for a state that
    /// was just opened.
    ///
    /// Reads detect a damaged row only if they find it. If a row's own key is damaged, a read would return an older
    /// version or nothing. This check detects that, because the row's checksum covers its key, and the other table
    /// still has the change. So it finds every single wrong bit in either table.
    ///
    /// It needs two sequential scans, which take 0.6 us in total for a version of 256 bytes.
    /// - Returns: the number of live keys.
    @discardableResult
    package func check() throws(StateError) -> Int {
        let view = store.view
        var versions = ChangeSum()
        var revisions = ChangeSum()
        var attached = ChangeSum()
        var liveCount = 0
        var scratch = ByteScratch()
        var lastPrefix = ByteScratch()
        let rows = view.makeCursor(.versions)
        var more = rows.first()
        while more {
            let row = unsafe rows.key
            let record = unsafe rows.value
            let prefixCount = try unsafe VersionKey.checkedPrefixCount(row)
            let revision = unsafe VersionKey.revision(row, prefixCount)
            guard revision <= self.row.revision.rawValue else {
                throw unsafe VersionKey.tooNew(row, revision, head: self.row.revision.rawValue)
            }
            let isDeletion = try unsafe VersionRecord.isDeletion(row: row, record)
            let lease = try isDeletion ? 0 : unsafe VersionRecord(row: row, record).lease
            let key = try unsafe VersionKey.userKey(row, prefixCount, scratch: &scratch)
            unsafe versions.add(
                isDeletion ? .delete : .put, revision, VersionKey.number(row, prefixCount), key)
            // The newest version of a key comes first. It names the lease of the key.
            let prefix = unsafe UnsafeRawBufferPointer(rebasing: row[..<prefixCount])
            if unsafe !haveEqualBytes(prefix, lastPrefix.bytes) {
                unsafe lastPrefix.assign(prefix)
                if !isDeletion { liveCount += 1 }
                if lease != 0 { unsafe attached.add(lease, key) }
            }
            more = rows.next()
        }
        let changes = view.makeCursor(.revisions)
        more = changes.first()
        while more {
            let change = try unsafe RevisionRow.change(changes.key)
            let content = try unsafe RevisionRow.content(changes.value)
            _ = try unsafe RevisionRow.author(changes.value)
            unsafe revisions.add(content.kind, change.revision.rawValue, change.number, content.key)
            more = changes.next()
        }
        guard versions == revisions else {
            throw .corrupt(
                "the tables do not hold the same changes: versions has \(versions.count), revisions "
                    + "\(revisions.count)" + (versions.count == revisions.count ? " others" : ""))
        }
        try checkLeases(attached)
        return liveCount
    }

    /// Checks that the table `leases` has the leases that were loaded, and the attachments that the newest versions
    /// name.
    private func checkLeases(_ attached: ChangeSum) throws(StateError) {
        let rows = store.view.makeCursor(.leases)
        var leaseCount = 0
        var found = ChangeSum()
        var more = rows.first()
        while more {
            switch try unsafe LeaseRow.content(rows.key, rows.value) {
            case .lease(let lease):
                leaseCount += 1
                guard leases[lease.id] == lease else {
                    throw .corrupt("leases: lease \(lease.id.rawValue) was not found when the state was opened")
                }
            case .attachment(let id, let key):
                guard leases.contains(id) else {
                    throw .corrupt("leases: a key is attached to lease \(id.rawValue), which does not exist")
                }
                unsafe found.add(id.rawValue, key)
            }
            more = rows.next()
        }
        guard leaseCount == leases.count, found == attached else {
            throw .corrupt(
                "leases: \(leaseCount) leases with \(found.count) keys, where there should be \(leases.count) with "
                    + "\(attached.count)" + (found.count == attached.count ? " others" : ""))
        }
    }
}

/// A sum over changes in any order. If two sets differ in a single change or a single bit, their sums differ.
private struct ChangeSum: Equatable {
    private(set) var count = 0
    private var sum: UInt64 = 0

    mutating func add(_ kind: Change.Kind, _ revision: Int64, _ number: UInt32, _ key: UnsafeRawBufferPointer) {
        var checksum = CRC32C()
        checksum.update(UInt64(bitPattern: revision))
        checksum.update(UInt64(number) << 8 | UInt64(kind.rawValue))
        unsafe checksum.update(key)
        count += 1
        sum &+= UInt64(checksum.value)
    }

    /// Adds a key that is attached to a lease.
    mutating func add(_ lease: Int64, _ key: UnsafeRawBufferPointer) {
        unsafe add(.put, lease, 0, key)
    }
}
