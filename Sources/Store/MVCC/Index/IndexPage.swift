internal import ByteCodec

/// One change of a key, in twelve bytes: the index has one for each row of the history.
struct IndexedChange: Hashable, Sendable {
    private static let deletionBit: UInt32 = 1 << 31
    private let low: UInt32
    private let high: UInt32
    let number: UInt32

    init(_ kind: Change.Kind, _ revision: Int64, _ number: UInt32) {
        low = UInt32(truncatingIfNeeded: revision)
        high = UInt32(truncatingIfNeeded: revision >> 32) | (kind == .delete ? Self.deletionBit : 0)
        self.number = number
    }

    var revision: Int64 { Int64(high & ~Self.deletionBit) << 32 | Int64(low) }
    var isPut: Bool { high & Self.deletionBit == 0 }
    var kind: Change.Kind { isPut ? .put : .delete }
    var id: ChangeID { ChangeID(revision: Revision(revision), number: number) }
}

/// A key's version that is visible at some revision.
struct IndexedVersion: Sendable {
    var change: IndexedChange
    /// Nil if the key has a later version. Only the record has the attributes of older ones.
    var attributes: KeyAttributes?
    /// The bytes of its record, if a reader has found them already.
    nonisolated(unsafe) var record: UnsafeRawBufferPointer?
}

extension [IndexedVersion] {
    /// How many records ahead a reader loads. So it waits for the memory while it works on earlier ones.
    static let prefetchDistance = 4

    /// Starts loading the record at this position, if there is one.
    @inline(__always)
    func prefetchRecord(_ place: Int) {
        guard indices.contains(place), let record = self[place].record else { return }
        unsafe prefetchStart(of: record)
    }

    /// Takes the next version from a list in reverse order.
    mutating func popPrefetching() -> IndexedVersion? {
        prefetchRecord(count - 1 - Self.prefetchDistance)
        return popLast()
    }
}

/// Some neighbouring keys with all their changes: the content of a leaf of the ``KeyIndex``.
struct IndexPage: Sendable {
    private(set) var keys = SortedKeys()
    /// For each key, the attributes of its newest version.
    private(set) var attributes: [KeyAttributes] = []
    /// The changes of the first key, oldest first; then those of the second key, and so on.
    private(set) var changes: [IndexedChange] = []
    /// For each key, where its changes end.
    private(set) var ends: [UInt32] = []

    var count: Int { ends.count }

    // MARK: Reading

    /// Starts loading what a search will need, so that it waits for the memory once, and not for each array.
    @inline(__always)
    func prefetch(with load: Prefetch) {
        keys.prefetch(with: load)
        ends.prefetch(bytes: 128, with: load)
        attributes.prefetch(bytes: 0, with: load)
        changes.prefetch(bytes: 0, with: load)
    }

    /// Starts loading what a put of this key will read and move.
    @inline(__always)
    func prefetch(_ key: UnsafeRawBufferPointer, with load: Prefetch) {
        let (place, isKnown) = unsafe keys.search(key)
        guard isKnown else { return }
        attributes.prefetch(place..<place + 1, with: load)
        changes.prefetch((Int(ends[place]) - 1..<changes.count).prefix(48), with: load)
    }

    /// The positions in ``changes`` of a key's changes up to a revision.
    func history(_ place: Int, upTo revision: Int64 = .max) -> Range<Int> {
        let start = place == 0 ? 0 : Int(ends[place - 1])
        var (low, high) = (start, Int(ends[place]))
        if changes[high - 1].revision <= revision { return start..<high }
        while low < high {
            let middle = (low + high) / 2
            if changes[middle].revision <= revision { low = middle + 1 } else { high = middle }
        }
        return start..<low
    }

    /// The same without what a compaction removes.
    ///
    /// A compaction at C keeps all changes from C on, so that a watch can start at C. Of the earlier ones, it keeps
    /// only the version that is visible at C.
    func history(_ place: Int, upTo revision: Int64 = .max, compactedAt compaction: Int64) -> Range<Int> {
        let earlier = history(place, upTo: compaction - 1)
        var start = earlier.upperBound
        let isReplaced = start < Int(ends[place]) && changes[start].revision == compaction
        if !earlier.isEmpty, changes[start - 1].isPut, !isReplaced { start -= 1 }
        return start..<max(start, history(place, upTo: revision).upperBound)
    }

    /// Nil if the key does not exist at that revision.
    func version(_ place: Int, at revision: Int64) -> IndexedVersion? {
        guard let last = history(place, upTo: revision).last, changes[last].isPut else { return nil }
        return IndexedVersion(change: changes[last], attributes: last + 1 == Int(ends[place]) ? attributes[place] : nil)
    }

    /// The change of that version alone.
    func visibleChange(_ place: Int, at revision: Int64) -> IndexedChange? {
        guard let last = history(place, upTo: revision).last, changes[last].isPut else { return nil }
        return changes[last]
    }

    func liveCount(_ places: Range<Int>, at revision: Int64) -> Int {
        places.count { visibleChange($0, at: revision) != nil }
    }

    /// The oldest revision, and the newest one that has created or deleted a key.
    var revisions: (oldest: Int64, countChanged: Int64) {
        var (oldest, countChanged) = (count == 0 ? 0 : Int64.max, Int64(0))
        for place in 0..<count {
            let history = history(place)
            oldest = min(oldest, changes[history.lowerBound].revision)
            var last = history.upperBound - 1
            while last > history.lowerBound, changes[last - 1].isPut == changes[last].isPut { last -= 1 }
            countChanged = max(countChanged, changes[last].revision)
        }
        return (oldest, countChanged)
    }

    // MARK: Changing

    /// Adds a key's newest change. If the page has it already, only the attributes change.
    /// - Returns: by how much the number of live keys has changed.
    mutating func add(_ key: UnsafeRawBufferPointer, _ change: IndexedChange, _ new: KeyAttributes) -> Int {
        let (place, isKnown) = unsafe keys.search(key)
        var wasLive = false
        if isKnown {
            let newest = changes[Int(ends[place]) - 1]
            if newest == change {
                attributes[place] = new
                return 0
            }
            precondition(newest.id < change.id, "a key's changes are added out of order")
            wasLive = newest.isPut
        } else {
            unsafe keys.insert(key, at: place)
            attributes.insertTightly(new, at: place)
            ends.insertTightly(place == 0 ? 0 : ends[place - 1], at: place)
        }
        add(at: place, change, new)
        return (change.isPut ? 1 : 0) - (wasLive ? 1 : 0)
    }

    /// Adds the newest change of the key at this position.
    mutating func add(at place: Int, _ change: IndexedChange, _ new: KeyAttributes) {
        attributes[place] = new
        changes.insertTightly(change, at: Int(ends[place]))
        ends.add(1, from: place)
    }

    /// Some of the keys, at least one, without spare memory.
    func part(_ places: Range<Int>) -> IndexPage {
        let start = history(places.lowerBound).lowerBound
        var part = IndexPage()
        part.keys = keys.part(places)
        part.attributes = attributes[places].map { $0 }
        part.changes = changes[start..<Int(ends[places.upperBound - 1])].map { $0 }
        part.ends = ends[places].map { $0 - UInt32(start) }
        return part
    }
}
