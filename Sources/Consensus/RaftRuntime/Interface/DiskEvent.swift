/// News about a node's disk, for the operator.
package enum DiskEvent: Hashable, Sendable {
    /// The start has found this damage, and has replaced the log by an empty one.
    case logReplaced(String)
    /// The leader has shown that the log lacks acknowledged entries.
    case lossFound
    /// The node has everything again that it may have lost.
    case lossRepaired
    /// The running node has found this damage. It has forgotten nothing, and moves to new segments.
    case logDamaged(String)
    case logRenewed
    /// The disk refuses writes for this reason; nil if it takes them again.
    case fault(String?)
}

/// A ``FlushJob`` throws this error if the disk has refused it, and if it may be run again.
package struct DiskFault: Error, CustomStringConvertible {
    package var description: String

    package init(_ description: String) { self.description = description }
}
