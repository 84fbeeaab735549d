package import MVCC
package import RaftRuntime

/// Why the store did not do what it was asked for.
package enum StoreError: Error, Hashable, Sendable {
    /// The request is wrong, or cannot be met now. Nothing was done.
    case refused(RequestError)
    /// The cluster did not agree on it, or did not say so in time. Some of these leave open whether it was done.
    case undecided(RequestFailure)
    /// This member's own data cannot be read: it restarts to repair it, or stops.
    case damaged
    /// The caller's user or address has reached a limit. Nothing was done.
    case overLimit(LimitExcess)
    /// This member is about to run out of memory, and takes no new work. Nothing was done.
    case lowMemory
    /// The audit log cannot be written, and the operator wants no answers without it. A write may have taken effect.
    case unaudited
}

extension StoreError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .refused(let error): error.message
        case .undecided(let failure): "\(failure)"
        case .damaged: "this member's data is damaged"
        case .overLimit(let excess): "\(excess)"
        case .lowMemory: "this member is short of memory, and takes no new requests; ask again, or ask another member"
        case .unaudited: "this member cannot write its audit log, and gives no answers; a write may have taken effect"
        }
    }
}
