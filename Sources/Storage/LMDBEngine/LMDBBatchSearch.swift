import ByteCodec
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
/// down the tree side by side, so their waits overlap. Keys begin with a revision, so a key's place in a page can be
/// estimated from the page's bounds (interpolation search).
///
/// The pages are not trusted: whatever is unexpected or not found is left to LMDB. ``LMDBTreeCheck`` describes their
/// layout.
@safe struct LMDBBatchSearch {
    /// A search in one page, for the last node whose key is not greater.
    private struct Lane {
        /// An offset in the map; zero when the lane has ended.
        var page: Int
        /// The page's keys begin with numbers from `low` up to `high`. At the tree's edges, they are not known.
        var low = Double.nan
        var high = Double.nan
        var count = 0
        var guess = 0
    }

    private static let nodeHeaderBytes = 8
    /// How much of large values the kernel is asked to read ahead.
    private static let readAheadBytesMax = 2 << 20

    /// A few pages that have taken this long have come from the disk.
    private static let diskNanoseconds = 80_000

    let map: UnsafeRawBufferPointer
    let pageBytes: Int
    let root: UInt64

    /// - Parameter keys: one after the other, each of `keyBytes` bytes, which are at least eight.
    /// - Returns: the value of each key, if it was found.
    func values(of keys: UnsafeRawBufferPointer, keyBytes: Int) -> [UnsafeRawBufferPointer?] {
        var lanes = [Lane](repeating: Lane(page: offset(ofPage: root)), count: keys.count / keyBytes)
        var values = unsafe [UnsafeRawBufferPointer?](repeating: nil, count: lanes.count)
        var laneSpan = lanes.mutableSpan
        var valueSpan = unsafe values.mutableSpan
        unsafe descend(&laneSpan, keys, keyBytes: keyBytes, &valueSpan)
        return unsafe values
    }

    private func descend(
        _ lanes: inout MutableSpan<Lane>, _ keys: UnsafeRawBufferPointer, keyBytes: Int,
        _ values: inout MutableSpan<UnsafeRawBufferPointer?>
    ) {
        var readAhead = Self.readAheadBytesMax
        func key(_ place: Int) -> UnsafeRawBufferPointer {
            unsafe UnsafeRawBufferPointer(start: keys.baseAddress! + place &* keyBytes, count: keyBytes)
        }
        for _ in 0..<LMDBFileCheck.depthMax {
            guard lanes.indices.contains(where: { lanes[$0].page != 0 }) else { return }
            // In a loop of its own, so that the processor translates several of these addresses at a time.
            for place in lanes.indices { prefetch(lanes[place].page) }
            var start: Int? = Self.now
            for place in lanes.indices where lanes[place].page != 0 {
                unsafe estimate(&lanes[place], key(place))
                // Then the other pages are probably on the disk too, which can read them all at once.
                if place == 3 || place == 19, let began = start, Self.now - began > Self.diskNanoseconds {
                    for later in place + 1..<lanes.count where lanes[later].page != 0 {
                        read(ahead: lanes[later].page, bytes: pageBytes)
                    }
                    start = nil
                }
            }
            for place in lanes.indices where lanes[place].page != 0 {
                let (lane, sought) = (lanes[place], unsafe key(place))
                lanes[place].page = 0
                switch UInt16(number(at: lane.page + 10)) {
                case LMDBFileCheck.branchFlag: lanes[place] = child(unsafe search(lane, sought), of: lane)
                case LMDBFileCheck.leafFlag:
                    unsafe values[place] =
                        unsafe value(node(lane.guess, in: lane.page), lane.page, sought, &readAhead)
                        ?? value(node(search(lane, sought), in: lane.page), lane.page, sought, &readAhead)
                default: break
                }
            }
        }
    }

    private static var now: Int {
        var time = timespec()
        unsafe clock_gettime(CLOCK_MONOTONIC, &time)
        return time.tv_sec &* 1_000_000_000 &+ time.tv_nsec
    }

