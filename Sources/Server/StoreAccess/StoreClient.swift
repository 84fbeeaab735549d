import MVCC
package import NIOCore
import RaftCore
import RaftRuntime
import Replica
import Synchronization

/// One event loop's way to this member's store: the only one that there is. What is asked for passes here in one order:
/// who asks and what he may, the request's form, its size, the quota; then the replica decides it, or it is read; then
/// it is counted.
///
/// Everything is asked for and answered on the event loop; an answer never comes before the call returns, unless it is
/// a refusal. What is asked for in one round of the loop goes to the replica together, and what is answered together is
/// written and flushed together: each stage hands over batches, not requests.
package final class StoreClient: @unchecked Sendable {  // used on its event loop only, but for the sinks
    package typealias Done<Answer> = (Swift.Result<Answer, StoreError>) -> Void

    package let eventLoop: any EventLoop
    let shared: LocalStore.Shared
    private var proposals: [CommandProposal<KeyValueMachine>] = []
    private var readers: [Reader] = []
    private var isScheduled = false
    private var waitingWrites = Slots<WaitingWrite>()
    private var waitingReads = Slots<WaitingReads>()
    /// When this round's first request was handed in: one look at the clock serves the round.
    private var roundBegan: UInt64 = 0
    /// Whether this member has everything that was acknowledged before the request that is judged now.
    private var isUpToDate = false
    private var writeSink: WriteSink!
    private var readSink: ReadSink!
    private(set) var renewals: LeaseRenewals!
    private let permits: Permits
    package let watches: LoopWatches

    /// Each kind of command has its own kind of answer.
    enum Answer {
        case put(Done<PutAnswer>)
        case delete(Done<DeleteAnswer>)
        case transaction(Done<TransactionAnswer>)
        case compaction(Done<Revision>)
        case lease(Done<LeaseOutcome>)
        case alarm(Done<AlarmOutcome>)
        case members(Done<Void>)
        case authorization(Done<Revision>)
    }

    private struct WaitingWrite {
        var answer: Answer
        var caller: Caller
        /// Zero: its time is not counted.
        var since: UInt64
    }

    private struct Reader {
        var caller: Caller
        var done: Done<StoreView>
    }

    private struct WaitingReads {
        var readers: [Reader]
        var since: UInt64
    }

    init(eventLoop: any EventLoop, _ shared: LocalStore.Shared) {
        self.eventLoop = eventLoop
        self.shared = shared
        permits = Permits(
            current: shared.authorization, tokens: shared.tokens,
            certificatesAreUsers: shared.limits.certificatesAreUsers)
        watches = LoopWatches(eventLoop: eventLoop, shared, permits)
        writeSink = WriteSink(self)
        readSink = ReadSink(self)
        renewals = LeaseRenewals(client: self)
    }

    package var limits: LocalStore.Limits { shared.limits }

    /// What the caller may do now. Most requests are judged by themselves; this is for what is not about keys.
    package func permit(for caller: Caller) -> Permit { permits.permit(for: caller) }

    /// The same, if it allows what is asked for; if not, that is the answer.
    /// - Parameter askAgain: see ``refuse(_:_:orElse:)``. Nil for what concerns this member alone.
    func permit<Answer>(
        for caller: Caller, or done: @escaping Done<Answer>, orElse askAgain: (() -> Void)? = nil,
        _ check: (Permit) throws(RequestError) -> Void
    ) -> Permit? {
        let permit = permit(for: caller)
        do throws(RequestError) {
            try check(permit)
            return permit
        } catch {
            refuse(error, done, orElse: askAgain)
            return nil
        }
    }

    func rootPermit<Answer>(
        for caller: Caller, or done: @escaping Done<Answer>, orElse askAgain: (() -> Void)? = nil
    ) -> Permit? {
        permit(for: caller, or: done, orElse: askAgain) { permit throws(RequestError) in try permit.requireRoot() }
    }

    func userPermit<Answer>(
        for caller: Caller, or done: @escaping Done<Answer>, orElse askAgain: (() -> Void)? = nil
    ) -> Permit? {
        permit(for: caller, or: done, orElse: askAgain) { permit throws(RequestError) in try permit.requireUser() }
    }

    /// Refuses a request, but not by users and roles that others have changed: this member may not know that yet.
    /// - Parameter askAgain: makes the same request. It is called when the member has everything that was acknowledged
    ///   before; if the request is not allowed then either, it is refused.
    func refuse<Answer>(_ error: RequestError, _ done: @escaping Done<Answer>, orElse askAgain: (() -> Void)?) {
        guard let askAgain, !isUpToDate else { return done(.failure(.refused(error))) }
        read(as: .member) { [self] result in
            if case .failure(let error) = result { return done(.failure(error)) }
            isUpToDate = true
            askAgain()
            isUpToDate = false
        }
    }

    // MARK: Reading

    /// The state with everything in it that was acknowledged before now, anywhere in the cluster.
    package func read(as caller: Caller, _ done: @escaping Done<StoreView>) {
        readers.append(Reader(caller: caller, done: done))
        schedule()
    }

    /// What this member has applied, at once. That may be behind what others have acknowledged.
    package func view(as caller: Caller) -> StoreView {
        view(shared.node.published.view, as: caller)
    }

    private func view(_ state: ReplicaView, as caller: Caller) -> StoreView {
        StoreView(state, of: shared.node, by: permits.permit(for: caller, by: state.authorization))
    }

    // MARK: Batches

    /// Proposes a command.
    /// - Parameters:
    ///   - permit: that it was judged by.
    ///   - isTimed: it is one of a client's about keys.
    func propose(
        _ payload: consuming [UInt8], as caller: Caller, by permit: Permit, isTimed: Bool = false, _ answer: Answer
    ) {
        switch permit {
        case .everything: break
        case .ownWork:
            if shared.authorization.revision != 0 { LoggedCommand.note(judgedBy: LoggedCommand.ownWork, in: &payload) }
        case .rights(let rights): LoggedCommand.note(judgedBy: rights.revision, for: rights.user, in: &payload)
        case .nobody(let error): return answer.fail(.refused(error))
        }
        schedule()
        let since = isTimed ? roundBegan : 0
        let token = waitingWrites.insert(WaitingWrite(answer: answer, caller: caller, since: since))
        proposals.append(CommandProposal(payload: payload, ticket: Ticket(sink: writeSink, token: token)))
    }

    /// Users or roles have changed while a command was on its way, and it had no effect: what its caller may do now
    /// counts.
    private func proposeAgain(_ command: [UInt8], _ waiting: WaitingWrite) {
        let permit = permits.permit(for: waiting.caller)
        command.withUnsafeBytes { bytes in
            guard let logged = LoggedCommand(bytes) else { preconditionFailure("a proposed command is none") }
            do throws(RequestError) {
                try permit.require { $0.allow(logged) }
            } catch {
                return waiting.answer.fail(.refused(error))
            }
            let head = [UInt8](repeating: 0, count: ProposalID.encodedBytes) + [logged.kind.rawValue]
            propose(head + logged.record, as: waiting.caller, by: permit, isTimed: waiting.since != 0, waiting.answer)
        }
    }

    /// What is handed in during this round of the event loop leaves at its end.
    func schedule() {
        guard !isScheduled else { return }
        isScheduled = true
        roundBegan = NIODeadline.now().uptimeNanoseconds
        eventLoop.execute { [self] in
            renewals.leave()
            isScheduled = false
            if !proposals.isEmpty {
                let batch = proposals
                proposals = []
                proposals.reserveCapacity(batch.count)
                if batch.count == 1, waitingWrites.count == 1, waitingReads.count == 0 {
                    shared.node.proposeAlone(batch[0])
                } else {
                    shared.node.propose(batch)
                }
            }
            if !readers.isEmpty {
                let token = waitingReads.insert(WaitingReads(readers: readers, since: roundBegan))
                readers = []
                shared.node.read(Ticket(sink: readSink, token: token))
            }
        }
    }

    /// What was proposed may still take effect.
    func refuseWaiting() {
        shared.batches.begin(on: eventLoop)
        for waiting in waitingWrites.removeAll() { waiting.answer.fail(.undecided(.stopped)) }
        for waiting in waitingReads.removeAll() {
            for reader in waiting.readers { reader.done(.failure(.undecided(.stopped))) }
        }
        shared.batches.end(on: eventLoop)
    }

    fileprivate func completeWrites(_ replies: [Reply<ReplicaResult>]) {
        shared.batches.begin(on: eventLoop)
        let now = NIODeadline.now().uptimeNanoseconds
        // Most of a batch was handed in during one round.
        var (since, count) = (UInt64(0), 0)
        for reply in replies {
            guard let waiting = waitingWrites.remove(reply.token) else { continue }
            if waiting.since != since {
                shared.times.writes.record(now, since: since, count: count)
                (since, count) = (waiting.since, 0)
            }
            count += 1
            switch reply.answer {
            case .success(.judgementOutdated(let command)): proposeAgain(command, waiting)
            case .success(let result): waiting.answer.succeed(result)
            case .failure(let failure):
                shared.failures.proposals.add(1, ordering: .relaxed)
                waiting.answer.fail(.undecided(shared.timeouts.told(failure, by: shared.node)))
            }
        }
        shared.times.writes.record(now, since: since, count: count)
        shared.batches.end(on: eventLoop)
    }

    fileprivate func completeReads(_ replies: [Reply<ReplicaView>]) {
        shared.batches.begin(on: eventLoop)
        for reply in replies {
            if case .failure = reply.answer { shared.failures.reads.add(1, ordering: .relaxed) }
            guard let waiting = waitingReads.remove(reply.token) else { continue }
            switch reply.answer {
            case .success(let state):
                // One for all: event loops share the counts of what is in it.
                var view = StoreView(state, of: shared.node, by: .everything)
                for reader in waiting.readers {
                    view.permit = permits.permit(for: reader.caller, by: state.authorization)
                    reader.done(.success(view))
                }
            case .failure(let failure): for reader in waiting.readers { reader.done(.failure(.undecided(failure))) }
            }
            shared.times.reads.record(
                NIODeadline.now().uptimeNanoseconds, since: waiting.since, count: waiting.readers.count)
        }
        shared.batches.end(on: eventLoop)
    }
}

