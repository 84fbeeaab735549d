package import MVCC
package import NIOCore
import NIOPosix
package import RaftCore
package import RaftRuntime
package import Replica

// What is about the members and not about keys.
extension StoreClient {
    package func change(_ command: AlarmCommand, as caller: Caller, _ done: @escaping Done<AlarmOutcome> = { _ in }) {
        let done = observed(AuditAction(command), of: caller, done)
        judge(caller, or: done, by: Self.root) { [self] permit in
            propose(command.payload, as: caller, by: permit, .alarm(done))
        }
    }

    /// Tells the cluster this member's name and client URLs.
    package func publish(_ attributes: Member, _ done: @escaping Done<Void>) {
        var payload = [UInt8](repeating: 0, count: ProposalID.encodedBytes)
        payload.append(CommandKind.memberAttributes.rawValue)
        propose(payload + attributes.encode(), as: .member, by: .everything, .members(done))
    }

    /// Has a change of the members made.
    /// - Parameter done: with whether it was made; if not, the members are others than those that it was judged by.
    package func change(_ change: ConfigurationChange, as caller: Caller, _ done: @escaping Done<Bool>) {
        let done = observed(AuditAction(change), of: caller, done)
        judge(caller, or: done, by: Self.root) { [self] _ in propose(change, done) }
    }

    private func propose(_ change: ConfigurationChange, _ done: @escaping Done<Bool>) {
        let ticket = AwaitedReply<ReplicaResult>.ticket(on: eventLoop) { [shared] result in
            switch result {
            case .success(.membersChanged): done(.success(true))
            case .success(.membershipOutdated): done(.success(false))
            case .success: preconditionFailure("a change of the members was answered as another command")
            case .failure(let failure): done(.failure(.undecided(shared.timeouts.told(failure, by: shared.node))))
            }
        }
        shared.node.change(change, ticket: ticket)
    }

    /// Has another member lead.
    package func transferLeadership(
        to member: NodeID?, timeout: TimeAmount, as caller: Caller, _ done: @escaping Done<TransferConclusion>
    ) {
        let done = observed(AuditAction("move-leader", [("id", member.map(AuditValue.member))]), of: caller, done)
        judge(caller, or: done, by: Self.root) { [self] _ in
            shared.node.transferLeadership(
                to: member, ticket: ticket(done), timeoutNanoseconds: UInt64(max(0, timeout.nanoseconds)))
        }
    }

    /// What this member knows as the leader, of the others' logs too.
    package func consensusStatus(as caller: Caller, _ done: @escaping Done<RaftCore.Status>) {
        judge(caller, or: done, by: Self.anyUser) { [self] _ in shared.node.status(ticket(done)) }
    }

    /// Answers when the engine has everything that is applied now, durably.
    package func flush(as caller: Caller, _ done: @escaping Done<LogIndex>) {
        do throws(StoreError) {
            try view(as: caller).requireRoot()
        } catch {
            return done(.failure(error))
        }
        shared.node.flush(ticket(done))
    }

    private func ticket<Answer: Sendable>(_ done: @escaping Done<Answer>) -> Ticket<Answer> {
        AwaitedReply<Answer>.ticket(on: eventLoop) { done($0.mapError(StoreError.undecided)) }
    }
}

// What walks through the whole state.
extension StoreClient {
    /// Does it where it holds up nobody, one walk after the other.
    package func walk<Answer: Sendable>(
        _ work: @escaping @Sendable () throws(StoreError) -> Answer, _ done: @escaping Done<Answer>
    ) {
        run(work, on: shared.workers.walks, done)
    }

    /// How many keys an event loop reads at once. That takes about a millisecond.
    package static let keysOnLoopMax = 1_024

    /// Reads a piece of a long list on another thread. Lists take turns there, and none waits for a walk.
    package func readOffLoop<Answer: Sendable>(
        _ work: @escaping @Sendable () throws(StoreError) -> Answer, _ done: @escaping Done<Answer>
    ) {
        run(work, on: shared.workers.lists, done)
    }

    private func run<Answer: Sendable>(
        _ work: @escaping @Sendable () throws(StoreError) -> Answer, on threads: NIOThreadPool,
        _ done: @escaping Done<Answer>
    ) {
        let held = NIOLoopBound(done, eventLoop: eventLoop)
        threads.submit { [eventLoop] state in
            let result: Swift.Result<Answer, StoreError> =
                state == .cancelled ? .failure(.undecided(.stopped)) : Swift.Result(catching: work)
            eventLoop.execute { held.value(result) }
        }
    }
}
