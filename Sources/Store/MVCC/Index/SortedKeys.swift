internal import ByteCodec

/// A few keys in ascending order, in one piece of memory. The prefix that they share is stored once.
struct SortedKeys: Sendable {
    private struct Rest {
        /// Its first four bytes as a number, filled up with zeros. Most steps of a search need nothing else.
        let head: UInt32
        /// Where it ends in `bytes`.
        var end: UInt32
    }

    /// The prefix, then the rest of each key.
    private var bytes: [UInt8] = []
    private var rests: [Rest] = []
    private var prefixCount = 0

    init() {}

    init(_ keys: some Sequence<[UInt8]>) {
        for key in keys { unsafe key.withUnsafeBytes { unsafe insert($0, at: count) } }
    }

    var count: Int { rests.count }
    var byteCount: Int { bytes.count }

    private func start(_ place: Int) -> Int { place == 0 ? prefixCount : end(place - 1) }
    private func end(_ place: Int) -> Int { Int(rests[place].end) }

    private static func head(_ rest: UnsafeRawBufferPointer) -> UInt32 {
        if rest.count >= 4 { return unsafe rest.loadUnaligned(as: UInt32.self).bigEndian }
        var head: UInt32 = 0
        for place in 0..<rest.count { head |= unsafe UInt32(rest[place]) &<< UInt32(24 - 8 * place) }
        return head
    }

    private func rest(_ place: Int, in bytes: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        unsafe UnsafeRawBufferPointer(rebasing: bytes[start(place)..<end(place)])
    }

    subscript(place: Int) -> [UInt8] { Array(bytes[..<prefixCount]) + bytes[start(place)..<end(place)] }

    /// Assembles a key in `scratch`.
    func key(_ place: Int, in scratch: inout ByteScratch) -> UnsafeRawBufferPointer {
        unsafe bytes.withUnsafeBytes { bytes in
            let rest = unsafe rest(place, in: bytes)
            let prefix = unsafe UnsafeRawBufferPointer(rebasing: bytes[..<prefixCount])
            _ = unsafe store(rest, at: store(prefix, at: scratch.resize(prefixCount + rest.count)))
        }
        return unsafe scratch.bytes
    }

    @inline(__always)
    func prefetch(with load: Prefetch) {
        bytes.prefetch(bytes: 96, with: load)
        rests.prefetch(bytes: 256, with: load)
    }

    /// Finds the first key that is not less than `key`.
    func search(_ key: UnsafeRawBufferPointer) -> (place: Int, isEqual: Bool) {
        unsafe bytes.withUnsafeBytes { bytes in
            let order = unsafe compareBytes(
                UnsafeRawBufferPointer(rebasing: key[..<min(key.count, prefixCount)]),
                UnsafeRawBufferPointer(rebasing: bytes[..<prefixCount]))
            guard order == 0 else { return (order < 0 ? 0 : count, false) }
            let sought = unsafe UnsafeRawBufferPointer(rebasing: key[prefixCount...])
            let head = unsafe Self.head(sought)
            var low = firstPlace(withHeadFrom: Int(head))
            guard low < count, rests[low].head == head else { return (low, false) }
            let isOnly = low + 1 == count || rests[low + 1].head != head
            var high = isOnly ? low + 1 : firstPlace(withHeadFrom: Int(head) + 1)
            while low < high {
                let middle = (low &+ high) / 2
                let order = unsafe compareBytes(rest(middle, in: bytes), sought)
                if order == 0 { return (middle, true) }
                if order < 0 { low = middle &+ 1 } else { high = middle }
            }
            return (low, false)
        }
    }

    /// It uses a sign and not a branch, which the processor would guess wrongly half of the time.
    @inline(__always)
    private func firstPlace(withHeadFrom head: Int) -> Int {
        var (low, width) = (0, count &+ 1)
        while width > 1 {
            let half = width &>> 1
            low &+= half & ((Int(rests[low &+ half &- 1].head) &- head) &>> 63)
            width &-= half
        }
        return low
    }

    func search(_ key: [UInt8]) -> (place: Int, isEqual: Bool) { unsafe key.withUnsafeBytes { unsafe search($0) } }

    mutating func insert(_ key: UnsafeRawBufferPointer, at place: Int) {
        if rests.isEmpty {
            (bytes, prefixCount) = (unsafe Array(key), key.count)
        } else {
            let shared = unsafe bytes.withUnsafeBytes {
                unsafe sharedPrefixCount(UnsafeRawBufferPointer(rebasing: $0[..<prefixCount]), key)
            }
            if shared < prefixCount { self = part(0..<count, prefixCount: shared) }
        }
        let rest = unsafe UnsafeRawBufferPointer(rebasing: key[prefixCount...])
        let start = start(place)
        bytes.makeRoom(for: rest.count)
        unsafe bytes.insert(contentsOf: rest, at: start)
        rests.insertTightly(Rest(head: unsafe Self.head(rest), end: UInt32(start)), at: place)
        for later in place..<count { rests[later].end += UInt32(rest.count) }
    }

