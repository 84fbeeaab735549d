internal import StorageEngine

/// Reads the store at one moment. Commands and views share this code.
///
/// The index says which version is visible, and the table `versions` has its record. The bytes of a value are valid
/// until the next record is read, or the reader is released.
struct VersionReader {
    let index: KeyIndex
    private let layers: LayeredView
    let records: LayeredCursor
    /// The store's revision. Never read at a later one: the index may have only some of its changes.
    let revision: Int64
    let compactRevision: Int64

    init(_ index: KeyIndex, _ layers: LayeredView, revision: Int64, compactRevision: Int64) {
        (self.index, self.layers, records) = (index, layers, layers.makeCursor(.versions))
        (self.revision, self.compactRevision) = (revision, compactRevision)
    }

    /// Finds the records of many versions at once, as far as the engine can.
    func findRecords(of versions: inout [IndexedVersion]) {
        guard versions.count > 1 else { return }
        let keyBytes = RevisionRow.keyBytes
        let found = unsafe withUnsafeTemporaryAllocation(byteCount: versions.count * keyBytes, alignment: 8) { keys in
            for (place, version) in versions.enumerated() {
                RevisionRow.withKey(version.change.id) {
                    _ = unsafe store($0, at: keys.baseAddress! + place * keyBytes)
                }
            }
            return unsafe layers.flushedValues(.versions, ofMany: UnsafeRawBufferPointer(keys), keyBytes: keyBytes)
        }
        for place in found.indices { versions[place].record = found[place] }
    }

    /// The record that a change has written. It must exist.
    func record(
        _ key: UnsafeRawBufferPointer, _ change: IndexedChange, verifies: Bool = true
    ) throws(StateError) -> VersionRecord {
        guard RevisionRow.withKey(change.id, { unsafe records.find($0) }) else {
            throw .corrupt(unsafe "versions: no row for change \(change.id) of key \(hex(key))")
        }
        return try unsafe VersionRecord(records.value, of: key, change, verifies: verifies)
    }

    /// The pair that a change has written. For a deletion, only the key and the mod revision are set.
    func pair(
        _ key: UnsafeRawBufferPointer, of change: IndexedChange, verifies: Bool = true
    ) throws(StateError) -> BorrowedKeyValue {
        unsafe BorrowedKeyValue(key, change, try record(key, change, verifies: verifies))
    }

    /// The pair of a version. Without the value, the newest version of a key needs no record.
    func pair(
        _ key: UnsafeRawBufferPointer, _ version: IndexedVersion, withValue: Bool = true
    ) throws(StateError) -> BorrowedKeyValue {
        if withValue, let bytes = version.record {
            return unsafe BorrowedKeyValue(key, version.change, try VersionRecord(bytes, of: key, version.change))
        }
        if withValue { return try unsafe pair(key, of: version.change) }
        var bare = VersionRecord()
        if let attributes = version.attributes {
            bare.attributes = attributes
        } else {
            bare.attributes = try unsafe record(key, version.change).attributes
        }
        return unsafe BorrowedKeyValue(key, version.change, bare)
    }

    /// The pair that is visible at `revision`; nil if there is none.
    func pair(_ key: UnsafeRawBufferPointer, at revision: Int64) throws(StateError) -> BorrowedKeyValue? {
        guard let version = unsafe index.version(of: key, at: revision) else { return nil }
        return try unsafe pair(key, version)
    }

    /// Calls `body` with each key of the range that exists at `revision`, in the order of the keys.
    /// - Parameters:
    ///   - values: how many values `body` will probably read.
    ///   - skips: is asked for each page that is wholly in the range. It may return a number of keys, if it has dealt
    ///     with all of them. Then `body` is not called for these.
    /// - Returns: false as soon as `body` does.
    @discardableResult
    func scan(
        _ range: KeyRange, at revision: Int64, values: Int = 0, skips: (IndexPage) -> Int? = { _ in nil },
        _ body: (UnsafeRawBufferPointer, IndexedVersion) throws(StateError) -> Bool
    ) throws(StateError) -> Bool {
        if case .single = range.end {
            return try unsafe withBytes(range.key) { key throws(StateError) in
                guard let version = unsafe index.version(of: key, at: revision) else { return true }
                return try unsafe body(key, version)
            }
        }
        var scratch = ByteScratch()
        var values = values
        var (places, versions): ([Int], [IndexedVersion]) = ([], [])
        return try index.forEachPage(in: range) { page, all throws(StateError) in
            if all.count == page.count, let skipped = skips(page) {
                values -= skipped
                return true
            }
            var rest = all
            while !rest.isEmpty {
                places.removeAll(keepingCapacity: true)
                versions.removeAll(keepingCapacity: true)
                while versions.count < max(1, values), let place = rest.popFirst() {
                    guard let version = page.version(place, at: revision) else { continue }
                    places.append(place)
                    versions.append(version)
                }
                findRecords(of: &versions)
                values -= versions.count
                let distance = [IndexedVersion].prefetchDistance
                for number in 0..<distance { versions.prefetchRecord(number) }
                for (number, place) in places.enumerated() {
                    versions.prefetchRecord(number + distance)
                    guard try unsafe body(page.keys.key(place, in: &scratch), versions[number]) else { return false }
                }
            }
            return true
        }
    }
}

extension BorrowedKeyValue {
    init(_ key: UnsafeRawBufferPointer, _ change: IndexedChange, _ record: VersionRecord) {
        unsafe self.init(
            key: key, value: record.value, createRevision: Revision(record.attributes.createRevision),
            modRevision: Revision(change.revision), version: record.attributes.version,
            lease: LeaseID(record.attributes.lease))
    }
}
