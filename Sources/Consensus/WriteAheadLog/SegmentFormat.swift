import ByteCodec
import Glibc

/// The format of a segment. `Documentation/formats/write-ahead-log.md` is the specification.
enum SegmentFormat {
    static let magic: UInt64 = 0x4c41_574c_5452_414d  // "MARTLWAL" as little-endian bytes
    static let version: UInt32 = 1
    /// The version of a segment in a file that an older one has left. Programs that expect only zeros after the records
    /// must not take its old bytes for damage.
    static let reusedVersion: UInt32 = 2
    /// The header has its own block, so that writing records never rewrites it.
    static let headerBytes = 4096
    static let recordHeaderBytes = 24
    static let alignment = 8
    static let pageBytes = 4096
    /// Offsets have 32 bits, and there must be room for one record beyond `segmentBytes`.
    static let segmentBytesMax = 1 << 30
    static let fileBytesMax = Int(UInt32.max)

    /// Rounds `bytes` up to the alignment.
    static func padded(_ bytes: Int) -> Int { (bytes + alignment - 1) & ~(alignment - 1) }

    /// The size of a record with a payload of `bytes`, in bytes.
    static func recordBytes(_ bytes: Int) -> Int { recordHeaderBytes + padded(bytes) }

    /// In a reused file, zeros follow the records up to here: enough for a header, and up to the end of a page.
    static func zerosEnd(after end: Int) -> Int { (end + recordHeaderBytes + pageBytes - 1) & ~(pageBytes - 1) }

    // MARK: Names

    static let suffix = ".wal"
    /// The suffix of a segment that is still being prepared. It gets its final name when it is complete.
    static let preparingSuffix = ".preparing"
    /// The file of a removed segment that waits to be reused.
    static let spareName = "spare" + preparingSuffix

    static func name(_ sequence: UInt64) -> String {
        let digits = String(sequence, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits + suffix
    }

    static func preparingName(_ sequence: UInt64) -> String { name(sequence) + preparingSuffix }

    /// The sequence number in a file name; nil if the file is not a segment.
    static func sequence(ofName name: String) -> UInt64? {
        guard name.utf8.count == 16 + suffix.utf8.count, name.hasSuffix(suffix) else { return nil }
        guard let sequence = UInt64(name.prefix(16), radix: 16), sequence > 0 else { return nil }
        return Self.name(sequence) == name ? sequence : nil
    }
}

/// What makes a record's header valid in one segment only. Clients cannot guess it.
struct Seed {
    /// The checksum of the segment's header. The checksums of its records continue from it.
    var checksum: UInt32 = 0
    /// Zero, except in a reused file. There the recovery searches millions of old bytes that clients have chosen, and
    /// one of them might match 32 bits.
    var tag: UInt16 = 0
}

extension Seed {
    init(_ header: SegmentHeader, checksum: UInt32) {
        self.checksum = checksum
        tag = header.isReused ? UInt16(((header.salt ^ header.sequence) &* 0x9e37_79b9_7f4a_7c15) >> 48) : 0
    }
}

/// The header, which is the first block of a segment.
struct SegmentHeader: Equatable {
    var sequence: UInt64
    var salt: UInt64
    /// The least size of the file when it got its final name, in bytes. A shorter file has been truncated.
    var allocatedBytes: UInt64
    /// The checksum of the last record in the previous segment.
    var chain: UInt32
    var identity: [UInt8]
    /// Whether the file has bytes of an older segment.
    var isReused = false

    /// Writes the block.
    func encode(into block: UnsafeMutableRawBufferPointer) -> Seed {
        precondition(block.count == SegmentFormat.headerBytes, "a header block of \(block.count) bytes")
        if let base = block.baseAddress { unsafe memset(base, 0, block.count) }
        unsafe block.put(SegmentFormat.magic, at: 0)
        unsafe block.put(isReused ? SegmentFormat.reusedVersion : SegmentFormat.version, at: 8)
        unsafe block.put(sequence, at: 16)
        unsafe block.put(salt, at: 24)
        unsafe block.put(allocatedBytes, at: 32)
        unsafe block.put(chain, at: 40)
        unsafe block.put(UInt32(identity.count), at: 44)
        unsafe UnsafeMutableRawBufferPointer(rebasing: block[48..<48 + identity.count]).copyBytes(from: identity)
        let checksum = unsafe CRC32C.checksum(UnsafeRawBufferPointer(block))
        unsafe block.put(checksum, at: 12)
        return Seed(self, checksum: checksum)
    }

