package import EtcdAPI
import EtcdErrors
package import HTTP2
import MVCC
package import NIOCore
package import RaftCore
import RaftRuntime
package import StoreAccess

/// Changes the members of the cluster, for everybody who needs that: etcd's calls, the routes for joining, a learner
/// that wants to become a voter, and autopilot.
package struct MemberChanges: Sendable {
    package let store: LocalStore
    package let rules: MembershipRules

    package init(store: LocalStore, rules: MembershipRules) {
        self.store = store
        self.rules = rules
    }

    /// Decides which change to make, based on the cluster's current state.
    package typealias Judge = (ClusterView) throws(EtcdError) -> MembershipRules.Plan

    package enum Failure: Error, Hashable, Sendable {
        /// This member's rules do not allow the change.
        case refused(EtcdError)
        /// The leader has refused the change, or it was not decided.
        case failed(StoreError)

        package var status: GRPCStatus {
            switch self {
            case .refused(let error): GRPCStatus(error)
            case .failed(let error): GRPCStatus(error)
            }
        }
    }

    package struct Attempt {
        /// One of the server's event loops.
        var eventLoop: any EventLoop
        var deadline: NIODeadline
        var judge: Judge
        var caller = Caller.member
        var isCancelled: () -> Bool = { false }
        /// Called at the end with the cluster's state after the change, and the member that was changed.
        var done: (Swift.Result<(view: ClusterView, id: NodeID), Failure>) -> Void

        package init(
            eventLoop: any EventLoop, deadline: NIODeadline, judge: @escaping Judge, caller: Caller = Caller.member,
            isCancelled: @escaping () -> Bool = { false },
            done: @escaping (Swift.Result<(view: ClusterView, id: NodeID), Failure>) -> Void
        ) {
            self.eventLoop = eventLoop
            self.deadline = deadline
            self.judge = judge
            self.caller = caller
            self.isCancelled = isCancelled
            self.done = done
        }
    }

    /// How long to wait for another change before trying again.
    private static let retryPause = TimeAmount.milliseconds(20)

    package var patience: NIODeadline { NIODeadline.now() + store.requestTimeout }

    /// Judges a change by the cluster's current state, and makes it. If the members have changed in between, or another
    /// change is in progress, it starts again, until the deadline.
    ///
    /// Like etcd, it first checks with this member's own state whether enough members are available. If not, reading
    /// the current state might never succeed.
    package func make(_ attempt: Attempt) {
        var attempt = attempt
        attempt.done = { [original = attempt] result in
            if case .failure(.refused(let error)) = result {
                store.client(on: original.eventLoop).record(
                    "member change", of: original.caller, refusal: error.message)
            }
            original.done(result)
        }
        var objection: EtcdError?
        do throws(EtcdError) {
            _ = try attempt.judge(store.cluster)
        } catch {
            objection = error
        }
        if objection == .memberBadURLs { return attempt.done(.failure(.refused(.memberBadURLs))) }
        do throws(StoreError) {
            try store.client(on: attempt.eventLoop).view(as: attempt.caller).requireRoot()
        } catch {
            return attempt.done(.failure(.failed(error)))
        }
        if let objection, objection == .memberNotEnoughStarted || objection == .unhealthy {
            return attempt.done(.failure(.refused(objection)))
        }
        judgeAndMake(attempt)
    }

    private func judgeAndMake(_ attempt: Attempt) {
        guard !attempt.isCancelled() else { return }
        store.client(on: attempt.eventLoop).read(as: attempt.caller) { result in
            do throws(EtcdError) {
                switch result {
                case .success(let view): propose(try attempt.judge(view.cluster), attempt)
                case .failure(let failure): attempt.done(.failure(.failed(failure)))
                }
            } catch {
                attempt.done(.failure(.refused(error)))
            }
        }
    }

    private func propose(_ plan: MembershipRules.Plan, _ attempt: Attempt) {
        store.client(on: attempt.eventLoop).change(plan.change, as: attempt.caller) { result in
            switch result {
            // The new state was published before this answer was sent, so it includes this change, and perhaps later
            // ones.
            case .success(true): settle(plan, attempt)
            case .success(false): again(attempt, instead: .refused(.timeout))
            case .failure(.undecided(.configurationRefused(let reason))) where reason.passes:
                again(attempt, instead: .failed(.undecided(.configurationRefused(reason))))
            // The change was not accepted, so it can be repeated.
            case .failure(.undecided(.leaderChanging)), .failure(.undecided(.noLeader)):
                again(attempt, instead: .refused(.noLeader))
            case .failure(let error): attempt.done(.failure(.failed(error)))
            }
        }
    }

    /// Waits until the change is complete. Several changes at once use a joint configuration, which the leader leaves
    /// by itself.
    private func settle(_ plan: MembershipRules.Plan, _ attempt: Attempt) {
        let view = store.cluster
        guard plan.change.changes.count > 1, view.configuration.isJoint, NIODeadline.now() < attempt.deadline else {
            return attempt.done(.success((view, plan.member)))
        }
        attempt.eventLoop.assumeIsolated().scheduleTask(in: Self.retryPause) { settle(plan, attempt) }
    }

    private func again(_ attempt: Attempt, instead failure: Failure) {
        guard NIODeadline.now() + Self.retryPause < attempt.deadline else { return attempt.done(.failure(failure)) }
        attempt.eventLoop.assumeIsolated().scheduleTask(in: Self.retryPause) { judgeAndMake(attempt) }
    }
}

extension ConfigurationRefusal {
    /// Whether the reason is temporary: another change is in progress.
    fileprivate var passes: Bool {
        switch self {
        case .pending, .isJoint: true
        default: false
        }
    }
}
