#if canImport(Glibc)
    public import Glibc
#elseif canImport(Musl)
    public import Musl
#elseif canImport(Darwin)
    public import Darwin
#endif

/// The same as `elementsEqual`, which takes one byte at a time.
@inlinable package func haveEqualBytes(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Bool {
    guard a.count == b.count else { return false }
    guard let first = a.baseAddress, let second = b.baseAddress else { return true }
    return unsafe memcmp(first, second, a.count) == 0
}

/// Compares in lexicographic order: a prefix is less.
/// - Returns: a number less than, equal to or greater than zero, as `a` is to `b`.
@inlinable package func compareBytes(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Int {
    let common = min(a.count, b.count)
    if common > 0, let first = a.baseAddress, let second = b.baseAddress {
        let order = unsafe memcmp(first, second, common)
        if order != 0 { return Int(order) }
    }
    return a.count - b.count
}

/// The number of bytes with which both begin.
@inlinable package func sharedPrefixCount(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Int {
    let limit = min(a.count, b.count)
    var count = 0
    while count + 8 <= limit,
        unsafe a.loadUnaligned(fromByteOffset: count, as: UInt64.self)
            == b.loadUnaligned(fromByteOffset: count, as: UInt64.self)
    {
        count += 8
    }
    while count < limit, unsafe a[count] == b[count] { count += 1 }
    return count
}
