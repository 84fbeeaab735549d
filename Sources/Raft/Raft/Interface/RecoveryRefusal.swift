public import RaftCore

/// Why a recovery was refused (``RaftMember/recover(id:log:stateMachine:members:clusterName:newClusterName:logger:)``).
/// Nothing has changed.
public enum RecoveryRefusal: Error, Hashable, Sendable {
    /// The place is empty, or belongs to a member that never heard from its cluster.
    case nothingToRecover
    /// A member's id cannot be 0.
    case invalidID
    /// The list of members names a member twice.
    case namedTwice(NodeID)
    case addressTooLong(NodeID)
    /// The list of members does not include the member that is recovered.
    case notAmongMembers(NodeID)
    /// The recovered member must be a voter, because the others have no data yet and could not lead.
    case doesNotVote(NodeID)
    /// The new cluster needs a name that is not empty and differs from the old one.
    case clusterNameIsNotNew(String)
    /// The member was already recovered, either with another list of members, or it has continued since.
    case alreadyRecovered
}

extension RecoveryRefusal: CustomStringConvertible {
    public var description: String {
        switch self {
        case .nothingToRecover: "it holds no member's state"
        case .invalidID: "0 is no member's id"
        case .namedTwice(let id): "member \(id) is named twice"
        case .addressTooLong(let id): "the address of member \(id) is too long"
        case .notAmongMembers(let id): "member \(id) is not among the members of the new cluster"
        case .doesNotVote(let id): "member \(id) has all that there is, and must vote"
        case .clusterNameIsNotNew(let name):
            "the new cluster needs another name than \"\(name)\": else members of the old one could take it for theirs"
        case .alreadyRecovered:
            "it was recovered before, and holds another list of members, or has gone on since: start it, and change "
                + "the members of the cluster that runs"
        }
    }
}