    /// Reads a header block. The magic number and the checksum have the same position in every version.
    static func decode(
        _ block: UnsafeRawBufferPointer, segment: UInt64
    ) throws(WALError) -> (header: SegmentHeader, seed: Seed) {
        func corrupt(_ offset: Int, _ reason: String) -> WALError {
            .corrupt(segment: segment, offset: offset, reason: reason)
        }
        guard block.count == SegmentFormat.headerBytes else { throw corrupt(0, "the header is cut short") }
        guard unsafe block.get(UInt64.self, at: 0) == SegmentFormat.magic else {
            throw corrupt(0, "not the beginning of a segment")
        }
        let checksum = unsafe block.get(UInt32.self, at: 12)
        var computed = CRC32C()
        unsafe computed.update(UnsafeRawBufferPointer(rebasing: block[..<12]))
        computed.update([0, 0, 0, 0])
        unsafe computed.update(UnsafeRawBufferPointer(rebasing: block[16...]))
        guard computed.value == checksum else { throw corrupt(12, "the header's checksum does not match") }
        let version = unsafe block.get(UInt32.self, at: 8)
        guard version == SegmentFormat.version || version == SegmentFormat.reusedVersion else {
            throw .unsupportedVersion(segment: segment, version: version)
        }
        let identityBytes = unsafe Int(block.get(UInt32.self, at: 44))
        guard (16...64).contains(identityBytes) else { throw corrupt(44, "an identity of \(identityBytes) bytes") }
        let header = unsafe SegmentHeader(
            sequence: block.get(UInt64.self, at: 16), salt: block.get(UInt64.self, at: 24),
            allocatedBytes: block.get(UInt64.self, at: 32), chain: block.get(UInt32.self, at: 40),
            identity: Array(block[48..<48 + identityBytes]), isReused: version == SegmentFormat.reusedVersion)
        return (header, Seed(header, checksum: checksum))
    }
}

/// The header of a record: the 24 bytes before the payload.
struct RecordHeader: Equatable {
    var byteCount: UInt32
    var kind: UInt8
    /// The distance in bytes from the first header of the batch to this header; 0 for the first record. With it, the
    /// recovery distinguishes an interrupted batch from damage to an older one.
    var batchDistance: UInt32
    /// The checksum of the previous record.
    var previous: UInt32
    /// The checksum of the payload and its padding.
    var payloadChecksum: UInt32

    /// Distinguishes a header from zeros.
    static let mark: UInt8 = 0xa7

    /// Writes the header.
    /// - Returns: its checksum, which also covers the checksums of the payload and of the previous record.
    @inline(__always)
    func encode(into bytes: UnsafeMutableRawBufferPointer, seed: Seed) -> UInt32 {
        unsafe bytes.put(
            UInt64(byteCount) | UInt64(kind) << 32 | UInt64(Self.mark) << 40 | UInt64(seed.tag) << 48, at: 0)
        unsafe bytes.put(batchDistance, at: 8)
        unsafe bytes.put(previous, at: 12)
        unsafe bytes.put(payloadChecksum, at: 16)
        let checksum = unsafe Self.checksum(UnsafeRawBufferPointer(bytes), seed: seed)
        unsafe bytes.put(checksum, at: 20)
        return checksum
    }

    /// Reads a header; nil if its checksum is wrong.
    static func decode(_ bytes: UnsafeRawBufferPointer, seed: Seed) -> (header: RecordHeader, checksum: UInt32)? {
        // Check the fixed bytes first, because the recovery tries every eighth byte of a damaged end.
        guard unsafe bytes[5] == mark, unsafe bytes.get(UInt16.self, at: 6) == seed.tag else { return nil }
        let checksum = unsafe bytes.get(UInt32.self, at: 20)
        guard unsafe Self.checksum(bytes, seed: seed) == checksum else { return nil }
        let header = unsafe RecordHeader(
            byteCount: bytes.get(UInt32.self, at: 0), kind: bytes[4], batchDistance: bytes.get(UInt32.self, at: 8),
            previous: bytes.get(UInt32.self, at: 12), payloadChecksum: bytes.get(UInt32.self, at: 16))
        return (header, checksum)
    }

    @inline(__always)
    private static func checksum(_ bytes: UnsafeRawBufferPointer, seed: Seed) -> UInt32 {
        var checksum = CRC32C(resuming: seed.checksum)
        unsafe checksum.update(UnsafeRawBufferPointer(rebasing: bytes[..<20]))
        return checksum.value
    }
}

extension UnsafeMutableRawBufferPointer {
    @inline(__always)
    func put<Value: FixedWidthInteger & BitwiseCopyable>(_ value: Value, at offset: Int) {
        unsafe storeBytes(of: value.littleEndian, toByteOffset: offset, as: Value.self)
    }
}

extension UnsafeRawBufferPointer {
    @inline(__always)
    func get<Value: FixedWidthInteger & BitwiseCopyable>(_: Value.Type, at offset: Int) -> Value {
        unsafe Value(littleEndian: loadUnaligned(fromByteOffset: offset, as: Value.self))
    }
}
