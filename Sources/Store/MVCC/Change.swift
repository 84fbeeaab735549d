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
    /// The version that the key had one revision earlier, if the command knew it. That saves watchers a search.
    var replaced: IndexedChange?

    package static func == (a: Change, b: Change) -> Bool { (a.kind, a.id, a.keyValue) == (b.kind, b.id, b.keyValue) }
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
