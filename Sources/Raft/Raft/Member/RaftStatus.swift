public import RaftCore
import RaftRuntime

/// The status of a member a moment ago.
public struct RaftStatus: Hashable, Sendable {
    public enum Role: Sendable {
        case follower, candidate, leader
    }
    public var id: NodeID
    public var role: Role
    public var term: Term
    /// The leader that this member knows; nil if it knows none.
    public var leader: NodeID?
    /// Everything up to this index is durable on a majority.
    public var commit: LogIndex
    /// Everything up to this index was applied to this member's state.
    public var applied: LogIndex
    public var lastIndex: LogIndex
    public var isLearner: Bool

    init(_ status: NodeStatus) {
        id = status.id
        role =
            switch status.role {
            case .follower: .follower
            case .preCandidate, .candidate: .candidate
            case .leader: .leader
            }
        term = status.term
        leader = status.leader
        commit = status.commit
        applied = status.applied
        lastIndex = status.lastIndex
        isLearner = status.isLearner
    }
}

/// An event that a member reports.
public enum RaftEvent: Hashable, Sendable {
    /// The leader has changed, or is no longer known. `isSelf` says whether this member is the leader.
    case leaderChanged(leader: NodeID?, term: Term, isSelf: Bool)
    /// A change of the membership took effect on this member. If `isJoint` is true, the old and the new set decide
    /// together until another change follows.
    case membershipChanged([RaftPeer], isJoint: Bool)
    /// A snapshot was written, so the log before it can be removed.
    case snapshotTaken(LogIndex)
    /// This member was too far behind, and has received another member's state.
    case snapshotInstalled(LogIndex)
    /// This member was removed from the cluster, and stops.
    case removed
    /// This member has failed and stopped. Like ``removed``, this is always the last event.
    case failed(RaftFailure)
}

/// How a new member gets into its cluster. It matters only while the member's log is empty. After that, its log and
/// snapshots say who the members are.
public enum ClusterStart: Sendable {
    /// A new cluster. Give all of its first members the same list, which includes each of them.
    case new([RaftPeer])
    /// A cluster that is already running.
    ///
    /// The list has the addresses of its members, and may include this one. Also ask one of them to add this member,
    /// before or after its start.
    case join([RaftPeer])

    var peers: [RaftPeer] {
        switch self {
        case .new(let peers), .join(let peers): peers
        }
    }
}
