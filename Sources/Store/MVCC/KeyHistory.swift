internal import ByteCodec
internal import StorageEngine

/// The user who made a change, in the form that the table `revisions` stores.
///
///     length (1) · name · CRC-32C of the name (4, little-endian)
package struct Author: Hashable, Sendable {
    /// Longer names are cut.
    package static let nameBytesMax = Int(UInt8.max)
    /// Users were not enabled, or the cluster made the change by itself. It takes no space.
    package static let nobody = Author([])
    private static let checksumBytes = 4
    static let overheadBytes = 1 + checksumBytes

    let encoded: [UInt8]

    package init(_ name: [UInt8]) {
        let name = Array(name.prefix(Self.nameBytesMax))
        var writer = ByteWriter(reservingCapacity: name.count + Self.overheadBytes)
        if !name.isEmpty {
            writer.write(UInt8(name.count))
            writer.write(name)
            writer.write(CRC32C.checksum(name))
        }
        encoded = writer.finish()
    }

    init(decoding bytes: [UInt8]) throws(StateError) {
        self.init(Array(bytes.dropFirst().dropLast(Self.checksumBytes)))
        guard encoded == bytes else { throw .corrupt("revisions: the checksum of an author is wrong") }
    }

    package var name: ArraySlice<UInt8> { encoded.dropFirst().dropLast(Self.checksumBytes) }
}

extension State {
    /// Sets the author of the changes that follow. It allocates only if the author is another one than before.
    package mutating func attributeChanges(to name: UnsafeRawBufferPointer) {
        if name.isEmpty, author.encoded.isEmpty { return }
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
        let versions = layers.makeCursor(.versions)
        let prefix = unsafe key.withUnsafeBytes { key in
            unsafe VersionKey.withPrefix(key) { unsafe Array($0[..<$1]) }
        }
        // Whether older versions still count depends on the one at the compact revision, so never start below it.
        let start = last.rawValue > 0 ? max(last, compactRevision) : revision
        var first = prefix + [UInt8](repeating: 0, count: VersionKey.changeBytes)
        unsafe first.withUnsafeMutableBytes {
            unsafe VersionKey.storeChange(start.rawValue, .max, at: $0.baseAddress! + prefix.count)
        }
        var more = unsafe first.withUnsafeBytes { unsafe versions.seek($0) }
        var isSuperseded = false
        while more, unsafe versions.key.count == first.count, unsafe versions.key.starts(with: prefix) {
            let version = try version(of: key, at: versions, prefixCount: prefix.count)
            guard version.revision >= compactRevision || version.pair != nil && !isSuperseded else { return }
            if last.rawValue <= 0 || version.revision <= last, !body(version) { return }
            isSuperseded = version.revision <= compactRevision
            more = versions.next()
        }
    }

    private func version(
        of key: [UInt8], at versions: LayeredCursor, prefixCount: Int
    ) throws(StateError) -> KeyVersion {
        let (row, record) = unsafe (versions.key, versions.value)
        let id = unsafe ChangeID(
            revision: Revision(VersionKey.revision(row, prefixCount)), number: VersionKey.number(row, prefixCount))
        var pair: KeyValue?
        if try unsafe !VersionRecord.isDeletion(row: row, record) {
            let content = try unsafe VersionRecord(row: row, record)
            pair = unsafe key.withUnsafeBytes {
                unsafe KeyValue(BorrowedKeyValue(key: $0, revision: id.revision.rawValue, content: content))
            }
        }
        guard let change = layers.value(.revisions, RevisionRow.encodeKey(id)) else {
            throw .corrupt("revisions: no row for change \(id.revision.rawValue).\(id.number)")
        }
        let author = try unsafe withBytes(change) { value throws(StateError) in try unsafe RevisionRow.author(value) }
        return KeyVersion(revision: id.revision, pair: pair, author: author)
    }
}
