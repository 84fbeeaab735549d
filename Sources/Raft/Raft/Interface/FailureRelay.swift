import RaftRuntime
import Synchronization

/// Passes on the transport's report that the member must stop. The report may come before there is a node to stop.
final class FailureRelay: Sendable {
    private struct State: Sendable {
        var stop: (@Sendable (NodeFailure) -> Void)?
        var failure: NodeFailure?
    }

    private let state = Mutex(State())

    func fail(_ failure: NodeFailure) {
        let stop = state.withLock { state in
            state.failure = state.failure ?? failure
            return state.stop
        }
        stop?(failure)
    }

    /// Sets the receiver. It also gets a report that came earlier.
    func attach(_ stop: @escaping @Sendable (NodeFailure) -> Void) {
        let failure = state.withLock { state in
            state.stop = stop
            return state.failure
        }
        if let failure { stop(failure) }
    }
}
