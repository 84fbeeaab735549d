internal import ByteCodec

/// A few keys in ascending order, in one piece of memory. The prefix that they share is stored once.
struct SortedKeys: Sendable {
    /// The prefix, then the rest of each key.
    private var bytes: [UInt8] = []
    /// Where the rest of each key ends in `bytes`.
    private var ends: [UInt32] = []
    private var prefixCount = 0

    init() {}

    init(_ keys: some Sequence<[UInt8]>) {
        for key in keys { unsafe key.withUnsafeBytes { unsafe insert($0, at: count) } }
    }

    var count: Int { ends.count }
    var byteCount: Int { bytes.count }

    private func start(_ place: Int) -> Int { place == 0 ? prefixCount : Int(ends[place - 1]) }

    private func rest(_ place: Int, in bytes: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        unsafe UnsafeRawBufferPointer(rebasing: bytes[start(place)..<Int(ends[place])])
    }

    subscript(place: Int) -> [UInt8] { Array(bytes[..<prefixCount]) + bytes[start(place)..<Int(ends[place])] }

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
    func prefetch() {
        bytes.prefetch(bytes: 256)
        ends.prefetch(bytes: 192)
    }

    /// Finds the first key that is not less than `key`.
    func search(_ key: UnsafeRawBufferPointer) -> (place: Int, isEqual: Bool) {
        unsafe bytes.withUnsafeBytes { bytes in
            let order = unsafe compareBytes(
                UnsafeRawBufferPointer(rebasing: key[..<min(key.count, prefixCount)]),
                UnsafeRawBufferPointer(rebasing: bytes[..<prefixCount]))
            guard order == 0 else { return (order < 0 ? 0 : count, false) }
            let sought = unsafe UnsafeRawBufferPointer(rebasing: key[prefixCount...])
            var (low, high) = (0, count)
            while low < high {
                let middle = (low &+ high) / 2
                let order = unsafe compareBytes(rest(middle, in: bytes), sought)
                if order == 0 { return (middle, true) }
                if order < 0 { low = middle &+ 1 } else { high = middle }
            }
            return (low, false)
        }
    }

    func search(_ key: [UInt8]) -> (place: Int, isEqual: Bool) { unsafe key.withUnsafeBytes { unsafe search($0) } }

    mutating func insert(_ key: UnsafeRawBufferPointer, at place: Int) {
        if ends.isEmpty {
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
        ends.insertTightly(UInt32(start), at: place)
        ends.add(rest.count, from: place)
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
        part.ends.reserveCapacity(places.count)
        var scratch = ByteScratch()
        for place in places {
            let key = unsafe key(place, in: &scratch)
            let start = place == places.lowerBound ? 0 : shared
            unsafe part.bytes.append(contentsOf: UnsafeRawBufferPointer(rebasing: key[start...]))
            part.ends.append(UInt32(part.bytes.count))
        }
        return part
    }
}

extension Array {
    /// Starts loading the array's count, which lies before its elements, and their first bytes.
    @inline(__always)
    func prefetch(bytes: Int) {
        let headerBytes = 32
        unsafe withUnsafeBufferPointer {
            prefetchMemory(at: UInt(bitPattern: $0.baseAddress) &- UInt(headerBytes), bytes: headerBytes + bytes)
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
