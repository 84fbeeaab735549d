internal import ByteCodec
internal import StorageEngine

/// A row of the table `revisions`: everything about a change but its value. The index is made of these rows, and
/// watches and compactions read them without touching values.
///
///     revision (8, big-endian) · number (4, big-endian)  ->  CRC-32C (4) · kind (1) · attributes · author · user key
@safe struct RevisionRow {
    static let keyBytes = 12

    var change: IndexedChange
    /// All zero for a deletion.
    var attributes: KeyAttributes
    var author: UnsafeRawBufferPointer
    var key: UnsafeRawBufferPointer

    static func encodeKey(_ change: ChangeID) -> [UInt8] { withKey(change) { unsafe Array($0) } }

    /// Calls `body` with the key of a change's rows in the tables `revisions` and `versions`.
    static func withKey<R>(_ change: ChangeID, _ body: (UnsafeRawBufferPointer) -> R) -> R {
        unsafe withUnsafeTemporaryAllocation(byteCount: keyBytes, alignment: 8) { buffer in
            unsafe buffer.storeBytes(of: change.revision.rawValue.bigEndian, as: Int64.self)
            unsafe buffer.storeBytes(of: change.number.bigEndian, toByteOffset: 8, as: UInt32.self)
            return unsafe body(UnsafeRawBufferPointer(buffer))
        }
    }

    static func change(_ rowKey: UnsafeRawBufferPointer) throws(StateError) -> ChangeID {
        guard rowKey.count == keyBytes, unsafe rowKey[0] & 0x80 == 0 else {
            throw .corrupt(unsafe "a row's key names no change: \(hex(rowKey))")
        }
        return unsafe ChangeID(
            revision: Revision(Int64(bigEndian: rowKey.loadUnaligned(as: Int64.self))),
            number: UInt32(bigEndian: rowKey.loadUnaligned(fromByteOffset: 8, as: UInt32.self)))
    }

    var valueCount: Int {
        unsafe SealedRow.checksumBytes + 1 + attributes.byteCount + 1 + author.count + key.count
    }

    /// Fills ``valueCount`` bytes.
    func storeValue(for rowKey: UnsafeRawBufferPointer, in value: UnsafeMutableRawBufferPointer) {
        unsafe value[SealedRow.checksumBytes] = change.kind.rawValue
        let end = unsafe attributes.store(at: value.baseAddress! + SealedRow.checksumBytes + 1)
        unsafe end.storeBytes(of: UInt8(author.count), as: UInt8.self)
        _ = unsafe store(key, at: store(author, at: end + 1))
        unsafe SealedRow.seal(rowKey, value)
    }
}

extension RevisionRow {
    /// Decodes a row after verifying its checksum.
    init(_ rowKey: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws(StateError) {
        let id = try unsafe Self.change(rowKey)
        do throws(DecodingError) {
            guard unsafe SealedRow.isIntact(rowKey, value) else { throw .invalid("its checksum is wrong") }
            var reader = unsafe ByteReader(SealedRow.content(value))
            guard let kind = Change.Kind(rawValue: try reader.readByte()) else { throw .invalid("an unknown kind") }
            change = IndexedChange(kind, id.revision.rawValue, id.number)
            attributes = try KeyAttributes(&reader)
            unsafe author = try unsafe reader.readBytes(Int(reader.readByte()))
            unsafe key = try unsafe reader.readBytes(reader.remaining)
        } catch {
            throw .corrupt("revisions: the row of change \(id): \(error)")
        }
    }

    /// Throws unless this row of the table `versions` is the intact record of the same change.
    func verify(version rowKey: UnsafeRawBufferPointer, _ record: UnsafeRawBufferPointer) throws(StateError) {
        guard try unsafe Self.change(rowKey) == change.id,
            try unsafe VersionRecord(record, of: key, change).attributes == attributes
        else { throw .corrupt("versions and revisions differ at change \(change.id)") }
    }
}

/// Reads the table `revisions` in order.
struct RevisionCursor {
    private let rows: LayeredCursor
    /// Where to begin; after that, the last change that was read.
    private var place: ChangeID
    private var hasBegun = false
    private let verifiesStart: Bool

    /// - Parameter verifiesStart: for a reader that would not notice otherwise that rows were skipped.
    init(
        _ view: LayeredView, from start: ChangeID = ChangeID(revision: Revision(0), number: 0),
        verifiesStart: Bool = false
    ) {
        self.verifiesStart = verifiesStart
        rows = view.makeCursor(.revisions)
        place = start
    }

    /// The next row, which is valid until the next call; nil after the last one.
    mutating func next() throws(StateError) -> RevisionRow? {
        defer { hasBegun = true }
        guard try hasBegun ? rows.next() : begin() else { return nil }
        let row = try unsafe RevisionRow(rows.key, rows.value)
        guard hasBegun ? row.change.id > place : row.change.id >= place else {
            throw .corrupt("revisions: change \(row.change.id) is out of order")
        }
        place = row.change.id
        return row
    }

    /// A damaged key can mislead an engine's search. Then the row before the start is wrong, or does not precede it.
    private func begin() throws(StateError) -> Bool {
        let isFound = RevisionRow.withKey(place) { unsafe rows.seek($0) }
        guard verifiesStart else { return isFound }
        guard isFound ? rows.previous() : rows.last() else { return rows.first() }
        guard try unsafe RevisionRow(rows.key, rows.value).change.id < place else {
            throw .corrupt("revisions: the rows around change \(place) are out of order")
        }
        return rows.next()
    }
}

/// A value that begins with a CRC-32C (little-endian) of a key and of the rest of the value.
enum SealedRow {
    static let checksumBytes = 4

    static func content(_ value: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        unsafe UnsafeRawBufferPointer(rebasing: value[checksumBytes...])
    }

    /// Writes the checksum, and returns it.
    @discardableResult
    static func seal(_ key: UnsafeRawBufferPointer, _ value: UnsafeMutableRawBufferPointer) -> UInt32 {
        let sum = unsafe checksum(key, UnsafeRawBufferPointer(value))
        unsafe value.storeBytes(of: sum.littleEndian, as: UInt32.self)
        return sum
    }

    static func isIntact(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
        guard value.count >= checksumBytes else { return false }
        return unsafe checksum(key, value) == UInt32(littleEndian: value.loadUnaligned(as: UInt32.self))
    }

    private static func checksum(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> UInt32 {
        var sum = CRC32C()
        unsafe sum.update(key)
        unsafe sum.update(content(value))
        return sum.value
    }
}
