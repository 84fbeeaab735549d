import ByteCodec

/// Protobuf's six ways to encode a value.
public enum WireType: UInt8, Sendable {
    case varint = 0
    case fixed64 = 1
    case lengthDelimited = 2
    case startGroup = 3
    case endGroup = 4
    case fixed32 = 5
}

/// A field's number and the wire type of its value.
public struct WireTag: Equatable, Sendable {
    public let field: Int
    public let type: WireType

    public init(field: Int, type: WireType) {
        self.field = field
        self.type = type
    }
}

/// Reads protobuf fields from borrowed bytes, and checks each against the bytes that are left. The bytes must outlive
/// the reader and every view that it returns.
///
/// `ByteCodec.ByteReader` reads single values. This one adds tags, wire types, unknown fields and the depth of nesting.
public struct WireReader {
    private let base: UnsafeRawBufferPointer
    private var position = 0
    /// How many messages contain this one.
    private let depth: Int
    /// How many elements a repeated field may have.
    public let elementsMax: Int

    public init(_ bytes: UnsafeRawBufferPointer, elementsMax: Int = .max) {
        self.init(bytes, depth: 0, elementsMax: elementsMax)
    }

    private init(_ bytes: UnsafeRawBufferPointer, depth: Int, elementsMax: Int) {
        base = bytes
        self.depth = depth
        self.elementsMax = elementsMax
    }

    public var isAtEnd: Bool { position == base.count }

    // MARK: Raw values

    @inline(__always)
    public mutating func readVarint() throws(WireError) -> UInt64 {
        guard let (value, end) = varint(in: base, at: position) else {
            throw base.count - position < 10 ? .truncated : .varintTooLong
        }
        position = end
        return value
    }

    @inline(__always)
    private mutating func readLengthDelimited() throws(WireError) -> UnsafeRawBufferPointer {
        let length = try readVarint()
        guard length <= UInt64(truncatingIfNeeded: base.count &- position) else { throw .truncated }
        let count = Int(truncatingIfNeeded: length)
        defer { position &+= count }
        return UnsafeRawBufferPointer(start: base.baseAddress?.advanced(by: position), count: count)
    }

    // MARK: Fields

    /// The next field's tag, or nil at the end of the message.
    @inline(__always)
    public mutating func nextTag() throws(WireError) -> WireTag? {
        guard position < base.count else { return nil }
        let raw = try readVarint()
        let field = raw >> 3
        guard field >= 1, field <= UInt64(WireLimits.fieldNumberMax),
            let type = WireType(rawValue: UInt8(truncatingIfNeeded: raw & 7))
        else { throw .invalidTag }
        return WireTag(field: Int(field), type: type)
    }

    @inline(__always)
    private func expect(_ type: WireType, _ tag: WireTag) throws(WireError) {
        guard tag.type == type else { throw .wrongWireType(field: tag.field) }
    }

    public mutating func uint64(_ tag: WireTag) throws(WireError) -> UInt64 {
        try expect(.varint, tag)
        return try readVarint()
    }

    public mutating func int64(_ tag: WireTag) throws(WireError) -> Int64 {
        Int64(bitPattern: try uint64(tag))
    }

    public mutating func bool(_ tag: WireTag) throws(WireError) -> Bool {
        try uint64(tag) != 0
    }

    /// Reads the number of an enum. It may be unknown; bits beyond 32 are dropped.
    public mutating func enumeration(_ tag: WireTag) throws(WireError) -> Int32 {
        Int32(truncatingIfNeeded: try uint64(tag))
    }

    /// The bytes of the field, without a copy.
    public mutating func bytes(_ tag: WireTag) throws(WireError) -> UnsafeRawBufferPointer {
        try expect(.lengthDelimited, tag)
        return try readLengthDelimited()
    }

    public mutating func string(_ tag: WireTag) throws(WireError) -> String {
        guard let text = String(validating: try bytes(tag), as: UTF8.self) else { throw .invalidUTF8(field: tag.field) }
        return text
    }

    /// Reads the numbers of a repeated enum: a single one, or a packed list.
    public mutating func enumerations(_ tag: WireTag, _ each: (Int32) -> Void) throws(WireError) {
        if tag.type == .varint { return each(try enumeration(tag)) }
        var run = WireReader(try bytes(tag), depth: depth, elementsMax: elementsMax)
        while !run.isAtEnd { each(Int32(truncatingIfNeeded: try run.readVarint())) }
    }

    /// A reader for the message in this field.
    @inline(__always)
    public mutating func message(_ tag: WireTag) throws(WireError) -> WireReader {
        let body = try bytes(tag)
        guard depth < WireLimits.messageDepthMax else { throw .nestedTooDeeply }
        return WireReader(body, depth: depth + 1, elementsMax: elementsMax)
    }

    /// Merges the message in this field into `message`. If a field is set in both, the later one counts, as proto3
    /// requires.
    public mutating func merge<Message: WireDecodable>(
        _ tag: WireTag, into message: inout Message
    ) throws(WireError) {
        var nested = try self.message(tag)
        try message.merge(from: &nested)
    }

    /// Reads the message in this field as the next element of a repeated field that already has `count` elements.
    public mutating func element<Message: WireDecodable>(
        _ tag: WireTag, after count: Int
    ) throws(WireError) -> Message {
        guard count < elementsMax else { throw .tooManyElements(field: tag.field) }
        var message = Message()
        try merge(tag, into: &message)
        return message
    }

    /// Skips a field that this version does not know.
    public mutating func skip(_ tag: WireTag) throws(WireError) {
        try skip(tag, depth: depth)
    }

    private mutating func skip(_ tag: WireTag, depth: Int) throws(WireError) {
        switch tag.type {
        case .varint: _ = try readVarint()
        case .fixed64: try skip(8)
        case .fixed32: try skip(4)
        case .lengthDelimited: _ = try readLengthDelimited()
        case .endGroup: throw .unmatchedEndGroup
        case .startGroup:
            guard depth < WireLimits.messageDepthMax else { throw .nestedTooDeeply }
            while true {
                guard let inner = try nextTag() else { throw .truncated }
                if inner.type == .endGroup {
                    guard inner.field == tag.field else { throw .unmatchedEndGroup }
                    return
                }
                try skip(inner, depth: depth + 1)
            }
        }
    }

    private mutating func skip(_ count: Int) throws(WireError) {
        guard base.count - position >= count else { throw .truncated }
        position += count
    }
}

/// A message that can be decoded from borrowed bytes.
public protocol WireDecodable {
    /// The message with no field set.
    init()
    /// Reads all remaining fields of `reader` into this message.
    mutating func merge(from reader: inout WireReader) throws(WireError)
}

extension WireDecodable {
    /// Decodes a message. Its borrowed parts are valid only as long as `bytes`.
    public init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        self.init()
        var reader = WireReader(bytes)
        try merge(from: &reader)
    }

    /// Decodes a message in which a repeated field may have at most `elementsMax` elements.
    public init(decoding bytes: UnsafeRawBufferPointer, elementsMax: Int) throws(WireError) {
        self.init()
        var reader = WireReader(bytes, elementsMax: elementsMax)
        try merge(from: &reader)
    }
}
