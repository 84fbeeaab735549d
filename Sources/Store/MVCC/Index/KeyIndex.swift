internal import ByteCodec
internal import Synchronization

/// The sizes of the index's parts. They have no effect on answers.
package struct IndexLimits: Sendable {
    var pageKeys = 64
    /// A page with a single key may exceed this and `pageKeyBytes`.
    var pageChanges = 384
    var pageKeyBytes = 8 << 10
    var children = 32
    /// A piece of a checkpoint fits one page of the default engine.
    var pieceBytes = 4_000
    /// A checkpoint is written after at least this many changes.
    var checkpointChanges = 100_000
    /// A compaction remembers where it has work in spans of this many revisions.
    var spanRevisions: Int64 = 1_024

    package static let standard = IndexLimits()
    /// For tests and simulations: a few keys make a deep tree, and a few changes a checkpoint.
    package static let tiny = IndexLimits(
        pageKeys: 3, pageChanges: 8, children: 3, pieceBytes: 40, checkpointChanges: 20, spanRevisions: 4)

    func isExceeded(by page: IndexPage) -> Bool {
        page.count > pageKeys || page.changes.count > pageChanges || page.keys.byteCount > pageKeyBytes
    }
}

/// All keys in order, each with the ids of its changes: a B+tree in memory (decision 0038).
///
/// One thread changes the index, and any thread may read a copy of it, which costs a reference. A new change is added
/// in place, under its leaf's lock. So a copy sees some later changes too, and **must be read at a revision that was
/// complete when it was made**. Everything else (splits, compactions) makes new nodes, and copies keep the old ones.
struct KeyIndex: Sendable {
    private typealias Branch = IndexNode.Branch

    let limits: IndexLimits
    private var root = IndexNode(IndexPage())

    init(limits: IndexLimits) { self.limits = limits }

    // MARK: Reading

    @inline(__always)
    private func leaf(for key: UnsafeRawBufferPointer) -> IndexNode {
        var node = root
        while !node.isLeaf {
            node = unsafe node.child(for: key, prefetchingWith: prefetchMemory).takeUnretainedValue()
            node.prefetch(with: prefetchMemory)
        }
        return node
    }

    /// Calls `body` with a key's page and its position there, under the page's lock; nil if the key is unknown.
    @inline(__always)
    func withPage<R: Sendable>(of key: UnsafeRawBufferPointer, _ body: (IndexPage, Int) -> R?) -> R? {
        unsafe leaf(for: key).content.withLock { content in
            let (place, isKnown) = unsafe content.page.keys.search(key)
            return isKnown ? body(content.page, place) : nil
        }
    }

    /// Nil if the key does not exist at that revision.
    func version(of key: UnsafeRawBufferPointer, at revision: Int64) -> IndexedVersion? {
        unsafe withPage(of: key) { $0.version($1, at: revision) }
    }

    /// Whether the index has this change, and a compaction keeps it.
    func keeps(_ change: IndexedChange, of key: UnsafeRawBufferPointer, compactedAt compaction: Int64) -> Bool {
        unsafe withPage(of: key) { page, place in
            let history = page.history(place, upTo: change.revision, compactedAt: compaction)
            return page.changes[history].last { $0.id <= change.id } == change
        } ?? false
    }

    /// Calls `body` with each key of a range, whether it still exists or not, its page, and its position there.
    /// - Returns: false as soon as `body` does.
    @discardableResult @inline(__always)
    func forEachKey(
        in range: KeyRange, _ body: (UnsafeRawBufferPointer, IndexPage, Int) throws(StateError) -> Bool
    ) throws(StateError) -> Bool {
        var scratch = ByteScratch()
        return try forEachPage(in: range) { page, places throws(StateError) in
            for place in places {
                guard try unsafe body(page.keys.key(place, in: &scratch), page, place) else { return false }
            }
            return true
        }
    }

    /// The same for all keys of the range that share a page.
    func forEachPage(
        in range: KeyRange, _ body: (IndexPage, Range<Int>) throws(StateError) -> Bool
    ) throws(StateError) -> Bool {
        try root.forEachPage(from: range.key, to: range.bound, body)
    }

