internal import ByteCodec

/// The user who made a change.
package struct Author: Hashable, Sendable {
    /// Longer names are cut.
    package static let nameBytesMax = Int(UInt8.max)
    /// Users were not enabled, or the cluster made the change by itself.
    package static let nobody = Author([])

    package let name: [UInt8]

    package init(_ name: [UInt8]) { self.name = Array(name.prefix(Self.nameBytesMax)) }
}

extension State {
    /// Sets the author of the changes that follow. It allocates only if the author is another one than before.
    package mutating func attributeChanges(to name: UnsafeRawBufferPointer) {
        if name.isEmpty, author.name.isEmpty { return }
        guard unsafe !author.name.withUnsafeBytes({ unsafe haveEqualBytes($0, name) }) else { return }
        author = unsafe Author(Array(name))
    }
}

/// One change of one key.
package struct KeyVersion: Hashable, Sendable {
    package var revision: Revision
    /// Nil for a deletion.
    package var pair: KeyValue?
    package var author: Author
}

extension ReadView {
    /// Passes the changes of a key to `body`, the newest first, until `body` returns false.
    ///
    /// It leaves out what was compacted, also if this member has not removed it yet, so all members give the same list.
    /// - Parameter last: the newest revision to include.
    package func forEachVersion(
        of key: [UInt8], upTo last: Revision = .latest, _ body: (KeyVersion) -> Bool
    ) throws(StateError) {
        let reader = reader
        let last = last.rawValue > 0 ? min(last, revision) : revision
        try unsafe index.forEachKey(in: KeyRange(key: key)) { key, page, place throws(StateError) in
            let history = page.history(place, upTo: last.rawValue, compactedAt: compactRevision.rawValue)
            for change in page.changes[history].reversed() {
                let pair = change.isPut ? KeyValue(try unsafe reader.pair(key, of: change)) : nil
                let version = KeyVersion(revision: change.id.revision, pair: pair, author: try author(of: change))
                guard body(version) else { break }
            }
            return false
        }
    }

    private func author(of change: IndexedChange) throws(StateError) -> Author {
        var rows = RevisionCursor(layers, from: change.id)
        defer { withExtendedLifetime(rows) {} }
        guard let row = try rows.next(), row.change == change else {
            throw .corrupt("revisions: no row for change \(change.id)")
        }
        return Author(unsafe Array(row.author))
    }
}
