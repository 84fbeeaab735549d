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
    private let waiting = Mutex(FairQueue<@Sendable (_ isDropped: Bool) -> Void>())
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
        for host: String? = nil, on eventLoop: any EventLoop, _ body: @escaping @Sendable () -> Answer,
        _ done: @escaping StoreClient.Done<Answer>
    ) {
        let done = NIOLoopBound(done, eventLoop: eventLoop)
        let deadline = NIODeadline.now() + Self.waitMax
        let dropped = waiting.withLock { waiting in
            waiting.add(for: host, countMax: Self.waitingMax) { isDropped in
                let result: Swift.Result<Answer, StoreError> =
                    isDropped || NIODeadline.now() > deadline
                    ? .failure(.undecided(.tooManyRequests)) : .success(body())
                eventLoop.execute { done.value(result) }
            }
        }
        if let dropped { return dropped(true) }
        queue.addOperation { [self] in waiting.withLock { $0.next() }?(false) }
    }

    func check(
        _ password: String, _ hash: [UInt8], of name: Authorization.UserName, for host: String?,
        on eventLoop: any EventLoop, _ done: @escaping StoreClient.Done<Bool>
    ) {
        let name = Array(name.prefix(Author.nameBytesMax))
        work(for: host, on: eventLoop, { PasswordHash.matches(password, hash) }) { [self] result in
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

/// Addresses take turns, so that one cannot keep the others from logging in. Of one address, the newest job goes first:
/// its client is the most likely to be still waiting.
private struct FairQueue<Job: Sendable> {
    private var lines: [(host: String?, jobs: [Job])] = []

    /// - Returns: the oldest job of the longest line, if one had to make room.
    mutating func add(for host: String?, countMax: Int, _ job: Job) -> Job? {
        if let place = lines.firstIndex(where: { $0.host == host }) {
            lines[place].jobs.append(job)
        } else {
            lines.append((host, [job]))
        }
        guard lines.reduce(0, { $0 + $1.jobs.count }) > countMax,
            let longest = lines.indices.max(by: { lines[$0].jobs.count < lines[$1].jobs.count })
        else { return nil }
        defer { if lines[longest].jobs.isEmpty { lines.remove(at: longest) } }
        return lines[longest].jobs.removeFirst()
    }

    mutating func next() -> Job? {
        guard !lines.isEmpty else { return nil }
        var line = lines.removeFirst()
        defer { if !line.jobs.isEmpty { lines.append(line) } }
        return line.jobs.removeLast()
    }
}