    func count(_ range: KeyRange, at revision: Int64) -> Int {
        root.count(from: range.key, to: range.bound, at: revision)
    }

    // MARK: Adding

    /// A key that exists, and where it is. That is valid until the index changes.
    struct LiveKey {
        let version: IndexedVersion
        fileprivate let leaf: IndexNode
        fileprivate let place: Int
    }

    func liveKey(_ key: UnsafeRawBufferPointer) -> LiveKey? { unsafe Self.liveKey(key, in: leaf(for: key)) }

    private static func liveKey(_ key: UnsafeRawBufferPointer, in leaf: IndexNode) -> LiveKey? {
        leaf.content.withLock { content in
            let (place, isKnown) = unsafe content.page.keys.search(key)
            guard isKnown, let version = content.page.version(place, at: .max) else { return nil }
            return LiveKey(version: version, leaf: leaf, place: place)
        }
    }

    /// Searches for the keys that will be needed next.
    ///
    /// In a large index, a search waits for the memory five times in a row. Here many keys go down the tree side by
    /// side, so their waits overlap.
    @safe struct Lookahead: Sendable {
        private var keyBytes: [UInt8] = []
        private var keyPlaces: [Range<Int>] = []
        /// The last one is for the next key. `root` keeps them alive, and they are the index's leaves as long as it has
        /// this root.
        private var leaves: [Unmanaged<IndexNode>] = unsafe []
        private var root: IndexNode?

        mutating func add(_ key: UnsafeRawBufferPointer) {
            keyPlaces.append(keyBytes.count..<keyBytes.count + key.count)
            unsafe keyBytes.append(contentsOf: key)
        }

        mutating func search(in index: KeyIndex) {
            unsafe descend(in: index) { _, page, key, memory in
                unsafe page.prefetch(key) { memory.add($0, bytes: $1) }
            }
        }

        /// For each key, the version that it has at its own revision.
        mutating func versions(at revisions: [Int64], in index: KeyIndex) -> [IndexedVersion?] {
            var versions = [IndexedVersion?](repeating: nil, count: revisions.count)
            unsafe descend(in: index) { lane, page, key, _ in
                let (place, isKnown) = unsafe page.keys.search(key)
                if isKnown { versions[lane] = page.version(place, at: revisions[lane]) }
            }
            return versions
        }

        /// Calls `body` with each key's page, under its lock, and forgets the keys.
        @inline(__always)
        private mutating func descend(
            in index: KeyIndex,
            _ body: (_ lane: Int, IndexPage, _ key: UnsafeRawBufferPointer, inout PrefetchList) -> Void
        ) {
            root = keyPlaces.isEmpty ? nil : index.root
            var nodes = unsafe [Unmanaged<IndexNode>](repeating: .passUnretained(index.root), count: keyPlaces.count)
            var memory = PrefetchList(capacity: 5 * keyPlaces.count)
            unsafe keyBytes.withUnsafeBytes { [keyPlaces] bytes in
                func key(_ lane: Int) -> UnsafeRawBufferPointer {
                    unsafe UnsafeRawBufferPointer(rebasing: bytes[keyPlaces[lane]])
                }
                while unsafe nodes.contains(where: { unsafe !$0._withUnsafeGuaranteedRef { $0.isLeaf } }) {
                    for lane in keyPlaces.indices {
                        let node = unsafe nodes[lane]
                        unsafe nodes[lane] = unsafe node._withUnsafeGuaranteedRef {
                            unsafe $0.isLeaf ? node : $0.child(for: key(lane)) { memory.add($0, bytes: $1) }
                        }
                    }
                    memory.prefetch()
                    for lane in keyPlaces.indices {
                        unsafe nodes[lane]._withUnsafeGuaranteedRef { $0.prefetch { memory.add($0, bytes: $1) } }
                    }
                    memory.prefetch()
                }
                for lane in keyPlaces.indices {
                    unsafe nodes[lane]._withUnsafeGuaranteedRef { leaf in
                        leaf.content.withLock { unsafe body(lane, $0.page, key(lane), &memory) }
                    }
                }
                memory.prefetch()
            }
            unsafe leaves = unsafe nodes.reversed()
            keyBytes.removeAll(keepingCapacity: keyBytes.count < 64 << 10)
            keyPlaces.removeAll(keepingCapacity: true)
        }

