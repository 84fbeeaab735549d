package import NIOCore

extension EventLoop {
    /// Goes on with long work after the loop has served its sockets. It looks at them only when no task is due, so
    /// `execute` would keep all other clients waiting.
    package func executeAfterSockets(_ work: @escaping @Sendable () -> Void) {
        scheduleTask(in: .microseconds(50), work)
    }
}
