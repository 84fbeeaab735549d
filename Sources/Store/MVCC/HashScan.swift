internal import ByteCodec
internal import StorageEngine

/// Computes a hash of all versions, in steps. Members with the same history have the same hash, whatever engine they
/// use, and however many compacted rows they have already removed.
///
/// The hash covers the versions that a completed compaction keeps, up to the requested revision. It uses the name and
/// the whole record of each, in the order of the keys, and the newest version of a key first.
package struct HashScan: Sendable {
    private let view: ReadView
    private let revision: Revision
    private let compactRevision: Revision
    private var sum = CRC32C()
    /// The key to continue with, and how many of its versions were hashed.
    private var place: (key: [UInt8], versions: Int) = ([], 0)

    init(view: ReadView, revision: Revision, compactRevision: Revision) {
        (self.view, self.revision, self.compactRevision) = (view, revision, compactRevision)
        // Begin with some text, so that an empty store does not have the hash 0, which means that nothing was hashed.
        sum.update(Array("versions".utf8))
    }

    /// Hashes up to `maxRows` versions. Each step may run on another thread.
    /// - Returns: the hash after the last version; nil before.
    package mutating func step(maxRows: Int) throws(StateError) -> HashAnswer? {
        precondition(maxRows > 0, "a step of no rows does not end")
        let reader = view.reader
        var (left, hashed) = (maxRows, place.versions)
        let isAtEnd = try unsafe reader.index.forEachKey(in: .from(place.key)) {
            key, page, position throws(StateError) in
            let history = page.history(position, upTo: revision.rawValue, compactedAt: compactRevision.rawValue)
            for change in page.changes[history.dropLast(hashed)].reversed() {
                guard left > 0 else {
                    place = (unsafe Array(key), hashed)
                    return false
                }
                _ = try unsafe reader.record(key, change)
                unsafe VersionRecord.withName(key, change.id) { unsafe sum.update($0) }
                unsafe sum.update(reader.records.value)
                (left, hashed) = (left - 1, hashed + 1)
            }
            hashed = 0
            return true
        }
        return isAtEnd ? HashAnswer(hash: sum.value, compactRevision: compactRevision, hashRevision: revision) : nil
    }
}

extension ReadView {
    /// Computes a CRC-32C of all rows, in order.
    ///
    /// It excludes the state's own row, because that contains the applied index, which increases even if nothing else
    /// changes, and the index's checkpoint. It blocks the thread until the whole state was read.
    /// - Parameter names: small values to exclude as well.
    package func checksumOfRows(without names: [MetaName] = []) throws(StateError) -> UInt32 {
        let leftOut = [StateRow.rowKey] + names.map(\.rowKey)
        var rows = RowWalk(layers)
        var changes = RevisionCursor(layers)
        var sum = CRC32C()
        while rows.next() {
            let (key, value) = unsafe (rows.key, rows.value)
            if rows.table == .meta, leftOut.contains(where: { unsafe key.elementsEqual($0) }) { continue }
            if rows.table == .meta, unsafe key.first == IndexCheckpoint.marker { continue }
            if rows.table == .versions {
                guard let listed = try changes.next() else { throw .corrupt("versions has more rows than revisions") }
                try unsafe listed.verify(version: key, value)
            }
            unsafe sum.update(key)
            unsafe sum.update(value)
        }
        return sum.value
    }
}
