import Foundation

/// A thread that mostly sleeps, and ends when it is told to.
final class BackgroundThread: Sendable {
    private let ended = DispatchSemaphore(value: 0)

    init(name: String, _ body: @escaping @Sendable (BackgroundThread) -> Void) {
        let thread = Thread { body(self) }
        thread.name = name
        thread.start()
    }

    /// - Returns: false if the thread must end.
    func sleep(for time: Duration) -> Bool {
        guard ended.wait(timeout: .now() + time / .seconds(1)) == .success else { return true }
        ended.signal()
        return false
    }

    func stop() { ended.signal() }
}
