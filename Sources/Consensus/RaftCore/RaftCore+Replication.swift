extension RaftCore {
    // MARK: Proposals

    mutating func onPropose(_ proposals: [Proposal], into effects: inout Effects) {
        guard !proposals.isEmpty else { return }
        let count = proposals.count
        guard var leader = takeLeadership() else {
            guard let known = knownLeader else {
                effects.emit(.proposalsRefused(count: count, reason: .noLeader))
                return
            }
            guard options.forwardsProposals else {
                effects.emit(.proposalsRefused(count: count, reason: .forwardingDisabled))
                return
            }
            return send(.propose(proposals), to: known, into: &effects)
        }
        propose(proposals, from: nil, &leader, into: &effects)
        role = .leader(leader)
    }

    /// Handles proposals that another member has forwarded.
    ///
    /// Only the leader of the message's term accepts them, and nobody forwards them further. The sender relies on this
    /// when it proposes them again in a later term.
    mutating func onForwarded(
        _ proposals: [Proposal], _ message: borrowing Message, into effects: inout Effects
    ) {
        guard !proposals.isEmpty else { return }
        let meantTerm = message.term
        guard meantTerm == term || meantTerm == .zero || acceptsLateProposals, var leader = takeLeadership() else {
            ignore(message, "proposals, and not the leader of their term", into: &effects)
            return effects.emit(.forwardRefused(.proposals(proposals, reason: .noLeader), from: message.from))
        }
        propose(proposals, from: message.from, &leader, into: &effects)
        role = .leader(leader)
    }

    private mutating func propose(
        _ offered: [Proposal], from sender: NodeID?, _ leader: inout LeaderState, into effects: inout Effects
    ) {
        var proposals = offered
        func refuse(_ count: Int, _ reason: RefusalReason) {
            if let sender {
                let refused = Array(offered.suffix(count))
                effects.emit(.forwardRefused(.proposals(refused, reason: reason), from: sender))
            } else {
                effects.emit(.proposalsRefused(count: count, reason: reason))
            }
        }
        guard leader.transferee == nil, handoverAfter == nil else { return refuse(proposals.count, .transferring) }
        guard leader.slot(of: options.id) != nil else { return refuse(proposals.count, .notMember) }

        // Accept as many proposals from the front as the limit allows. Proposals without a payload do not count.
        var taken = 0
        var bytes = leader.uncommittedBytes
        for proposal in proposals {
            let size = proposal.payload.count
            if bytes > 0, size > 0, bytes + size > options.maxUncommittedBytes { break }
            bytes += size
            taken += 1
        }
        if taken < proposals.count {
            refuse(proposals.count - taken, .tooManyUncommitted)
            guard taken > 0 else { return }
            proposals.removeLast(proposals.count - taken)
        }
        for offset in proposals.indices where proposals[offset].kind == .configuration {
            let index = trail.lastIndex.advanced(by: offset + 1)
            if let reason = refusal(of: proposals[offset].payload, leader) {
                effects.emit(.trace(.configurationRefused(reason.description)))
                if let sender {
                    effects.emit(
                        .forwardRefused(.configurationChange(proposals[offset], reason: reason), from: sender))
                } else {
                    effects.emit(.configurationChangeRefused(offset: offset, reason: reason))
                }
                proposals[offset] = Proposal(payload: [])
            } else {
                leader.pendingConfigurationIndex = index
            }
        }
        append(proposals, &leader, into: &effects)
        broadcastAppend(&leader, into: &effects)
    }

    /// "If command received from client: append entry to local log" (figure 2).
    mutating func append(_ proposals: [Proposal], _ leader: inout LeaderState, into effects: inout Effects) {
        var entries: [Entry] = []
        entries.reserveCapacity(proposals.count)
        for proposal in proposals {
            entries.append(
                Entry(index: trail.lastIndex.next, term: term, kind: proposal.kind, payload: proposal.payload))
            trail.append(
                term: term, payloadBytes: proposal.payload.count, isConfiguration: proposal.kind == .configuration)
            leader.uncommittedBytes += proposal.payload.count
        }
        write(entries, into: &effects)
        if answersBeforePersisting, let own = leader.slot(of: options.id) {
            _ = leader.peers[own].acknowledge(trail.lastIndex)
            _ = advanceCommit(&leader)
        }
    }

    // MARK: Leader to follower

    /// An answer to a heartbeat repeats a probe. Reads cause many heartbeats, and a member that comes back answers all
    /// of them at once. So a probe of this size is repeated only once in a tick.
    private static let heavyProbeBytes = 64 << 10

    /// Sends the new commit index to all followers, with the entries that they lack.
    private mutating func announceCommit(_ leader: inout LeaderState, into effects: inout Effects) {
        for place in leader.peers.indices where leader.peers[place].id != options.id {
            sendAppend(to: place, evenIfEmpty: options.announcesCommit, &leader, into: &effects)
        }
    }

    mutating func broadcastAppend(_ leader: inout LeaderState, into effects: inout Effects) {
        for place in leader.peers.indices where leader.peers[place].id != options.id {
            sendAppend(to: place, evenIfEmpty: true, &leader, into: &effects)
        }
    }

    /// Sends the entries that the member lacks, as far as its state and the size of one message allow. An append
    /// without entries carries only the commit index.
    /// - Returns: false if nothing was sent.
    @discardableResult
    mutating func sendAppend(
        to place: Int, evenIfEmpty: Bool, _ leader: inout LeaderState, into effects: inout Effects
    ) -> Bool {
        guard !leader.peers[place].isPaused else { return false }
        let first = leader.peers[place].next
        let previous = first.previous
        guard let previousTerm = trail.term(at: previous) else {
            return sendSnapshot(to: place, &leader, into: &effects)
        }
        var end = first
        var bytes = 0
        // A member that has reached its limit of unacknowledged appends gets only empty appends, after it has answered
        // a heartbeat. If all earlier appends were lost, its answer to an empty one restarts the replication.
        if leader.peers[place].state != .replicate || !leader.peers[place].inflights.isFull {
            (end, bytes) = trail.batch(from: first, bytesMax: options.maxMessageBytes)
        }
        if end == first, !evenIfEmpty { return false }
        let header = message(
            to: leader.peers[place].id,
            .appendEntries(
                AppendEntries(previousIndex: previous, previousTerm: previousTerm, commit: commit, entries: [])))
        effects.emit(end == first ? .send(header) : .sendEntries(header, first: first, end: end))
        leader.peers[place].sent(to: end, bytes: bytes)
        if leader.peers[place].state == .probe, bytes >= Self.heavyProbeBytes {
            leader.peers[place].probedHeavilyAt = now
        }
        if end > first, first < coldBefore { leader.peers[place].isPageUnderWay = true }
        leader.peers[place].sentCommit = commit
        return true
    }

    /// The entries that had to be read from disk for the member were sent. Requests the next ones.
    mutating func onPageSent(to node: NodeID, into effects: inout Effects) {
        guard var leader = takeLeadership() else { return }
        defer { role = .leader(leader) }
        guard let place = leader.slot(of: node), leader.peers[place].isPageUnderWay else { return }
        leader.peers[place].isPageUnderWay = false
        while sendAppend(to: place, evenIfEmpty: false, &leader, into: &effects) {}
    }

    func sendHeartbeat(
        to place: Int, sequence: UInt64, _ leader: inout LeaderState, into effects: inout Effects
    ) {
        // Do not send the whole commit index: the member's entries after `match` may differ from the committed ones.
        let known = heartbeatsTellWholeCommit ? commit : min(leader.peers[place].match, commit)
        send(.heartbeat(Heartbeat(commit: known, readSequence: sequence)), to: leader.peers[place].id, into: &effects)
        leader.peers[place].sentCommit = known
    }

    // MARK: Follower

    mutating func onAppendEntries(_ append: AppendEntries, from leader: NodeID, into effects: inout Effects) {
        if append.previousIndex < commit {
            // This append is old. Committed entries match, whichever leader sent them.
            return answerAppend(commit, .accepted, to: leader, into: &effects)
        }
        guard trail.matches(append.previousIndex, append.previousTerm) else {
            // "Reply false if log doesn't contain an entry at prevLogIndex whose term matches prevLogTerm" (figure 2).
            // The leader's entries up to this index have at most that term. So the logs cannot agree where this log has
            // higher terms, and the hint skips these terms (§5.3).
            let hint = trail.lastPlace(
                from: min(append.previousIndex, trail.lastIndex), termAtMost: append.previousTerm)
            let refusal = AppendEntriesReply.Outcome.rejected(hintIndex: hint.index, hintTerm: hint.term)
            return answerAppend(append.previousIndex, refusal, to: leader, into: &effects)
        }
        // "If an existing entry conflicts with a new one, delete the existing entry and all that follow it" (figure 2).
        // Delete only in this case: a late message must not remove newer entries.
        var known = 0
        while !truncatesOnLateAppend, known < append.entries.count,
            trail.matches(append.entries[known].index, append.entries[known].term)
        {
            known += 1
        }
        let lastNew = append.previousIndex.advanced(by: append.entries.count)
        if known < append.entries.count {
            adopt(known == 0 ? append.entries : Array(append.entries[known...]), into: &effects)
        }
        // "If leaderCommit > commitIndex, set commitIndex = min(leaderCommit, index of last new entry)" (figure 2).
        commit = max(commit, min(append.commit, lastNew))
        answerAppend(lastNew, .accepted, to: leader, into: &effects)
    }

    private mutating func answerAppend(
        _ index: LogIndex, _ outcome: AppendEntriesReply.Outcome, to leader: NodeID, into effects: inout Effects
    ) {
        let reply = Message.Body.appendEntriesReply(AppendEntriesReply(index: index, outcome: outcome))
        guard isDiskFailing else { return sendWhenDurable(reply, to: leader) }
        // Neither promises anything. The leader keeps asking, so it gets its acknowledgement when the disk works again.
        send(outcome == .accepted && !acknowledgesFromMemory ? .receipt(index) : reply, to: leader, into: &effects)
    }

    private mutating func adopt(_ entries: [Entry], into effects: inout Effects) {
        let first = entries[0].index
        precondition(first > commit, "entry \(first.rawValue) replaces a committed one; commit is \(commit.rawValue)")
        if first <= trail.lastIndex {
            trail.truncate(from: first)
            durability.truncate(from: first)
        }
        for entry in entries {
            trail.append(
                term: entry.term, payloadBytes: entry.payload.count, isConfiguration: entry.kind == .configuration)
        }
        write(entries, into: &effects)
    }

    mutating func onHeartbeat(
        _ heartbeat: Heartbeat, _ message: borrowing Message, into effects: inout Effects
    ) {
        // The leader names an index that this node has acknowledged. After a loss, another entry may be there, or none.
        if loss == nil {
            guard heartbeat.commit <= trail.lastIndex else {
                ignore(message, "a commit index past the log's end: entries were lost", into: &effects)
                return beginLoss(.unknown)
            }
            commit = max(commit, heartbeat.commit)
        }
        send(.heartbeatReply(HeartbeatReply(readSequence: heartbeat.readSequence)), to: message.from, into: &effects)
    }

    // MARK: Follower to leader

    mutating func onAppendEntriesReply(
        _ reply: AppendEntriesReply, _ message: borrowing Message, into effects: inout Effects
    ) {
        guard var leader = takeLeadership() else { return }
        defer { role = .leader(leader) }
        guard let place = leader.slot(of: message.from) else { return }
        leader.peers[place].isRecentlyActive = true
        leader.peers[place].heardAt = now
        switch reply.outcome {
        case .rejected(let hintIndex, let hintTerm):
            // If this log has higher terms at the hint than the follower's log, the logs cannot agree there, so go back
            // further.
            let probe = hintTerm > .zero ? trail.lastPlace(from: hintIndex, termAtMost: hintTerm).index : hintIndex
            guard leader.peers[place].reject(reply.index, hint: probe) else { return }
            if leader.peers[place].state == .replicate { leader.peers[place].becomeProbe() }
            sendAppend(to: place, evenIfEmpty: true, &leader, into: &effects)
        case .accepted:
            guard reply.index <= trail.lastIndex else {
                ignore(message, "acknowledges entries that were never sent", into: &effects)
                return
            }
            onAcknowledged(reply.index, by: place, &leader, into: &effects)
        }
    }

    mutating func onReceipt(_ index: LogIndex, from sender: NodeID, into effects: inout Effects) {
        guard index <= trail.lastIndex, var leader = takeLeadership() else { return }
        defer { role = .leader(leader) }
        guard let place = leader.slot(of: sender) else { return }
        leader.peers[place].noteReceipt(index)
        while sendAppend(to: place, evenIfEmpty: false, &leader, into: &effects) {}
    }

    private mutating func onAcknowledged(
        _ index: LogIndex, by place: Int, _ leader: inout LeaderState, into effects: inout Effects
    ) {
        // An answer that confirms nothing new still ends a probe: the member is there, and its log agrees.
        let isNews = leader.peers[place].acknowledge(index)
        guard isNews || leader.peers[place].match == index && leader.peers[place].state == .probe else { return }
        switch leader.peers[place].state {
        case .probe:
            leader.peers[place].becomeReplicate()
        case .snapshot:
            // Any snapshot may have brought the member to this index. What matters is that the log can continue from
            // here.
            if leader.peers[place].match.next >= trail.firstIndex {
                leader.peers[place].becomeProbe()
                leader.peers[place].becomeReplicate()
            }
        case .replicate:
            leader.peers[place].inflights.free(through: index)
        }
        if advanceCommit(&leader) {
            releasePostponedReads(&leader, into: &effects)
            announceCommit(&leader, into: &effects)
        } else if options.announcesCommit, leader.peers[place].wantsCommit(commit) {
            sendAppend(to: place, evenIfEmpty: true, &leader, into: &effects)
        }
        // There may now be room for several messages.
        while sendAppend(to: place, evenIfEmpty: false, &leader, into: &effects) {}
        continueTransfer(to: place, &leader, into: &effects)
        tellOfHandover(place, &leader, into: &effects)
    }

    /// This node's log is durable up to `index`. A leader counts itself like every other member (§10.2.1 of the
    /// thesis).
    mutating func acknowledgeOwn(_ index: LogIndex, _ leader: inout LeaderState, into effects: inout Effects) {
        guard let own = leader.slot(of: options.id), leader.peers[own].acknowledge(index) else { return }
        if advanceCommit(&leader) {
            releasePostponedReads(&leader, into: &effects)
            announceCommit(&leader, into: &effects)
        }
    }

    mutating func onHeartbeatReply(
        _ reply: HeartbeatReply, _ message: borrowing Message, into effects: inout Effects
    ) {
        guard var leader = takeLeadership() else { return }
        defer { role = .leader(leader) }
        guard let place = leader.slot(of: message.from) else { return }
        leader.peers[place].isRecentlyActive = true
        leader.peers[place].heardAt = now
        // If entries are still being read for the member, no message was lost yet, so keep waiting.
        let hasJustProbed = leader.peers[place].state == .probe && leader.peers[place].probedHeavilyAt == now
        if !leader.peers[place].isPageUnderWay, !hasJustProbed { leader.peers[place].isFlowPaused = false }
        if leader.peers[place].match < trail.lastIndex || leader.peers[place].state == .probe {
            sendAppend(to: place, evenIfEmpty: true, &leader, into: &effects)
        }
        guard reply.readSequence <= leader.reads.sequence else {
            ignore(message, "answers a heartbeat that was never sent", into: &effects)
            return
        }
        if reply.readSequence > leader.peers[place].answeredSequence {
            leader.peers[place].answeredSequence = reply.readSequence
            advanceReads(&leader, into: &effects)
        }
    }

    /// "If there exists an N such that N > commitIndex, a majority of matchIndex[i] ≥ N, and log[N].term ==
    /// currentTerm:
    /// set commitIndex = N" (figure 2; why the term matters: figure 8).
    mutating func advanceCommit(_ leader: inout LeaderState) -> Bool {
        let reached = leader.reached(in: deciding) { leader.peers[$0].match.rawValue }
        let index = LogIndex(rawValue: min(reached, trail.lastIndex.rawValue))
        guard index > commit else { return false }
        guard trail.term(at: index) == term || commitsOlderTermsByCount else { return false }
        commit = index
        return true
    }

    mutating func onUnreachable(_ node: NodeID) {
        guard var leader = takeLeadership() else { return }
        if let place = leader.slot(of: node) {
            // Appends that were sent without waiting for answers are probably lost.
            if leader.peers[place].state == .replicate { leader.peers[place].becomeProbe() }
            leader.peers[place].isPageUnderWay = false
        }
        role = .leader(leader)
    }
}
