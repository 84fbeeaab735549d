internal import ByteCodec
internal import Synchronization

/// A node of the ``KeyIndex``. Its children never change; its page only grows.
final class IndexNode: Sendable {
    struct Content {
        /// Empty unless the node is a leaf.
        var page = IndexPage()
        /// The number of keys below this node that exist at `countChanged`, and at all later revisions.
        var liveCount: Int
        var countChanged: Int64
        /// The last count at an earlier revision. All pages of a client's list ask for the same one.
        var remembered: (revision: Int64, count: Int) = (0, 0)

        mutating func note(_ difference: Int, at revision: Int64) {
            guard difference != 0 else { return }
            liveCount += difference
            countChanged = revision
        }
    }

    /// A node, and the least key that may be below it. That key has no meaning for the first child of a parent.
    struct Branch {
        var start: [UInt8]
        var node: IndexNode
    }

    let isLeaf: Bool
    /// Empty in a leaf.
    let children: [IndexNode]
    /// Where each child but the first begins.
    let separators: SortedKeys
    let content: Mutex<Content>
    /// Nothing below this node is older.
    private let oldest: Int64

    init(_ page: IndexPage) {
        let revisions = page.revisions
        (isLeaf, children, separators, oldest) = (true, [], SortedKeys(), revisions.oldest)
        let liveCount = page.liveCount(0..<page.count, at: .max)
        content = Mutex(Content(page: page, liveCount: liveCount, countChanged: revisions.countChanged))
    }

    convenience init(_ branches: some Collection<Branch>) {
        self.init(branches.map(\.node), SortedKeys(branches.dropFirst().map(\.start)))
    }

    init(_ children: [IndexNode], _ separators: SortedKeys) {
        (isLeaf, self.children, self.separators) = (false, children, separators)
        var sum = Content(liveCount: 0, countChanged: 0)
        var oldest = Int64.max
        for child in children {
            let (liveCount, countChanged) = child.content.withLock { ($0.liveCount, $0.countChanged) }
            sum.liveCount += liveCount
            sum.countChanged = max(sum.countChanged, countChanged)
            oldest = min(oldest, child.oldest)
        }
        self.oldest = oldest
        content = Mutex(sum)
    }

    /// The page as it is now. While somebody holds it, the writer changes a copy.
    var page: IndexPage {
        content.withLock { content in
            content.page.prefetch(with: prefetchMemory)
            return content.page
        }
    }

    /// Starts loading what a search in this node will need.
    @inline(__always)
    func prefetch(with load: Prefetch) {
        guard !isLeaf else { return content.withLock { $0.page.prefetch(with: load) } }
        separators.prefetch(with: load)
        children.prefetch(bytes: 256, with: load)
    }

    /// The child below which a key belongs. It is not retained, because that would wait until it is loaded.
    @inline(__always)
    func child(for key: UnsafeRawBufferPointer, prefetchingWith load: Prefetch) -> Unmanaged<IndexNode> {
        let offset = unsafe place(of: key) * MemoryLayout<IndexNode>.stride
        let address = unsafe children.withUnsafeBytes {
            unsafe $0.load(fromByteOffset: offset, as: UnsafeRawPointer.self)
        }
        load(UInt(bitPattern: address), 160)
        return unsafe .fromOpaque(address)
    }

    /// The position of the child below which a key belongs.
    func place(of key: UnsafeRawBufferPointer) -> Int {
        let (place, isEqual) = unsafe separators.search(key)
        return isEqual ? place + 1 : place
    }

    func place(of key: [UInt8]) -> Int { unsafe key.withUnsafeBytes { unsafe place(of: $0) } }

    // MARK: Ranges

    /// Calls `body` with each page from `start` up to `end`, and the positions of these keys in it. Nil is no bound.
    /// - Returns: false as soon as `body` does.
    func forEachPage(
        from start: [UInt8]?, to end: [UInt8]?, _ body: (IndexPage, Range<Int>) throws(StateError) -> Bool
    ) throws(StateError) -> Bool {
        if isLeaf {
            let page = page
            return try body(page, Self.places(from: start, to: end, in: page))
        }
        let (first, last) = places(from: start, to: end)
        for place in first...last {
            let (start, end) = (place == first ? start : nil, place == last ? end : nil)
            guard try children[place].forEachPage(from: start, to: end, body) else { return false }
        }
        return true
    }

    /// Counts the keys that exist at a revision. It descends only at the bounds, and to keys that were created or
    /// deleted since.
    func count(from start: [UInt8]?, to end: [UInt8]?, at revision: Int64) -> Int {
        guard revision >= oldest else { return 0 }
        let isWhole = start == nil && end == nil
        let known: Int? = content.withLock { content in
            if isWhole, revision >= content.countChanged { return content.liveCount }
            if isWhole, revision == content.remembered.revision { return content.remembered.count }
            guard isLeaf else { return nil }
            return content.page.liveCount(Self.places(from: start, to: end, in: content.page), at: revision)
        }
        if let known { return known }
        let (first, last) = places(from: start, to: end)
        var sum = 0
        for place in first...last {
            sum += children[place].count(
                from: place == first ? start : nil, to: place == last ? end : nil, at: revision)
        }
        if isWhole { content.withLock { $0.remembered = (revision, sum) } }
        return sum
    }

    private func places(from start: [UInt8]?, to end: [UInt8]?) -> (first: Int, last: Int) {
        (start.map { place(of: $0) } ?? 0, end.map { place(of: $0) } ?? children.count - 1)
    }

    private static func places(from start: [UInt8]?, to end: [UInt8]?, in page: IndexPage) -> Range<Int> {
        (start.map { page.keys.search($0).place } ?? 0)..<(end.map { page.keys.search($0).place } ?? page.count)
    }
}
