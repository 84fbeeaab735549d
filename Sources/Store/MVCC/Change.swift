internal import ByteCodec
internal import StorageEngine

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

/// The changes of some commands, in order. Their keys and values are those of the rows that wait for the engine, so
/// recording a change copies and allocates nothing.
@safe package struct RecordedChanges: RandomAccessCollection, @unchecked Sendable {  // the rows never change
    @safe private struct Entry {
        let key: UnsafeRawBufferPointer
        let change: IndexedChange
        let record: VersionRecord
        let replaced: IndexedChange?
    }

    private var entries: [Entry] = []
    /// Keep the memory of the rows alive.
    private var owners: [AnyObject] = []
    /// The size of the keys and values.
    package private(set) var byteCount = 0

    package init() {}

    /// Has room for twice as many changes as `other` has, unless these are very many.
    init(like other: RecordedChanges) { entries.reserveCapacity(Swift.min(2 * other.count, 1 << 10)) }

    package var startIndex: Int { 0 }
    package var endIndex: Int { entries.count }

    /// A copy of a change.
    package subscript(place: Int) -> Change {
        withChange(at: place) { Change(kind: $0.kind, id: $0.id, keyValue: KeyValue($0.keyValue)) }
    }

    package func revision(at place: Int) -> Revision { Revision(entries[place].change.revision) }

    /// The version that the key had one revision earlier, if the command knew it. That saves watchers a search.
    func replaced(at place: Int) -> IndexedChange? { entries[place].replaced }

    /// Starts loading a change, if there is one at this place. Another thread has written it.
    package func prefetch(at place: Int, withValue: Bool) {
        guard place < entries.count else { return }
        unsafe prefetchStart(of: entries[place].key)
        if withValue { unsafe prefetchStart(of: entries[place].record.value) }
    }

    @inline(__always)
    package func withChange<R, E>(at place: Int, _ body: (BorrowedChange) throws(E) -> R) throws(E) -> R {
        let entry = entries[place]
        defer { withExtendedLifetime(owners) {} }
        let pair = unsafe BorrowedKeyValue(entry.key, entry.change, entry.record)
        return try body(BorrowedChange(kind: entry.change.kind, id: entry.change.id, keyValue: pair))
    }

    /// - Parameter store: has just written the rows in which the key and the value lie.
    mutating func append(
        _ key: UnsafeRawBufferPointer, _ change: IndexedChange, _ record: VersionRecord, replacing: IndexedChange?,
        in store: borrowing LayeredStore
    ) {
        let owner = store.rowOwner
        if owners.last !== owner { owners.append(owner) }
        entries.append(unsafe Entry(key: key, change: change, record: record, replaced: replacing))
        byteCount += unsafe key.count + record.value.count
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
