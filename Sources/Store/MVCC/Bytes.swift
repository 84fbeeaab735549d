#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

func containsZero(_ bytes: UnsafeRawBufferPointer) -> Bool {
    guard let base = bytes.baseAddress else { return false }
    return unsafe memchr(base, 0, bytes.count) != nil
}

/// Memory that a scan reuses for each key.
@safe struct ByteScratch: ~Copyable {
    private var base: UnsafeMutableRawPointer
    private var capacity: Int
    private(set) var count = 0

    init(capacity: Int = 128) {
        self.capacity = capacity
        unsafe base = .allocate(byteCount: capacity, alignment: 8)
    }

    deinit { unsafe base.deallocate() }

    /// Valid until the next change of the scratch memory.
    var bytes: UnsafeRawBufferPointer { unsafe UnsafeRawBufferPointer(start: base, count: count) }

    /// Makes room for `count` bytes. The caller must write them.
    mutating func resize(_ count: Int) -> UnsafeMutableRawPointer {
        if count > capacity {
            unsafe base.deallocate()
            capacity = max(count, capacity * 2)
            unsafe base = .allocate(byteCount: capacity, alignment: 8)
        }
        self.count = count
        return unsafe base
    }

    mutating func assign(_ bytes: UnsafeRawBufferPointer) {
        let target = unsafe resize(bytes.count)
        if let source = bytes.baseAddress { unsafe target.copyMemory(from: source, byteCount: bytes.count) }
    }
}

/// Formats bytes for an error message, shortened to fit on a line.
func hex(_ bytes: UnsafeRawBufferPointer) -> String {
    let digits = Array("0123456789abcdef")
    var text = ""
    for index in 0..<min(bytes.count, 64) {
        let byte = unsafe bytes[index]
        text.append(digits[Int(byte >> 4)])
        text.append(digits[Int(byte & 15)])
    }
    return bytes.count > 64 ? text + "… (\(bytes.count) bytes)" : text
}

/// Like `withUnsafeBytes`, but with typed errors.
@inline(__always)
func withBytes<R, E: Error>(_ bytes: [UInt8], _ body: (UnsafeRawBufferPointer) throws(E) -> R) throws(E) -> R {
    try unsafe bytes.withUnsafeBufferPointer { bytes throws(E) in try unsafe body(UnsafeRawBufferPointer(bytes)) }
}
