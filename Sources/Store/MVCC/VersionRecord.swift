internal import ByteCodec

/// What a version has besides its key, its revision and its value.
struct KeyAttributes: Equatable, Sendable {
    var createRevision: Int64 = 0
    var version: Int64 = 0
    var lease: Int64 = 0

    var byteCount: Int {
        varintLength(UInt64(bitPattern: createRevision)) + varintLength(UInt64(bitPattern: version))
            + varintLength(UInt64(bitPattern: lease))
    }

    /// Writes three varints, and returns the address after them.
    func store(at start: UnsafeMutableRawPointer) -> UnsafeMutableRawPointer {
        let second = unsafe storeVarint(UInt64(bitPattern: createRevision), at: start)
        return unsafe storeVarint(UInt64(bitPattern: lease), at: storeVarint(UInt64(bitPattern: version), at: second))
    }
}

extension KeyAttributes {
    init(_ reader: inout ByteReader) throws(DecodingError) {
        createRevision = Int64(bitPattern: try reader.readVarint())
        version = Int64(bitPattern: try reader.readVarint())
        lease = Int64(bitPattern: try reader.readVarint())
    }
}

/// The record of one version in the table `versions`.
///
///     CRC-32C (4, little-endian) · kind (1) · attributes · value
///
/// The checksum covers the version's name too, so a record is never taken for that of another key or change. The record
/// of a deletion ends after its kind.
@safe struct VersionRecord {
    var attributes = KeyAttributes()
    var value = unsafe UnsafeRawBufferPointer(start: nil, count: 0)

    private static let headBytes = SealedRow.checksumBytes + 1

    private static func byte(for kind: Change.Kind) -> UInt8 { kind == .put ? 0x3c : 0xc3 }

    func byteCount(as kind: Change.Kind) -> Int {
        unsafe Self.headBytes + (kind == .put ? attributes.byteCount + value.count : 0)
    }

    /// Fills ``byteCount(as:)`` bytes.
    /// - Returns: the checksum.
    func store(
        of key: UnsafeRawBufferPointer, _ change: IndexedChange, in bytes: UnsafeMutableRawBufferPointer
    ) -> UInt32 {
        unsafe bytes[SealedRow.checksumBytes] = Self.byte(for: change.kind)
        if change.isPut { _ = unsafe MVCC.store(value, at: attributes.store(at: bytes.baseAddress! + Self.headBytes)) }
        return unsafe Self.withName(key, change.id) { unsafe SealedRow.seal($0, bytes) }
    }

    /// Calls `body` with the name of a version, which checksums and hashes cover. Up to format 4 it was the row's key.
    ///
    ///     escaped user key (0x00 -> 0x00 0xff) · 0x00 0x01 · ~revision (8, big-endian) · ~number (4, big-endian)
    static func withName<R>(
        _ key: UnsafeRawBufferPointer, _ change: ChangeID, _ body: (UnsafeRawBufferPointer) -> R
    ) -> R {
        let zeros = unsafe containsZero(key) ? key.count { $0 == 0 } : 0
        let end = key.count + zeros
        return unsafe withUnsafeTemporaryAllocation(byteCount: end + 14, alignment: 8) { name in
            if zeros == 0 {
                unsafe name.copyMemory(from: key)
            } else {
                var place = 0
                for byte in key {
                    unsafe name[place] = byte
                    if byte == 0 { unsafe name[place + 1] = 0xff }
                    place += byte == 0 ? 2 : 1
                }
            }
            unsafe name.storeBytes(of: UInt16(1).bigEndian, toByteOffset: end, as: UInt16.self)
            unsafe name.storeBytes(of: (~change.revision.rawValue).bigEndian, toByteOffset: end + 2, as: Int64.self)
            unsafe name.storeBytes(of: (~change.number).bigEndian, toByteOffset: end + 10, as: UInt32.self)
            return unsafe body(UnsafeRawBufferPointer(name))
        }
    }
}

extension VersionRecord {
    /// Decodes the record that a change of a key has written.
    /// - Parameter verifies: false for callers that need only lengths. Then the value is not read.
    init(
        _ bytes: UnsafeRawBufferPointer, of key: UnsafeRawBufferPointer, _ change: IndexedChange, verifies: Bool = true
    ) throws(StateError) {
        do throws(DecodingError) {
            if verifies, unsafe !Self.withName(key, change.id, { unsafe SealedRow.isIntact($0, bytes) }) {
                throw .invalid("its checksum is wrong")
            }
            var reader = unsafe ByteReader(bytes)
            _ = try unsafe reader.readBytes(SealedRow.checksumBytes)
            guard try reader.readByte() == Self.byte(for: change.kind) else { throw .invalid("it has another kind") }
            guard change.isPut else { return }
            attributes = try KeyAttributes(&reader)
            unsafe value = try unsafe reader.readBytes(reader.remaining)
        } catch {
            throw .corrupt(unsafe "versions: the record of change \(change.id) of key \(hex(key)): \(error)")
        }
    }
}
