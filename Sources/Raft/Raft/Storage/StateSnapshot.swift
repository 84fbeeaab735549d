/// The whole state of a state machine at one moment, and how to write it.
public struct StateSnapshot: Sendable {
    package let write: @Sendable (SnapshotWriter) throws -> Void

    /// - Parameter write: writes the state, in any number of pieces. It is called on a separate thread, and may be
    ///   called several times or not at all. An error that it throws stops the member, or ends the transfer to another
    ///   member.
    public init(writing write: @escaping @Sendable (SnapshotWriter) throws -> Void) { self.write = write }

    /// Creates a snapshot from a state that is small enough to be in memory as a whole.
    public init(_ bytes: [UInt8]) { write = { writer in try writer.write(bytes) } }
}

/// Writes a ``StateSnapshot``. It collects the bytes, and stores or sends them in blocks with checksums.
public final class SnapshotWriter {
    private let file: SnapshotFileWriter
    init(_ file: SnapshotFileWriter) { self.file = file }

    /// Writes bytes without their length. ``SnapshotReader/read(upTo:)`` returns them, but may divide them differently.
    public func write(_ bytes: [UInt8]) throws { try file.write(bytes) }

    /// Writes bytes with their length, for ``SnapshotReader/readRecord(limit:)``.
    public func writeRecord(_ bytes: [UInt8]) throws {
        var length = UInt64(bytes.count)
        var prefix: [UInt8] = []
        while length >= 0x80 {
            prefix.append(UInt8(truncatingIfNeeded: length) | 0x80)
            length >>= 7
        }
        prefix.append(UInt8(length))
        try file.write(prefix)
        try file.write(bytes)
    }
}

/// Reads a snapshot from its beginning. It verifies the checksums before it returns any bytes.
public final class SnapshotReader {
    private let file: SnapshotFileReader
    private var block: ArraySlice<UInt8> = []
    init(_ file: SnapshotFileReader) { self.file = file }

    /// Reads at most `count` bytes. The result is empty only at the end.
    public func read(upTo count: Int) throws -> [UInt8] {
        guard count > 0, try fill() else { return [] }
        let bytes = Array(block.prefix(count))
        block = block.dropFirst(bytes.count)
        return bytes
    }

    /// Reads everything that is left.
    public func readAll() throws -> [UInt8] {
        var bytes: [UInt8] = []
        while try fill() {
            bytes.append(contentsOf: block)
            block = []
        }
        return bytes
    }

    /// Reads a record of ``SnapshotWriter/writeRecord(_:)``; nil at the end.
    /// - Parameter limit: the greatest length in bytes. A longer record is an error.
    public func readRecord(limit: Int = 256 << 20) throws -> [UInt8]? {
        guard try fill() else { return nil }
        var length: UInt64 = 0
        var shift: UInt64 = 0
        while true {
            guard shift < 64, try fill(), let byte = block.popFirst() else {
                throw SnapshotDamage(reason: "a record without its length")
            }
            length |= UInt64(byte & 0x7f) << shift
            if byte < 0x80 { break }
            shift += 7
        }
        guard length <= UInt64(max(0, limit)) else { throw SnapshotDamage(reason: "a record of \(length) bytes") }
        var record: [UInt8] = []
        // If the bytes were not written as a record, the length may be any number, so do not reserve too much.
        record.reserveCapacity(min(Int(length), SnapshotFormat.blockBytesMax))
        while record.count < Int(length) {
            guard try fill() else { throw SnapshotDamage(reason: "a record that is cut short") }
            let piece = block.prefix(Int(length) - record.count)
            record.append(contentsOf: piece)
            block = block.dropFirst(piece.count)
        }
        return record
    }

    private func fill() throws -> Bool {
        while block.isEmpty {
            guard let next = try file.nextBlock() else { return false }
            block = next[...]
        }
        return true
    }
}

/// The bytes are not a snapshot, or differ from what was written.
struct SnapshotDamage: Error, Hashable, Sendable, CustomStringConvertible {
    var reason: String
    var description: String { reason }
}
