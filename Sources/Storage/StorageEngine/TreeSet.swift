import Synchronization

/// An ordered tree for each ``Table``, as one value. A copy costs only a reference, and does not change when the
/// original does: a change copies the nodes that both share.
///
/// Any thread may read copies while one thread changes the original. In an overlay, rows may be tombstones, which have
/// no value; the trees treat them like other rows.
package struct TreeSet: @unchecked Sendable {
    private var owner = TreeOwner()
    private var trees = InlineArray<5, OrderedTree>(repeating: OrderedTree())

    package init() {
        precondition(Table.allCases.count == trees.count, "a tree for each table")
    }

    package func isEmpty(_ table: Table) -> Bool { trees[Int(table.rawValue)].count == 0 }

    package var isEmpty: Bool { count == 0 }

    /// The number of rows, including tombstones.
    package func count(_ table: Table) -> Int { trees[Int(table.rawValue)].count }

    package var count: Int {
        var sum = 0
        for index in trees.indices { sum += trees[index].count }
        return sum
    }

    /// The size of all keys and values.
    package var byteCount: Int {
        var sum = 0
        for index in trees.indices { sum += trees[index].byteCount }
        return sum
    }

    /// The memory that this value and its earlier versions use. Only the thread that changes the value may call this.
    package var allocatedBytes: Int { arena.allocatedBytes }

    var arena: TreeArena { owner.arena }

    // MARK: Reading

    /// Calls `body` with the value; nil for a tombstone, or if there is no row. The bytes are valid only during the
    /// call.
    package func withValue<R>(
        _ table: Table, _ key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) throws -> R
    ) rethrows -> R {
        defer { withExtendedLifetime(owner) {} }
        return try unsafe body(find(table, key)?.value)
    }

    /// The row is valid as long as this value or a later version of it exists.
    func find(_ table: Table, _ key: UnsafeRawBufferPointer) -> TreeRow? {
        unsafe trees[Int(table.rawValue)].find(key)
    }

    package func makeCursor(_ table: Table) -> TreeCursor {
        TreeCursor(trees[Int(table.rawValue)], owner: owner)
    }

    /// Calls `body` with all rows, table by table, in the order of their keys. A row without a value is a tombstone.
    package func forEachRow(
        _ body: (_ table: Table, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer?) -> Void
    ) {
        for table in Table.allCases where !isEmpty(table) {
            var cursor = makeCursor(table)
            var more = cursor.first()
            while more {
                unsafe body(table, cursor.key, cursor.value)
                more = cursor.next()
            }
        }
    }

    // MARK: Changing

    /// Inserts or replaces a row. Without a value, it becomes a tombstone.
    package mutating func set(_ table: Table, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer?) {
        let place = unsafe reserve(table, key, valueCount: value?.count)
        if let value = unsafe value { unsafe place.copyMemory(from: value) }
    }

    /// The same for a value that the caller writes in place, before this tree is used again.
    mutating func reserve(
        _ table: Table, _ key: UnsafeRawBufferPointer, valueCount: Int?
    ) -> UnsafeMutableRawBufferPointer {
        own()
        let (arena, epoch) = (owner.arena, owner.epoch)
        let row = unsafe TreeRow(key: key, valueCount: valueCount, in: arena)
        trees[Int(table.rawValue)].insert(row, epoch: epoch, in: arena)
        return unsafe UnsafeMutableRawBufferPointer(mutating: row.value ?? UnsafeRawBufferPointer(start: nil, count: 0))
    }

    package mutating func set(_ table: Table, key: [UInt8], value: [UInt8]?) {
        unsafe key.withUnsafeBytes { key in
            if let value {
                unsafe value.withUnsafeBytes { unsafe set(table, key, $0) }
            } else {
                unsafe set(table, key, nil)
            }
        }
    }

    /// Removes a row; false if there is none.
    @discardableResult
    package mutating func remove(_ table: Table, _ key: UnsafeRawBufferPointer) -> Bool {
        guard unsafe find(table, key) != nil else { return false }
        own()
        return unsafe trees[Int(table.rawValue)].remove(key, epoch: owner.epoch, in: owner.arena)
    }

    /// Copies the rows to new memory, without the remains of earlier changes.
    package func rebuilt() -> TreeSet {
        var new = TreeSet()
        unsafe forEachRow { table, key, value in unsafe new.set(table, key, value) }
        return new
    }

    /// Makes sure that no copy of this value sees the next change.
    private mutating func own() {
        if isKnownUniquelyReferenced(&owner) {
            // Other threads may have read copies that they have released since. Like Swift's own collections, this
            // needs a fence.
            atomicMemoryFence(ordering: .acquiring)
            if owner.arena.ownerEpoch.load(ordering: .relaxed) == owner.epoch { return }
        } else if let next = owner.successor() {
            owner = next
            return
        }
        // A copy of this value was changed first, and continues in the shared arena.
        self = rebuilt()
    }
}