extension StoreClient.Answer {
    fileprivate func fail(_ error: StoreError) {
        switch self {
        case .put(let done): done(.failure(error))
        case .delete(let done): done(.failure(error))
        case .transaction(let done): done(.failure(error))
        case .compaction(let done): done(.failure(error))
        case .lease(let done): done(.failure(error))
        case .alarm(let done): done(.failure(error))
        case .members(let done): done(.failure(error))
        case .authorization(let done): done(.failure(error))
        }
    }

    fileprivate func succeed(_ result: ReplicaResult) {
        switch self {
        case .lease(let done):
            let outcome = LeaseCommand.answer(in: result)
            if case .failed(let error) = outcome.result {
                done(.failure(.refused(error)))
            } else {
                done(.success(outcome))
            }
        case .alarm(let done): done(.success(AlarmCommand.answer(in: result)))
        case .members(let done): done(.success(()))
        case .authorization(let done):
            let outcome = AuthorizationCommand.answer(in: result)
            if let refusal = outcome.refusal {
                done(.failure(.refused(refusal)))
            } else {
                done(.success(outcome.revision))
            }
        case .put, .delete, .transaction, .compaction: succeed(Command.answer(in: result))
        }
    }

    private func succeed(_ outcome: Outcome) {
        switch (self, outcome.result) {
        case (_, .failed(let error)): fail(.refused(error))
        case (.put(let done), .put(let answer)): done(.success(answer))
        case (.delete(let done), .delete(let answer)): done(.success(answer))
        case (.transaction(let done), .transaction(var answer)):
            answer.revision = answer.revision ?? outcome.revision
            done(.success(answer))
        case (.compaction(let done), .compacted): done(.success(outcome.revision))
        default: preconditionFailure("a command was answered as one of another kind")
        }
    }
}

private final class WriteSink: ReplySink {
    private let client: StoreClient
    init(_ client: StoreClient) { self.client = client }

    func deliver(_ replies: [Reply<ReplicaResult>]) {
        client.eventLoop.execute { [client] in client.completeWrites(replies) }
    }
}

private final class ReadSink: ReplySink {
    private let client: StoreClient
    init(_ client: StoreClient) { self.client = client }

    func deliver(_ replies: [Reply<ReplicaView>]) {
        client.eventLoop.execute { [client] in client.completeReads(replies) }
    }
}
