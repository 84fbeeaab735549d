import CLMDB
import StorageEngine

#if canImport(Glibc)
    import Glibc
#else
    import Musl
#endif

/// Searches for many keys of a table at once.
///
/// LMDB's own search waits for the memory a dozen times in a row, which is most of the cost of a list. Here all keys go
/// down the tree side by side, so their waits overlap. The pages are not trusted: whatever is unexpected or not found
/// is left to LMDB. ``LMDBTreeCheck`` describes their layout.
@safe struct LMDBBatchSearch {
    /// A binary search in one page, for the last node whose key is not greater.
    private struct Lane {
        /// An offset in the map; zero when the lane has ended.
        var page: Int
        var low = 0
        var count = 0
    }

    private static let nodeHeaderBytes = 8
    /// How much of large values the kernel is asked to read ahead.
    private static let readAheadBytesMax = 2 << 20

    let map: UnsafeRawBufferPointer
    let pageBytes: Int
    let root: UInt64

    /// - Parameter keys: one after the other, each of `keyBytes` bytes, which are at least eight.
    /// - Returns: the value of each key, if it was found.
    func values(of keys: UnsafeRawBufferPointer, keyBytes: Int) -> [UnsafeRawBufferPointer?] {
        var lanes = [Lane](repeating: Lane(page: offset(ofPage: root)), count: keys.count / keyBytes)
        var values = unsafe [UnsafeRawBufferPointer?](repeating: nil, count: lanes.count)
        var readAhead = Self.readAheadBytesMax
        func key(_ place: Int) -> UnsafeRawBufferPointer {
            unsafe UnsafeRawBufferPointer(start: keys.baseAddress! + place &* keyBytes, count: keyBytes)
        }
        for _ in 0..<LMDBFileCheck.depthMax where lanes.contains(where: { $0.page != 0 }) {
            var widest = 0
            for place in lanes.indices where lanes[place].page != 0 {
                let count = (min(number(at: lanes[place].page + 12), pageBytes) - LMDBFileCheck.pageHeaderBytes) / 2
                lanes[place] = Lane(page: count > 0 ? lanes[place].page : 0, count: count)
                if count > 1 { prefetch(node(count / 2, in: lanes[place].page)) }
                widest = max(widest, count)
            }
            unsafe lanes.withUnsafeMutableBufferPointer { lanes in
                while widest > 1 {
                    for place in lanes.indices where unsafe lanes[place].count > 1 {
                        unsafe halve(&lanes[place], key(place))
                    }
                    widest -= widest / 2
                }
            }
            for (place, lane) in lanes.enumerated() where lane.page != 0 {
                let node = node(lane.low, in: lane.page)
                lanes[place] = Lane(page: 0)
                switch UInt16(number(at: lane.page + 10)) {
                case LMDBFileCheck.branchFlag:
                    let child = number(at: node) | number(at: node + 2) << 16 | number(at: node + 4) << 32
                    lanes[place].page = offset(ofPage: UInt64(child))
                    prefetch(lanes[place].page)
                case LMDBFileCheck.leafFlag:
                    unsafe values[place] = unsafe value(node, lane.page, key(place), &readAhead)
                default: break
                }
            }
        }
        return unsafe values
    }

    /// Zero if there is no such page.
    private func offset(ofPage page: UInt64) -> Int {
        let (offset, overflows) = page.multipliedReportingOverflow(by: UInt64(pageBytes))
        return unsafe !overflows && offset < UInt64(map.count) ? Int(offset) : 0
    }

    private func number(at offset: Int) -> Int {
        unsafe Int(map.loadUnaligned(fromByteOffset: offset, as: UInt16.self))
    }

    private func prefetch(_ offset: Int) { unsafe martlet_lmdb_prefetch(map.baseAddress! + offset) }

    /// The offset of a node. Its header and eight more bytes are within the page, unless it is a branch's first node,
    /// which has no key.
    private func node(_ place: Int, in page: Int) -> Int {
        let last = pageBytes &- Self.nodeHeaderBytes &- (place == 0 ? 0 : 8)
        return page &+ min(number(at: page &+ LMDBFileCheck.pageHeaderBytes &+ 2 &* place), last)
    }

    private func key(of node: Int) -> UnsafeRawBufferPointer {
        let start = node + Self.nodeHeaderBytes
        return unsafe UnsafeRawBufferPointer(rebasing: map[start..<min(start + number(at: node + 6), map.count)])
    }

    /// One step of a search. It uses a sign and not a branch, which the processor would guess wrongly half of the time.
    @inline(__always)
    private func halve(_ lane: inout Lane, _ sought: UnsafeRawBufferPointer) {
        let half = lane.count &>> 1
        let middle = node(lane.low &+ half, in: lane.page)
        let head = unsafe map.loadUnaligned(fromByteOffset: middle &+ Self.nodeHeaderBytes, as: Int.self).bigEndian
        var order = unsafe sought.loadUnaligned(as: Int.self).bigEndian &- head
        if order == 0 { order = unsafe compareKeys(sought, key(of: middle)) }
        lane.low &+= half & ~(order &>> 63)
        lane.count &-= half
        prefetch(node(lane.low &+ lane.count &>> 1, in: lane.page))
    }

    private func value(
        _ node: Int, _ page: Int, _ sought: UnsafeRawBufferPointer, _ readAhead: inout Int
    ) -> UnsafeRawBufferPointer? {
        guard unsafe compareKeys(key(of: node), sought) == 0 else { return nil }
        let count = number(at: node) | number(at: node + 2) << 16
        var start = node + Self.nodeHeaderBytes + sought.count
        switch UInt16(number(at: node + 4)) {
        case 0 where start + count <= page + pageBytes:
            for line in stride(from: start & ~63, to: start + min(count, 512), by: 64) { prefetch(line) }
        case LMDBFileCheck.bigDataFlag where start + 8 <= page + pageBytes:
            let first = unsafe offset(ofPage: map.loadUnaligned(fromByteOffset: start, as: UInt64.self))
            start = first + LMDBFileCheck.pageHeaderBytes
            guard first != 0, unsafe start + count <= map.count else { return nil }
            // Otherwise each of its pages that is not in memory would be a read of its own.
            if count > pageBytes, readAhead > 0 {
                readAhead -= count
                let address = unsafe UnsafeMutableRawPointer(mutating: map.baseAddress! + first)
                _ = unsafe madvise(address, start + count - first, MADV_WILLNEED)
            }
        default: return nil
        }
        return unsafe UnsafeRawBufferPointer(rebasing: map[start..<start + count])
    }
}
