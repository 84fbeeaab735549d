/// One change that a command has made, for watchers.
package struct Change: Equatable, Sendable {
    /// The kind of a change. The raw values are on disk in the table `revisions`.
    package enum Kind: UInt8, Sendable {
        case put = 0
        case delete = 1
    }

    package var kind: Kind
    package var id: ChangeID
    /// The pair after the change. As in etcd's events, a deletion has only the key and the mod revision.
    package var keyValue: KeyValue
}

/// The changes of some commands, in order. Their keys and values lie in one array: one thread writes them, and others
/// read and free them, so each allocation would cost several cache misses.
package struct RecordedChanges: RandomAccessCollection, Sendable {
    private struct Entry {
        let change: IndexedChange
        let attributes: KeyAttributes
        /// The key's place in `bytes`. The value follows it.
        let key: Range<Int>
        let valueCount: Int
        let replaced: IndexedChange?
    }

    private var entries: [Entry] = []
    private var bytes: [UInt8] = []

    package init() {}

    /// Has room for twice as many changes as `other` has, unless these are very large. Growing would copy all values.
    init(like other: RecordedChanges) {
        entries.reserveCapacity(Swift.min(2 * other.count, 1 << 10))
        bytes.reserveCapacity(Swift.min(2 * other.byteCount, 1 << 20))
    }

    package var startIndex: Int { 0 }
    package var endIndex: Int { entries.count }
    package var byteCount: Int { bytes.count }

    /// A copy of a change.
    package subscript(place: Int) -> Change {
        withChange(at: place) { Change(kind: $0.kind, id: $0.id, keyValue: KeyValue($0.keyValue)) }
    }

    package func revision(at place: Int) -> Revision { Revision(entries[place].change.revision) }

    /// The version that the key had one revision earlier, if the command knew it. That saves watchers a search.
    func replaced(at place: Int) -> IndexedChange? { entries[place].replaced }

    @inline(__always)
    package func withChange<R, E>(at place: Int, _ body: (BorrowedChange) throws(E) -> R) throws(E) -> R {
        let entry = entries[place]
        return try unsafe withBytes(bytes) { bytes throws(E) in
            let key = unsafe UnsafeRawBufferPointer(rebasing: bytes[entry.key])
            let value = unsafe UnsafeRawBufferPointer(rebasing: bytes[entry.key.upperBound...].prefix(entry.valueCount))
            let pair = unsafe BorrowedKeyValue(
                key, entry.change, VersionRecord(attributes: entry.attributes, value: value))
            return try body(BorrowedChange(kind: entry.change.kind, id: entry.change.id, keyValue: pair))
        }
    }

    mutating func append(
        _ key: UnsafeRawBufferPointer, _ change: IndexedChange, _ record: VersionRecord, replacing: IndexedChange?
    ) {
        entries.append(
            unsafe Entry(
                change: change, attributes: record.attributes, key: bytes.count..<bytes.count + key.count,
                valueCount: record.value.count, replaced: replacing))
        unsafe bytes.append(contentsOf: key)
        unsafe bytes.append(contentsOf: record.value)
    }
}

/// Iterates over all changes that are still stored, in the order in which they happened. This includes compacted
/// changes whose rows were not removed yet. It is used to copy the state to another store.
///
/// Only one thread at a time may use it.
package struct ChangeRows {
    private var changes: RevisionCursor
    private var current: RevisionRow?
    private let reader: VersionReader

    package init(_ view: ReadView) { (changes, reader) = (RevisionCursor(view.layers), view.reader) }

    /// Moves to the next change, or to the first one at the beginning; nil after the last.
    package mutating func next() throws(StateError) -> (id: ChangeID, kind: Change.Kind)? {
        current = try changes.next()
        return current.map { ($0.change.id, $0.change.kind) }
    }

    /// Calls `body` with the pair of the current change. For a deletion, the pair has only the key.
    /// - Parameter verifies: whether to verify the value's checksum. If false, only the lengths are correct, and the
    ///   value need not be read from disk.
    package func withPair<R>(verifies: Bool, _ body: (BorrowedKeyValue) -> R) throws(StateError) -> R {
        guard let current else { preconditionFailure("there is no current change") }
        return body(try unsafe reader.pair(current.key, of: current.change, verifies: verifies))
    }
}
