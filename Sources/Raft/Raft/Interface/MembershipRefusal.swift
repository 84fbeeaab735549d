public import RaftCore

/// Why a change of the membership was refused. Nothing has changed.
public enum MembershipRefusal: Error, Hashable, Sendable {
    /// This member has not received anything from a cluster yet, so there is nothing to change.
    case noCluster
    /// A member's id cannot be 0.
    case invalidID
    case addressTooLong(NodeID)
    /// A change may name each member only once.
    case namedTwice(NodeID)
    /// The member to promote is already a voter.
    case votesAlready(NodeID)
    /// The member to demote is not a voter.
    case doesNotVote(NodeID)
    /// There would be no voters left.
    case removesAllVoters
    /// These learners should become voters, but did not catch up with the leader's log in time.
    case notCaughtUp([NodeID])
    /// Another change is in progress, and did not end in time.
    case anotherUnderWay
    /// The leader could not decode the change, or could not apply it to the current membership.
    case impossible(String)
}

extension MembershipRefusal: CustomStringConvertible {
    public var description: String {
        switch self {
        case .noCluster: "this member knows no cluster yet"
        case .invalidID: "0 is no member's id"
        case .addressTooLong(let id): "the address of member \(id) is too long"
        case .namedTwice(let id): "member \(id) is named twice"
        case .votesAlready(let id): "member \(id) votes already"
        case .doesNotVote(let id): "member \(id) does not vote"
        case .removesAllVoters: "nobody would vote any more"
        case .notCaughtUp(let ids):
            "not in sync with the leader yet: \(ids.map(\.description).joined(separator: ", "))"
        case .anotherUnderWay: "another change is under way"
        case .impossible(let reason): reason
        }
    }
}

/// Why a transfer of leadership failed. The cluster goes on normally with its leader.
public enum TransferFailure: Error, Hashable, Sendable {
    /// The member is a learner, which cannot lead.
    case notVoter(NodeID)
    /// The leader has not heard from any other voter within an election timeout.
    case nobodySuitable
    /// The leader was removed or is becoming a learner, so it already hands over by itself.
    case leaderIsLeaving
    /// The member did not become the leader within an election timeout. It may be unavailable or far behind. The id is
    /// nil if no member was named, and none became the leader within the caller's timeout.
    case timedOut(NodeID?)
    /// The member was removed or became a learner in the meantime.
    case targetRemoved(NodeID)
    /// Another transfer was requested before this one had ended.
    case superseded
    /// Another member than the requested one has become the leader.
    case anotherLeads(NodeID)
    /// The leader lost its leadership before it could hand over. The new leader is not known yet.
    case leadershipLost
}

extension TransferFailure: CustomStringConvertible {
    public var description: String {
        switch self {
        case .notVoter(let id): "member \(id) does not vote"
        case .nobodySuitable: "the leader reaches no other voter"
        case .leaderIsLeaving: "the leader is leaving, and hands over by itself"
        case .timedOut(let id?): "member \(id) did not take over in time"
        case .timedOut(nil): "nobody took over in time"
        case .targetRemoved(let id): "member \(id) does not vote any more"
        case .superseded: "another transfer took its place"
        case .anotherLeads(let id): "member \(id) leads now"
        case .leadershipLost: "the leader lost its leadership before it could hand over"
        }
    }
}
