/// The transaction in which Kubernetes writes everything, with borrowed bytes: if a key has this mod revision, put it;
/// otherwise get it, or do nothing.
@safe package struct ConditionalPut {
    package let key: UnsafeRawBufferPointer
    package let value: UnsafeRawBufferPointer
    package let lease: LeaseID
    private let revision: Int64
    private let getsOtherwise: Bool

    package init(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, lease: LeaseID, ifModified revision: Int64,
        getsOtherwise: Bool
    ) {
        unsafe (self.key, self.value) = unsafe (key, value)
        (self.lease, self.revision, self.getsOtherwise) = (lease, revision, getsOtherwise)
    }

    /// The same record that ``CommandCodec`` makes of this transaction, with `prefixBytes` zero bytes before it.
    /// - Parameter spareBytes: capacity for what the caller appends.
    package func encoded(prefixBytes: Int, spareBytes: Int = 0) -> [UInt8] {
        // At most twenty single bytes, two numbers, and four lengths.
        let bytesMax = unsafe prefixBytes + 20 + 2 * 10 + 4 * 5 + 3 * key.count + value.count
        return unsafe [UInt8](unsafeUninitializedCapacity: bytesMax + spareBytes) { memory, count in
            let start = UnsafeMutableRawPointer(memory.baseAddress!)
            unsafe start.initializeMemory(as: UInt8.self, repeating: 0, count: prefixBytes)
            var place = unsafe start + prefixBytes
            func write(_ number: some BinaryInteger) {
                unsafe place = unsafe storeVarint(UInt64(truncatingIfNeeded: number), at: place)
            }
            func write(bytes: UnsafeRawBufferPointer) {
                write(bytes.count)
                unsafe place = unsafe store(bytes, at: place)
            }
            write(CommandCodec.version)
            write(CommandCodec.Tag.transaction.rawValue)

            write(1)
            write(Comparison.Relation.equal.rawValue)
            write(CommandCodec.modRevisionTarget)
            write(revision)
            write(CommandCodec.singleKey)
            unsafe write(bytes: key)

            write(1)
            write(CommandCodec.OperationTag.put.rawValue)
            write(lease == .none ? 0 : CommandCodec.PutFlags.hasLease.rawValue)
            if lease != .none { write(lease.rawValue) }
            unsafe write(bytes: key)
            unsafe write(bytes: value)

            write(getsOtherwise ? 1 : 0)
            if getsOtherwise {
                write(CommandCodec.OperationTag.range.rawValue)
                // No flags, no order, no target, and no numbers.
                for _ in 0..<4 { write(0) }
                write(CommandCodec.singleKey)
                unsafe write(bytes: key)
            }
            count = unsafe place - start
        }
    }
}
