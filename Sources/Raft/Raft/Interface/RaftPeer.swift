@_exported public import struct RaftCore.LogIndex
@_exported public import struct RaftCore.NodeID
@_exported public import struct RaftCore.Term

/// A member of a cluster, as the others see it.
public struct RaftPeer: Hashable, Sendable {
    public enum Role: UInt8, Sendable {
        /// Votes and counts for majorities.
        case voter = 0
        /// Receives every entry but does not vote: a member that is catching up, or a copy for reads.
        case learner = 1
    }

    /// The member's id, never 0. It must not be reused: a new machine that replaces an old one needs a new id.
    public var id: NodeID
    /// The address at which the others reach the member. For TCP it is `host:port`. Other transports may use it
    /// differently or ignore it.
    public var address: String
    public var role: Role

    public init(id: NodeID, address: String = "", role: Role = .voter) {
        self.id = id
        self.address = address
        self.role = role
    }
}
