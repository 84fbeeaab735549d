/// The tables of the replicated state. The raw values are on disk, so never reuse them.
package enum Table: UInt8, Sendable, CaseIterable {
    /// `revision -> record`: the value of every version, in the order in which they were written.
    case versions = 0
    /// `revision -> key, kind`: the same changes without their values.
    case revisions = 1
    /// Single values under names: applied index, configuration, progress of compaction, members, alarms.
    case meta = 2
    case leases = 3
    case auth = 4
}

/// The errors of an engine.
package enum EngineError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The engine's structure or the checksum of a record is wrong.
    case corrupt(String)
    /// The disk is full. Nothing of the batch was written.
    case full(String)
    /// The disk has reported another error. A commit may be repeated.
    case io(String)
    /// The data may be whole, but this engine cannot go on with it: it has a later format, or must be opened again.
    case unusable(String)

    package var description: String {
        switch self {
        case .corrupt(let reason): "damaged: \(reason)"
        case .full(let reason), .io(let reason), .unusable(let reason): reason
        }
    }
}

/// One change to a table.
package enum Mutation: Equatable, Sendable {
    case put(Table, key: [UInt8], value: [UInt8])
    case delete(Table, key: [UInt8])
}

/// A store for ordered bytes. Only one thread at a time may commit; any thread may take and read snapshots.
package protocol StorageEngine: AnyObject, Sendable {
    /// A consistent view of the last commit. Later commits do not change it.
    func snapshot() throws(EngineError) -> any EngineSnapshot
    /// Applies all mutations or none, in order. They are durable when this returns.
    func commit(_ batch: [Mutation]) throws(EngineError)
    /// The same for a whole overlay: its rows are put, and its tombstones delete rows. The default implementation
    /// converts them to mutations.
    func commit(_ overlay: TreeSet) throws(EngineError)
    /// The size of the engine on disk or in memory, and the part of it that has live data.
    func size() -> (total: Int, inUse: Int)
    /// Whether the rows may be several times larger than ``size()`` says. The default is false.
    var compresses: Bool { get }
    /// Closes the engine. Snapshots that are still in use remain readable.
    func close()
    /// Closes an engine whose files are no longer needed.
    /// - Parameter remove: deletes the files. It is called as soon as no reader of a snapshot needs them; by default,
    ///   that is at once.
    func close(thenRemove remove: @escaping @Sendable () -> Void)
}

/// A view of one moment. Several threads may use it at the same time.
package protocol EngineSnapshot: AnyObject, Sendable {
    /// Calls `body` with the value, or nil if there is none. The bytes are valid only during the call.
    func withValue<R>(
        _ table: Table, _ key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) throws -> R
    ) rethrows -> R
    func makeCursor(_ table: Table) -> any EngineCursor
    /// Whether the table has no rows. The default implementation asks a cursor.
    func isEmpty(_ table: Table) -> Bool
    /// Looks up many keys at once, if the engine can do that faster than one by one. The default does nothing.
    /// - Parameter keys: one after the other, each of `keyBytes` bytes.
    /// - Returns: no values, or one for each key, valid as long as the snapshot. Nil says nothing: ask a cursor.
    func values(_ table: Table, ofMany keys: UnsafeRawBufferPointer, keyBytes: Int) -> [UnsafeRawBufferPointer?]
}

/// A position in a table's order. Only one thread may use it. It keeps its snapshot alive.
///
/// Before the first move, and after a move that returned false, the cursor has no position. Then `next` and `previous`
/// return false.
package protocol EngineCursor: AnyObject {
    /// Moves to the first key that is not less; false if there is none.
    func seek(_ key: UnsafeRawBufferPointer) -> Bool
    /// Moves to the last key that is less; false if there is none.
    func seekBefore(_ key: UnsafeRawBufferPointer) -> Bool
    func first() -> Bool
    func last() -> Bool
    func next() -> Bool
    func previous() -> Bool
    /// The current key. Like the value, it is valid until the cursor moves. Reading it without a position is a
    /// programming error.
    var key: UnsafeRawBufferPointer { get }
    var value: UnsafeRawBufferPointer { get }
}

extension StorageEngine {
    package var compresses: Bool { false }

    package func close(thenRemove remove: @escaping @Sendable () -> Void) {
        close()
        remove()
    }

    package func commit(_ overlay: TreeSet) throws(EngineError) {
        var batch: [Mutation] = []
        batch.reserveCapacity(overlay.count)
        unsafe overlay.forEachRow { table, key, value in
            let key = unsafe [UInt8](key)
            if let value = unsafe value {
                batch.append(.put(table, key: key, value: unsafe [UInt8](value)))
            } else {
                batch.append(.delete(table, key: key))
            }
        }
        try commit(batch)
    }
}

extension EngineSnapshot {
    /// It looks at the end, because gigabytes of deleted rows may lie before the first one.
    package func isEmpty(_ table: Table) -> Bool { !makeCursor(table).last() }

    package func values(
        _ table: Table, ofMany keys: UnsafeRawBufferPointer, keyBytes: Int
    ) -> [UnsafeRawBufferPointer?] { unsafe [] }
}
