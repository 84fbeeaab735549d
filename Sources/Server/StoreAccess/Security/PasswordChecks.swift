import Digests
import Foundation
import MVCC
import NIOCore
import RaftRuntime
import Synchronization

/// Passwords are hashed and compared on threads of their own, since that takes long on purpose. Whoever guesses waits
/// longer each time.
final class PasswordChecks: Sendable {
    private let failures = Mutex<[Authorization.UserName: Int]>([:])
    private let queue = OperationQueue()
    private let waiting = Atomic(0)
    private static let waitingMax = 1_024
    /// After this time in the queue, the client has given up.
    private static let waitMax = TimeAmount.seconds(10)
    private static let namesMax = 10_000
    private static let delayMin = TimeAmount.milliseconds(100)
    /// Clients give up on logging in after two seconds.
    private static let doublingsMax = 3

    /// A hash that no password has: comparing with it takes as long as with a user's.
    let nobodysHash: [UInt8]
    /// bcrypt's: each step doubles the time.
    let cost: Int

    init(cost: Int) {
        self.cost = cost
        // Anybody may try to log in, so logins must leave processors for everything else.
        queue.maxConcurrentOperationCount = max(1, System.coreCount / 2)
        // Letters of bcrypt's alphabet where the salt and the hash stand.
        nobodysHash =
            Array("$2b$\(cost < 10 ? "0" : "")\(cost)$".utf8) + [UInt8](repeating: UInt8(ascii: "."), count: 53)
    }

    func work<Answer: Sendable>(
        on eventLoop: any EventLoop, _ body: @escaping @Sendable () -> Answer,
        _ done: @escaping StoreClient.Done<Answer>
    ) {
        guard waiting.load(ordering: .relaxed) < Self.waitingMax else {
            return done(.failure(.undecided(.tooManyRequests)))
        }
        waiting.add(1, ordering: .relaxed)
        let done = NIOLoopBound(done, eventLoop: eventLoop)
        let deadline = NIODeadline.now() + Self.waitMax
        queue.addOperation { [self] in
            let result: Swift.Result<Answer, StoreError> =
                NIODeadline.now() < deadline ? .success(body()) : .failure(.undecided(.tooManyRequests))
            waiting.subtract(1, ordering: .relaxed)
            eventLoop.execute { done.value(result) }
        }
    }

    func check(
        _ password: String, _ hash: [UInt8], of name: Authorization.UserName, on eventLoop: any EventLoop,
        _ done: @escaping StoreClient.Done<Bool>
    ) {
        let name = Array(name.prefix(Author.nameBytesMax))
        work(on: eventLoop, { PasswordHash.matches(password, hash) }) { [self] result in
            guard case .success(let isRight) = result else { return done(result) }
            guard !isRight else {
                failures.withLock { $0[name] = nil }
                return done(result)
            }
            let count = failures.withLock { failures in
                if failures.count >= Self.namesMax { failures = [:] }
                failures[name, default: 0] += 1
                return failures[name]!
            }
            let delay = Self.delayMin * (1 << min(count - 1, Self.doublingsMax))
            eventLoop.assumeIsolated().scheduleTask(in: delay) { done(result) }
        }
    }
}
