package import RaftCore

/// The inputs of the apply stage.
package enum ApplyInput<Machine: NodeMachine>: Sendable {
    /// These proposals of this node were submitted. Their entries may come later. All have the same deadline.
    ///
    /// `term` is the only term in which they can become entries; nil if the leader does not promise that.
    case expect([PendingProposal], term: Term?, deadline: UInt64)
    /// The leader has refused this node's proposals with these numbers. They will not be applied.
    case refused([UInt64], RequestFailure)
    /// Apply these committed entries, in order.
    case apply([Entry])
    /// Answer these reads when all entries up to the index have been applied.
    case read([Ticket<Machine.View>], at: LogIndex, deadline: UInt64)
    case makeSnapshot(for: NodeID)
    /// Replace the state with this snapshot, then tell consensus that the write may go to the log.
    case install(Machine.Staged, SnapshotDescription, WriteID)
    /// The flush has ended.
    case flushed
    /// Flush all applied entries now, and answer with the index up to which the state is durable.
    case flush(Ticket<LogIndex>)
    /// Whether the state must stay in memory, because the following entries may not be durable in the log.
    case holdFlushes(Bool)
    case optionsChanged(NodeOptions)
    case failed(NodeFailure)
}

/// It does not name the type of its answer. The stages are not specialized, and a generic type would cost several
/// lookups of types each time it is stored or moved.
package struct PendingProposal: Sendable {
    package var sequence: UInt64
    let sink: any AnyObject & Sendable
    let token: UInt64
    /// The command, to propose it again. It is nil for a change of the configuration, which its caller judges again.
    package var payload: [UInt8]?

    init(sequence: UInt64, ticket: Ticket<some Any>, payload: [UInt8]? = nil) {
        (self.sequence, sink, token, self.payload) = (sequence, ticket.sink, ticket.token, payload)
    }

    func ticket<Answer>() -> Ticket<Answer> {
        guard let sink = sink as? any ReplySink<Answer> else { preconditionFailure("a sink for another answer") }
        return Ticket(sink: sink, token: token)
    }
}