        /// The same as the index would answer. A key that is not the expected one costs a search of its own.
        mutating func liveKey(_ key: UnsafeRawBufferPointer, in index: KeyIndex) -> LiveKey? {
            defer { if unsafe leaves.isEmpty { root = nil } }
            if let leaf = unsafe leaves.popLast(), root === index.root,
                let live = unsafe KeyIndex.liveKey(key, in: leaf.takeUnretainedValue())
            {
                return live
            }
            return unsafe index.liveKey(key)
        }
    }

    /// What has become of a node to which a change was added.
    private enum Growth {
        /// It has this many more live keys.
        case inPlace(Int)
        case replaced(IndexNode, next: Branch?)
    }

    /// Adds a change. No earlier change may follow it.
    /// - Parameter live: saves a put the search, unless its page must be split.
    mutating func add(
        _ key: UnsafeRawBufferPointer, _ change: IndexedChange, _ attributes: KeyAttributes, over live: LiveKey? = nil
    ) {
        if let live, change.isPut {
            let isAdded = live.leaf.content.withLock { [most = limits.pageChanges] content in
                guard content.page.changes.count < most else { return false }
                content.page.add(at: live.place, change, attributes)
                return true
            }
            if isAdded { return }
        }
        guard case .replaced(let node, let next) = unsafe add(key, change, attributes, below: root) else { return }
        root = next.map { IndexNode([Branch(start: [], node: node), $0]) } ?? node
    }

    private func add(
        _ key: UnsafeRawBufferPointer, _ change: IndexedChange, _ attributes: KeyAttributes, below node: IndexNode
    ) -> Growth {
        if node.isLeaf {
            let (difference, isFull) = node.content.withLock { content in
                let difference = unsafe content.page.add(key, change, attributes)
                content.note(difference, at: change.revision)
                return (difference, content.page.count > 1 && limits.isExceeded(by: content.page))
            }
            return isFull ? split(node.page) : .inPlace(difference)
        }
        let place = unsafe node.place(of: key)
        switch unsafe add(key, change, attributes, below: node.children[place]) {
        case .inPlace(let difference):
            if difference != 0 { node.content.withLock { $0.note(difference, at: change.revision) } }
            return .inPlace(difference)
        case .replaced(let child, let next): return replace(childAt: place, of: node, by: child, next)
        }
    }

    private func split(_ page: IndexPage) -> Growth {
        let half = page.count / 2
        let left = page.part(0..<half)
        // Keep new keys away from a key with very many changes, which each split would copy.
        let start = limits.isExceeded(by: left) ? page.keys[half - 1] + [0] : page.keys[half]
        return .replaced(IndexNode(left), next: Branch(start: start, node: IndexNode(page.part(half..<page.count))))
    }

    private func replace(childAt place: Int, of node: IndexNode, by child: IndexNode, _ next: Branch?) -> Growth {
        var (children, separators) = (node.children, node.separators)
        children[place] = child
        if let next {
            children.insert(next.node, at: place + 1)
            unsafe next.start.withUnsafeBytes { unsafe separators.insert($0, at: place) }
        }
        guard children.count > limits.children else { return .replaced(IndexNode(children, separators), next: nil) }
        let half = children.count / 2
        let right = IndexNode(Array(children[half...]), separators.part(half..<separators.count))
        return .replaced(
            IndexNode(Array(children[..<half]), separators.part(0..<half - 1)),
            next: Branch(start: separators[half - 1], node: right))
    }

    // MARK: Compacting

