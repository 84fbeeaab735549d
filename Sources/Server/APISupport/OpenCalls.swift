import Synchronization

/// Counts and limits the calls of one kind that are open on one event loop. Call `enter` and `leave` only on that event
/// loop.
package final class OpenCalls: Sendable {
    private let countMax: Int
    private let number = Atomic<Int>(0)
    /// The number of open ones. Any thread may read it.
    package var count: Int { number.load(ordering: .relaxed) }

    package init(countMax: Int) { self.countMax = countMax }

    /// Takes a place; false if there is none. Return the place with ``leave()``.
    package func enter() -> Bool {
        guard count < countMax else { return false }
        number.wrappingAdd(1, ordering: .relaxed)
        return true
    }

    package func leave() { number.wrappingSubtract(1, ordering: .relaxed) }
}