    /// Some of the keys, without spare memory.
    func part(_ places: Range<Int>) -> SortedKeys {
        guard let first = places.first, let last = places.last else { return SortedKeys() }
        let shared = unsafe bytes.withUnsafeBytes { unsafe sharedPrefixCount(rest(first, in: $0), rest(last, in: $0)) }
        return part(places, prefixCount: prefixCount + shared)
    }

    private func part(_ places: Range<Int>, prefixCount shared: Int) -> SortedKeys {
        var part = SortedKeys()
        part.prefixCount = shared
        let restBytes = start(places.upperBound) - start(places.lowerBound) + places.count * (prefixCount - shared)
        part.bytes.reserveCapacity(shared + restBytes)
        part.rests.reserveCapacity(places.count)
        var scratch = ByteScratch()
        for place in places {
            let key = unsafe key(place, in: &scratch)
            let start = place == places.lowerBound ? 0 : shared
            unsafe part.bytes.append(contentsOf: UnsafeRawBufferPointer(rebasing: key[start...]))
            let head = unsafe Self.head(UnsafeRawBufferPointer(rebasing: key[shared...]))
            part.rests.append(Rest(head: head, end: UInt32(part.bytes.count)))
        }
        return part
    }

    /// Collects keys that come in order. Their prefix is known only at the end.
    struct Builder {
        private var bytes: [UInt8] = []
        private var places: [Range<Int>] = []
        private var prefixCount = 0

        /// What the keys will take, with their prefix stored once.
        var byteCount: Int { bytes.count - max(0, places.count - 1) * prefixCount }

        mutating func append(_ key: UnsafeRawBufferPointer) {
            prefixCount = unsafe bytes.withUnsafeBytes { [places, prefixCount] bytes in
                places.isEmpty
                    ? key.count : unsafe sharedPrefixCount(UnsafeRawBufferPointer(rebasing: bytes[..<prefixCount]), key)
            }
            places.append(bytes.count..<bytes.count + key.count)
            unsafe bytes.append(contentsOf: key)
        }

        /// The keys so far, at least one, without spare memory. The builder begins anew.
        mutating func take() -> SortedKeys {
            var keys = SortedKeys()
            keys.prefixCount = prefixCount
            keys.bytes.reserveCapacity(byteCount)
            keys.rests.reserveCapacity(places.count)
            keys.bytes.append(contentsOf: bytes[..<prefixCount])
            unsafe bytes.withUnsafeBytes { [places, prefixCount] bytes in
                for place in places {
                    let rest = unsafe UnsafeRawBufferPointer(rebasing: bytes[place.dropFirst(prefixCount)])
                    unsafe keys.bytes.append(contentsOf: rest)
                    keys.rests.append(Rest(head: unsafe head(rest), end: UInt32(keys.bytes.count)))
                }
            }
            bytes.removeAll(keepingCapacity: true)
            places.removeAll(keepingCapacity: true)
            return keys
        }
    }
}

/// Starts loading a piece of memory, at once or with others.
typealias Prefetch = (_ address: UInt, _ bytes: Int) -> Void

extension Array {
    /// Starts loading the array's count, which lies before its elements, and their first bytes.
    @inline(__always)
    func prefetch(bytes: Int, with load: Prefetch) {
        let headerBytes = 32
        unsafe withUnsafeBufferPointer {
            load(UInt(bitPattern: $0.baseAddress) &- UInt(headerBytes), headerBytes + bytes)
        }
    }

    @inline(__always)
    func prefetch(_ places: Range<Int>, with load: Prefetch) {
        let stride = MemoryLayout<Element>.stride
        unsafe withUnsafeBufferPointer {
            load(UInt(bitPattern: $0.baseAddress) &+ UInt(places.lowerBound * stride), places.count * stride)
        }
    }

    /// Grows by a quarter where an array would double. The index consists of small arrays, so that saves a fifth of it.
    mutating func makeRoom(for more: Int) {
        if count + more > capacity { reserveCapacity(count + more + Swift.max(count / 4, 8)) }
    }

    mutating func insertTightly(_ element: Element, at place: Int) {
        makeRoom(for: 1)
        if place == count { append(element) } else { insert(element, at: place) }
    }
}

extension [UInt32] {
    /// Increases all offsets from `place` on.
    mutating func add(_ amount: Int, from place: Int) {
        let amount = UInt32(amount)
        unsafe withUnsafeMutableBufferPointer { for place in place..<$0.count { unsafe $0[place] &+= amount } }
    }
}