    /// Removes what a compaction does not keep from the leaf of `key` and its siblings.
    /// - Parameter removed: is called with each change that goes.
    /// - Returns: the key to continue with; nil at the end.
    mutating func prune(from key: [UInt8], compactedAt compaction: Int64, removed: (IndexedChange) -> Void) -> [UInt8]?
    {
        var next: [UInt8]?
        /// Nil if nothing is left.
        func pruned(_ node: IndexNode) -> IndexNode? {
            guard let first = node.children.first, !first.isLeaf else {
                let pages = (node.isLeaf ? [node] : node.children).map(\.page)
                guard let leaves = leaves(keptOf: pages, compaction, removed) else { return node }
                return leaves.isEmpty ? nil : IndexNode(leaves)
            }
            let place = node.place(of: key)
            if place < node.separators.count { next = node.separators[place] }
            var children = node.children
            if let child = pruned(children[place]) {
                if child === children[place] { return node }
                children[place] = child
                return IndexNode(children, node.separators)
            }
            let others = children.indices.filter { $0 != place }
            guard !others.isEmpty else { return nil }
            return IndexNode(
                others.map { children[$0] }, SortedKeys(others.dropFirst().map { node.separators[$0 - 1] }))
        }
        root = pruned(root) ?? IndexNode(IndexPage())
        while root.children.count == 1 { root = root.children[0] }
        return next
    }

    /// Packs what is kept into new leaves; nil if everything is kept.
    private func leaves(keptOf pages: [IndexPage], _ compaction: Int64, _ removed: (IndexedChange) -> Void) -> [Branch]?
    {
        let isAllKept = pages.allSatisfy { page in
            (0..<page.count).allSatisfy { page.history($0, compactedAt: compaction) == page.history($0) }
        }
        if isAllKept { return nil }
        var builder = Builder(limits: limits)
        var scratch = ByteScratch()
        for page in pages {
            for place in 0..<page.count {
                let kept = page.history(place, compactedAt: compaction)
                for gone in page.history(place).lowerBound..<kept.lowerBound { removed(page.changes[gone]) }
                if kept.isEmpty { continue }
                unsafe builder.append(page.keys.key(place, in: &scratch), page.changes[kept], page.attributes[place])
            }
        }
        builder.closePage()
        return builder.leaves
    }

    // MARK: Building

    /// Makes an index of keys that come in order.
    struct Builder {
        private let limits: IndexLimits
        fileprivate var leaves: [IndexNode.Branch] = []
        // The parts of the next page. Each page gets copies without spare memory.
        private var keys = SortedKeys.Builder()
        private var attributes: [KeyAttributes] = []
        private var changes: [IndexedChange] = []
        private var ends: [UInt32] = []

        init(limits: IndexLimits) { self.limits = limits }

        mutating func append(
            _ key: UnsafeRawBufferPointer, _ history: ArraySlice<IndexedChange>, _ newest: KeyAttributes
        ) {
            // Leave room for changes, or the next put to each page would split it.
            if ends.count == limits.pageKeys || changes.count + history.count > limits.pageChanges * 3 / 4
                || keys.byteCount + key.count > limits.pageKeyBytes
            {
                closePage()
            }
            unsafe keys.append(key)
            attributes.append(newest)
            changes.append(contentsOf: history)
            ends.append(UInt32(changes.count))
        }

        fileprivate mutating func closePage() {
            guard !ends.isEmpty else { return }
            let page = IndexPage(
                keys: keys.take(), attributes: attributes.map { $0 }, changes: changes.map { $0 }, ends: ends.map { $0 }
            )
            leaves.append(Branch(start: page.keys[0], node: IndexNode(page)))
            attributes.removeAll(keepingCapacity: true)
            changes.removeAll(keepingCapacity: true)
            ends.removeAll(keepingCapacity: true)
        }

        mutating func finish() -> KeyIndex {
            closePage()
            var level = leaves
            while level.count > 1 {
                level = stride(from: 0, to: level.count, by: limits.children).map {
                    Branch(start: level[$0].start, node: IndexNode(level[$0...].prefix(limits.children)))
                }
            }
            var index = KeyIndex(limits: limits)
            if let top = level.first { index.root = top.node }
            return index
        }
    }
}

extension KeyRange {
    /// The first key after the range, never before its beginning; nil if there is none.
    fileprivate var bound: [UInt8]? {
        switch end {
        case .single: key + [0]
        case .upTo(let end): precedes(end, key) ? key : end
        case .fromKey: nil
        }
    }

    static func from(_ key: [UInt8]) -> KeyRange { KeyRange(key: key, end: .fromKey) }
}
