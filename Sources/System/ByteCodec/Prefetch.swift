private import CByteCodec

/// Asks the processor to load memory into its caches, without waiting for it. Any address is harmless.
package func prefetchMemory(at address: UInt, bytes: Int) { martlet_prefetch(address, bytes) }