    private func read(ahead page: Int, bytes: Int) {
        _ = unsafe madvise(UnsafeMutableRawPointer(mutating: map.baseAddress! + page), bytes, MADV_WILLNEED)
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

    /// The first eight bytes of a node's key. Not for the first node.
    private func head(_ place: Int, in page: Int) -> UInt64 {
        let start = node(place, in: page) &+ Self.nodeHeaderBytes
        return unsafe map.loadUnaligned(fromByteOffset: start, as: UInt64.self).bigEndian
    }

    @inline(__always)
    private func estimate(_ lane: inout Lane, _ sought: UnsafeRawBufferPointer) {
        let count = (min(number(at: lane.page + 12), pageBytes) - LMDBFileCheck.pageHeaderBytes) / 2
        guard count > 0 else { return lane.page = 0 }
        let middle = Double(unsafe sought.loadUnaligned(as: UInt64.self).bigEndian) + 0.5
        var guess = (middle - lane.low) / (lane.high - lane.low) * Double(count)
        if guess.isNaN, count > 2 {
            let (second, last) = (Double(head(1, in: lane.page)), Double(head(count - 1, in: lane.page)))
            guess = 1 + (middle - second) / (last - second) * Double(count - 2)
        }
        (lane.count, lane.guess) = (count, guess > 0 ? Int(min(guess, Double(count - 1))) : 0)
        let node = node(lane.guess, in: lane.page)
        prefetch(node)
        // Its key may reach into the next line of the cache.
        prefetch(node + 48)
    }

    /// Searches outwards from the guess with steps that double, and then by halves.
    @inline(__always)
    private func search(_ lane: Lane, _ sought: UnsafeRawBufferPointer) -> Int {
        let soughtHead = unsafe sought.loadUnaligned(as: UInt64.self).bigEndian
        var (low, high, probe, step) = (0, lane.count, max(1, lane.guess), 1)
        while high &- low > 1 {
            if probe <= low || probe >= high { probe = (low &+ high) &>> 1 }
            let head = head(probe, in: lane.page)
            let isAfter =
                unsafe head == soughtHead
                ? compareBytes(key(of: node(probe, in: lane.page)), sought) > 0 : head > soughtHead
            if isAfter { (high, probe) = (probe, probe &- step) } else { (low, probe) = (probe, probe &+ step) }
            step &*= 2
        }
        return low
    }

    @inline(__always)
    private func child(_ place: Int, of lane: Lane) -> Lane {
        let node = node(place, in: lane.page)
        let page = offset(ofPage: UInt64(number(at: node) | number(at: node + 2) << 16 | number(at: node + 4) << 32))
        return Lane(
            page: page, low: place > 0 ? Double(head(place, in: lane.page)) : lane.low,
            high: place + 1 < lane.count ? Double(head(place + 1, in: lane.page)) : lane.high)
    }

    private func value(
        _ node: Int, _ page: Int, _ sought: UnsafeRawBufferPointer, _ readAhead: inout Int
    ) -> UnsafeRawBufferPointer? {
        guard unsafe compareBytes(key(of: node), sought) == 0 else { return nil }
        let count = number(at: node) | number(at: node + 2) << 16
        var start = node + Self.nodeHeaderBytes + sought.count
        switch UInt16(number(at: node + 4)) {
        case 0 where start + count <= page + pageBytes: break
        case LMDBFileCheck.bigDataFlag where start + 8 <= page + pageBytes:
            let first = unsafe offset(ofPage: map.loadUnaligned(fromByteOffset: start, as: UInt64.self))
            start = first + LMDBFileCheck.pageHeaderBytes
            guard first != 0, unsafe start + count <= map.count else { return nil }
            // Otherwise each of its pages that is not in memory would be a read of its own.
            if count > pageBytes, readAhead > 0 {
                readAhead -= count
                read(ahead: first, bytes: start + count - first)
            }
        default: return nil
        }
        return unsafe UnsafeRawBufferPointer(rebasing: map[start..<start + count])
    }
}
