/// Why bytes could not be decoded.
public enum DecodingError: Error, Equatable, Sendable {
    /// The bytes end before the value does.
    case truncated(needed: Int, available: Int)
    /// A varint has more than ten bytes, or its value more than 64 bits.
    case varintTooLong
    /// A value is not valid for its field.
    case invalid(String)
    /// Bytes are left over after the last field.
    case trailingBytes(Int)
}

extension DecodingError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .truncated(let needed, let available): "\(needed) bytes are needed where \(available) are left"
        case .varintTooLong: "a number of more than 64 bits"
        case .invalid(let what): what
        case .trailingBytes(let count): "\(count) bytes are left over"
        }
    }
}

/// Reads values from borrowed bytes, and checks each against the bytes that are left. The bytes must outlive the
/// reader.
@safe public struct ByteReader {
    @usableFromInline let base: UnsafeRawBufferPointer
    @usableFromInline var position: Int
    /// How many bytes have been read.
    @inlinable public var offset: Int { position }

    @inlinable public init(_ bytes: UnsafeRawBufferPointer) {
        unsafe base = bytes
        position = 0
    }

    @inlinable public var remaining: Int { unsafe base.count &- offset }
    @inlinable public var isAtEnd: Bool { remaining == 0 }

    @inlinable @inline(__always) public mutating func readByte() throws(DecodingError) -> UInt8 {
        guard remaining >= 1 else { throw .truncated(needed: 1, available: 0) }
        defer { position += 1 }
        return unsafe base[offset]
    }

    @inlinable public mutating func readUInt32() throws(DecodingError) -> UInt32 {
        guard remaining >= 4 else { throw .truncated(needed: 4, available: remaining) }
        defer { position += 4 }
        return unsafe UInt32(littleEndian: base.loadUnaligned(fromByteOffset: offset, as: UInt32.self))
    }

    @inlinable public mutating func readUInt64() throws(DecodingError) -> UInt64 {
        guard remaining >= 8 else { throw .truncated(needed: 8, available: remaining) }
        defer { position += 8 }
        return unsafe UInt64(littleEndian: base.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
    }

    @inlinable public mutating func readUInt64BigEndian() throws(DecodingError) -> UInt64 {
        guard remaining >= 8 else { throw .truncated(needed: 8, available: remaining) }
        defer { position += 8 }
        return unsafe UInt64(bigEndian: base.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
    }

    @inlinable @inline(__always) public mutating func readVarint() throws(DecodingError) -> UInt64 {
        guard let (value, end) = unsafe varint(in: base, at: position) else {
            throw remaining < 10 ? .truncated(needed: 1, available: 0) : .varintTooLong
        }
        position = end
        return value
    }

    /// The next `count` bytes, without a copy.
    @inlinable @inline(__always) public mutating func readBytes(_ count: Int) throws(DecodingError)
        -> UnsafeRawBufferPointer
    {
        guard count >= 0, remaining >= count else { throw .truncated(needed: count, available: remaining) }
        defer { position &+= count }
        return unsafe UnsafeRawBufferPointer(start: base.baseAddress?.advanced(by: offset), count: count)
    }

    /// Reads a length as a varint, then that many bytes, without a copy.
    @inlinable @inline(__always)
    public mutating func readLengthPrefixed() throws(DecodingError) -> UnsafeRawBufferPointer {
        let length = try readVarint()
        guard length <= UInt64(remaining) else {
            throw .truncated(needed: Int(clamping: length), available: remaining)
        }
        return unsafe try readBytes(Int(length))
    }

    @inlinable public mutating func readLengthPrefixedArray() throws(DecodingError) -> [UInt8] {
        unsafe Array(try readLengthPrefixed())
    }

    @inlinable public func expectEnd() throws(DecodingError) {
        guard isAtEnd else { throw .trailingBytes(remaining) }
    }
}

/// The varint at a position, and the position after it; nil if the bytes end first, or it has more than 64 bits.
@inlinable @inline(__always)
public func varint(in bytes: UnsafeRawBufferPointer, at position: Int) -> (value: UInt64, end: Int)? {
    guard position < bytes.count else { return nil }
    let first = unsafe bytes[position]
    return unsafe first < 0x80 ? (UInt64(first), position &+ 1) : longVarint(in: bytes, at: position)
}

@usableFromInline
func longVarint(in bytes: UnsafeRawBufferPointer, at start: Int) -> (value: UInt64, end: Int)? {
    var value: UInt64 = 0
    for count in 0..<min(10, bytes.count - start) {
        let byte = unsafe bytes[start &+ count]
        value |= UInt64(byte & 0x7f) &<< UInt64(truncatingIfNeeded: 7 &* count)
        // After nine bytes only one of the 64 bits is left.
        if byte < 0x80 { return count < 9 || byte <= 1 ? (value, start &+ count &+ 1) : nil }
    }
    return nil
}
