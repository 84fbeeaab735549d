/// Collects applied writes in memory, and passes them to the engine in batches (decision 6).
///
/// There are three layers, newest first: `active` receives writes, `frozen` is being committed by the flusher, and the
/// engine has the rest. Reads see them as one. One thread writes, freezes and retires; any thread may read a
/// ``LayeredView``.
///
/// Between the flusher's commit and ``retire()``, the rows of the frozen layer are in memory and also in the engine's
/// newest state. No view uses that state yet: a view always consists of active, frozen, and the engine as it was before
/// the frozen layer.
package struct LayeredStore: Sendable {
    private let engine: any StorageEngine
    private var moment: EngineMoment
    private var active = TreeSet()
    private var frozen: FrozenLayer? = nil

    package init(engine: any StorageEngine) throws(EngineError) {
        self.engine = engine
        moment = try EngineMoment(engine)
    }

    package mutating func put(_ table: Table, key: [UInt8], value: [UInt8]) {
        active.set(table, key: key, value: value)
    }

    package mutating func put(_ table: Table, key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) {
        unsafe active.set(table, key, value)
    }

    /// Puts a row whose value the caller writes in place, before the store is used again.
    package mutating func reserve(
        _ table: Table, key: UnsafeRawBufferPointer, valueCount: Int
    ) -> UnsafeMutableRawBufferPointer {
        unsafe active.reserve(table, key, valueCount: valueCount)
    }

    /// While somebody holds it, the bytes of the last row that was reserved stay valid, also after a flush.
    package var rowOwner: AnyObject { active.arena }

    package mutating func delete(_ table: Table, key: [UInt8]) {
        active.set(table, key: key, value: nil)
    }

    package mutating func delete(_ table: Table, key: UnsafeRawBufferPointer) {
        unsafe active.set(table, key, nil)
    }

    /// All writes so far, as one consistent view. It costs O(1); later writes copy the few nodes that they change.
    package var view: LayeredView { LayeredView(active: active, frozen: frozen, moment: moment) }

    /// The memory that waiting writes use. It decides when to flush.
    package var activeBytes: Int { active.allocatedBytes }

    /// Whether a layer is being committed.
    package var hasFrozen: Bool { frozen != nil }

    /// Freezes the writes so far for a commit; nil if there are none, or if another layer is still frozen.
    package mutating func freeze() -> FrozenLayer? {
        guard frozen == nil, !active.isEmpty else { return nil }
        let layer = FrozenLayer(active)
        frozen = layer
        active = TreeSet()
        return layer
    }

    /// Removes the frozen layer after its commit, and takes a new snapshot of the engine. If that fails, nothing
    /// changes.
    package mutating func retire() throws(EngineError) {
        guard let frozen else { preconditionFailure("nothing is frozen") }
        precondition(frozen.isCommitted, "a frozen layer was retired before it was committed")
        moment = try EngineMoment(engine, after: moment)
        self.frozen = nil
    }
}

/// An engine snapshot, and which of its tables are known to be empty.
final class EngineMoment: Sendable {
    let snapshot: any EngineSnapshot
    private let emptyTables: [Bool]

    /// A table that had rows is not asked again. An engine may have to pass many deleted rows to find a live one.
    init(_ engine: any StorageEngine, after previous: EngineMoment? = nil) throws(EngineError) {
        let snapshot = try engine.snapshot()
        self.snapshot = snapshot
        emptyTables = Table.allCases.map { previous?.isEmpty($0) != false && snapshot.isEmpty($0) }
    }

    func isEmpty(_ table: Table) -> Bool { emptyTables[Int(table.rawValue)] }
}
