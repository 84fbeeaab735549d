private import CByteCodec

/// Asks the processor to load memory into its caches, without waiting for it. Any address is harmless.
package func prefetchMemory(at address: UInt, bytes: Int) { martlet_prefetch(address, bytes) }

/// Starts loading the first kilobyte. The processor notices by itself that a longer copy goes on.
package func prefetchStart(of bytes: UnsafeRawBufferPointer) {
    prefetchMemory(at: UInt(bitPattern: bytes.baseAddress), bytes: min(bytes.count, 1 << 10))
}

extension [UInt8] {
    package func prefetch() { unsafe withUnsafeBytes { unsafe prefetchStart(of: $0) } }
}

/// Collects pieces of memory, to load them together. The processor translates several addresses at a time only if
/// little else is done between them.
package struct PrefetchList: Sendable {
    private var pieces: [(address: UInt, bytes: Int)] = []

    package init(capacity: Int) { pieces.reserveCapacity(capacity) }

    package mutating func add(_ address: UInt, bytes: Int) { pieces.append((address, bytes)) }

    /// Starts loading all pieces, and forgets them.
    package mutating func prefetch() {
        // The first line of each piece needs the translation, and the others share it.
        let lineBytes = 64
        for piece in pieces { martlet_prefetch(piece.address, 1) }
        for piece in pieces { martlet_prefetch(piece.address &+ UInt(lineBytes), max(0, piece.bytes &- lineBytes)) }
        pieces.removeAll(keepingCapacity: true)
    }
}
