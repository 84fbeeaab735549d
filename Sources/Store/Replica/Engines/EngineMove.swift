import ByteCodec
import StorageEngine

/// A state could not be converted to another engine. The old engine is unchanged.
package struct EngineMoveFailure: Error, CustomStringConvertible {
    package let from: String
    package let to: String
    package let reason: String

    package var description: String { "it could not be moved from the engine \(from) to \(to): \(reason)" }
}

/// Copies all rows from one engine to another.
package enum EngineMove {
    package struct Rows: Hashable, Sendable {
        package var count: UInt64 = 0
        /// The size of all keys and values.
        package var bytes: UInt64 = 0
        private var checksum: UInt32 = 0

        /// The checksum includes the table and the lengths, to detect an engine that confuses them. (The checksum of a
        /// snapshot, whose format is fixed, covers only keys and values.)
        mutating func add(_ table: Table, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
            count += 1
            bytes += UInt64(key.count + value.count)
            var sum = CRC32C(resuming: checksum)
            sum.update(UInt64(table.rawValue))
            sum.update(UInt64(key.count))
            sum.update(key)
            sum.update(value)
            checksum = sum.value
        }
    }

    package enum Event: Sendable {
        case began(from: String, to: String)
        /// The rows that were copied so far.
        case copied(Rows)
        case ended(Rows)
        /// A state of an older format is being converted.
        case migrationBegan
        case migrationEnded(Rows)
    }

    /// Progress is reported after this many bytes.
    static let bytesPerEvent: UInt64 = 256 << 20

    /// Copies everything to an empty engine, and reads it back. When it returns, the copy is as durable as the engine's
    /// commits.
    static func copy(
        from old: any StorageEngine, to new: any StorageEngine, _ observe: (Event) -> Void
    ) throws -> Rows {
        var filling = EngineFilling(new)
        var copied = Rows()
        var told: UInt64 = 0
        var rows = RowWalk(try old.snapshot())
        while rows.next() {
            let (key, value) = (rows.key, rows.value)
            copied.add(rows.table, key, value)
            try filling.put(rows.table, key, value)
            if copied.bytes - told >= Self.bytesPerEvent {
                told = copied.bytes
                observe(.copied(copied))
            }
        }
        try filling.finish()
        var found = Rows()
        rows = RowWalk(try new.snapshot())
        while rows.next() { found.add(rows.table, rows.key, rows.value) }
        guard found == copied else {
            throw EngineError.corrupt(
                "\(copied.count) rows were written, and \(found.count) or other ones are read back")
        }
        return copied
    }
}

/// Fills an empty engine with rows, in batches. Each batch is durable before the next one begins.
struct EngineFilling {
    /// The approximate size of a batch.
    private static let batchBytes = 16 << 20

    private let engine: any StorageEngine
    private var batch: [Mutation] = []
    private var batchBytes = 0

    init(_ engine: any StorageEngine) { self.engine = engine }

    mutating func put(
        _ table: Table, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer
    ) throws(EngineError) {
        try put(table, key: Array(key), value: Array(value))
    }

    mutating func put(_ table: Table, key: [UInt8], value: [UInt8]) throws(EngineError) {
        batchBytes += key.count + value.count
        batch.append(.put(table, key: key, value: value))
        if batchBytes >= Self.batchBytes { try finish() }
    }

    /// Commits the remaining rows.
    mutating func finish() throws(EngineError) {
        try engine.commit(batch)
        batch.removeAll(keepingCapacity: true)
        batchBytes = 0
    }
}
