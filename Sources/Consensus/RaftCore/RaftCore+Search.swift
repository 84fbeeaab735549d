// Elections without an election timeout (decision 0025). The timeout distinguishes a lost leader from a slow one. A
// node that has just started, or whose leader's process has ended, has no leader to wait for. Nor has a majority that
// has missed several heartbeats in a row. These rules change only who asks for pre-votes, and when. They do not change
// who may win.
extension RaftCore {
    mutating func onGone(_ node: NodeID, into effects: inout Effects) {
        if case .follower(node?) = role { beginSearch(into: &effects) }
    }

    mutating func onStarted(into effects: inout Effects) {
        if case .follower(nil) = role { beginSearch(into: &effects) }
    }

    /// Asks for pre-votes at once, and schedules a second campaign in case that the first one fails.
    mutating func beginSearch(into effects: inout Effects) {
        // Voters that hear a leader must refuse the pre-vote (see `isWithinLease`), or this node would depose a healthy
        // leader. And if reads depend on leases, the node must keep its promise to wait.
        guard options.preVote, options.checkQuorum, options.readMode == .quorum else { return }
        role = .follower(leader: nil)
        // Two ticks, because the first one may come at any moment.
        let spread = UInt64(max(2, options.electionTicks / 3))
        earlyCampaignAt = now + 2 + UInt64(preferredRanks) * spread + random.next() % spread
        // With priorities, time decides: preferred nodes campaign first.
        guard options.campaignsOnTimeout, options.priorities.isEmpty, mayCampaign else { return }
        (isSearching, wasEarly, hasWaitedInVain, electionElapsed) = (true, true, false, 0)
        campaignIfAllowed(.preElection, into: &effects)
    }

    mutating func endSearch() {
        isSearching = false
        earlyCampaignAt = nil
    }

    /// Decides between two nodes that ask for pre-votes together, so that they do not split the vote.
    ///
    /// The better log goes first, and of equal logs the lower id. Nobody gives way after the time of the second
    /// campaign, because the better node may be unable to reach a majority.
    /// - Returns: true if this node goes first, and the request gets no answer.
    mutating func outranks(_ request: VoteRequest, _ message: borrowing Message, into effects: inout Effects) -> Bool {
        let rival = message.from
        guard message.term == term.next else { return false }
        guard isSearching, mayCampaign, configuration.isVoter(rival) else { return false }
        let own = VoteRequest(lastIndex: trail.lastIndex, lastTerm: trail.lastTerm, isTransfer: false)
        let isFirstCampaign = now < earlyCampaignAt ?? 0
        let goesFirst =
            own == request
            ? options.id < rival && isFirstCampaign
            : !trail.isUpToDate(index: request.lastIndex, term: request.lastTerm)
        guard case .preCandidate = role else { return goesFirst && isFirstCampaign }
        if goesFirst {
            // The rival may have missed the first request: it was not running, or still believed in the leader.
            effects.emit(.send(Message(from: options.id, to: rival, term: term.next, body: .preVote(own))))
        } else if isFirstCampaign {
            role = .follower(leader: nil)
            drawElectionTimeout()
        }
        return goesFirst && isFirstCampaign
    }
}
