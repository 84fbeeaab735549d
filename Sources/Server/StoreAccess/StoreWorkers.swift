import NIOCore
package import NIOPosix

/// Threads for work that would hold up an event loop.
package struct StoreWorkers: Sendable {
    /// For what walks through the whole state.
    let walks = NIOThreadPool(numberOfThreads: 1)
    /// For pieces of long lists. Two at least, because one may wait for the disk.
    let lists = NIOThreadPool(numberOfThreads: max(2, System.coreCount / 2))
    /// For large answers of the JSON gateway. One may take seconds, and pieces of lists must not wait for it.
    package let converters = NIOThreadPool(numberOfThreads: 2)

    /// Starts the threads.
    package init() {
        for threads in [walks, lists, converters] { threads.start() }
    }

    package func stop() {
        for threads in [walks, lists, converters] { try? threads.syncShutdownGracefully() }
    }
}
