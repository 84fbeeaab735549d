import MVCC
import Platform
import RaftCore
import RaftSimulation
import Replica

/// Clients that take a lock with etcd's recipe. Each one creates a key with a common prefix, attached to its lease. The
/// client with the oldest key holds the lock. After waiting, a client checks again that its key still exists.
///
/// Then it writes to a resource outside the cluster, with the create revision of its key as a fencing token. Some
/// clients are suspended for longer than their lease, and then continue as if nothing had happened.
///
/// The workload checks three rules:
/// - A later holder of the lock has a greater token.
/// - Nobody takes the lock while the lease of another holder is still valid, measured with a true clock.
/// - The resource never goes back, because it refuses tokens that are smaller than one that it has seen.
///
/// It also counts how often the resource had to refuse a token. Without fencing, these writes would have succeeded: a
/// lock alone does not exclude other clients reliably.
package final class LockWorkload {
    package struct Options: Sendable {
        package var clients = 3
        /// A holder is suspended before one of so many writes.
        package var writesPerStop = 8
        package var ttlMax = 2
        /// Whether clients check their key again after waiting. If not, they may take a lock that they have already
        /// lost. A test uses this to show that the checks detect it.
        package var looksAgain = true

        package init() {}
    }

    private let cluster: StoreCluster
    private let requests: ClusterRequests
    private let leases: LeaseWorkload
    private let options: Options
    private var random: RandomSource
    private var newestSeen = Revision(0)
    private var holders: [Holder] = []
    /// The times at which a lock was certainly taken, with the tokens.
    private var taken: [(at: UInt64, token: Int64)] = []
    package private(set) var resource = FencedResource()
    package var takings: Int { taken.count }

    /// A client with its lease and its key.
    private final class Holder {
        let lease: LeaseID
        let ttl: Int64
        var token: Int64 = 0
        var isStopped = false
        var hasEnded = false

        init(_ lease: Lease) {
            self.lease = lease.id
            ttl = lease.ttl
        }

        var key: [UInt8] { Array("lock/\(lease.rawValue)".utf8) }
    }

    private static let prefix = KeyRange(key: Array("lock/".utf8), end: .upTo(Array("lock0".utf8)))

    package init(cluster: StoreCluster, leases: LeaseWorkload, seed: UInt64, options: Options) {
        self.cluster = cluster
        self.leases = leases
        self.options = options
        requests = ClusterRequests(cluster: cluster, patienceNanoseconds: 800_000_000)
        random = RandomSource(seed: seed ^ 0x10c4)
    }

    package func start() { for _ in 0..<options.clients { begin() } }

    private func later(_ least: UInt64, _ most: UInt64, _ action: @escaping () -> Void) {
        cluster.queue.schedule(after: least + random.next() % (most - least)) { [self] in
            if !leases.isStopped { action() }
        }
    }

    /// Continues when the client is running, which may be later.
    private func goOn(_ holder: Holder, _ action: @escaping () -> Void) {
        guard !leases.isStopped else { return }
        guard holder.isStopped else { return action() }
        later(50_000_000, 100_000_000) { [self] in goOn(holder, action) }
    }

    // MARK: Clients

    private func begin() {
        later(1, 400_000_000) { [self] in
            leases.grant(ttl: Int64(1 + random.below(options.ttlMax))) { [self] lease in
                guard let lease else { return begin() }
                let holder = Holder(lease)
                holders.append(holder)
                keepAlive(holder)
                enter(holder)
            }
        }
    }

    private func keepAlive(_ holder: Holder) {
        later(UInt64(holder.ttl) * 200_000_000, UInt64(holder.ttl) * 400_000_000) { [self] in
            guard !holder.hasEnded else { return }
            // Like a process that is suspended, or collects garbage.
            if random.oneIn(20) { stop(holder) }
            goOn(holder) { [self] in
                guard !holder.hasEnded else { return }
                leases.renew(holder.lease) { [self] lives in if lives { keepAlive(holder) } }
            }
        }
    }

    private func stop(_ holder: Holder) {
        guard !holder.isStopped else { return }
        holder.isStopped = true
        later(100_000_000, 5_000_000_000) { holder.isStopped = false }
    }

    private func giveUp(_ holder: Holder) {
        holder.hasEnded = true
        begin()
    }

    /// Creates the key, unless an earlier attempt whose answer was lost has already created it.
    private func enter(_ holder: Holder) {
        let key = KeyRange(key: holder.key)
        let transaction = Transaction(
            comparisons: [Comparison(key, .equal, .createRevision(0))],
            success: [.put(PutOperation(key: holder.key, value: [], lease: holder.lease))],
            failure: [.range(RangeQuery(key))])
        requests.propose(.transaction(transaction), through: requests.anyMember(&random)) { [self] outcome in
            goOn(holder) { [self] in
                guard let outcome else { return enter(holder) }
                guard case .transaction(let answer) = outcome.result else { return giveUp(holder) }
                if answer.succeeded {
                    holder.token = outcome.revision.rawValue
                } else if case .range(let range)? = answer.answers.first, let pair = range.keyValues.first {
                    holder.token = pair.createRevision.rawValue
                } else {
                    return giveUp(holder)
                }
                wait(holder)
            }
        }
    }

    /// Waits until no other key is older. (A real client watches the next older key; this one asks repeatedly.)
    private func wait(_ holder: Holder) {
        read(holder) { [self] view, _ in
            var query = RangeQuery(Self.prefix)
            query.maxCreateRevision = Revision(holder.token - 1)
            query.sortTarget = .createRevision
            query.sortOrder = .descending
            query.limit = 1
            guard try view.range(query).keyValues.isEmpty else {
                return later(20_000_000, 200_000_000) { [self] in goOn(holder) { [self] in wait(holder) } }
            }
            if options.looksAgain { lookAgain(holder) } else { take(holder, askedAt: cluster.queue.now) }
        }
    }

    private func lookAgain(_ holder: Holder) {
        read(holder) { [self] view, askedAt in
            let pair = try view.range(RangeQuery(KeyRange(key: holder.key))).keyValues.first
            guard pair?.createRevision.rawValue == holder.token else { return giveUp(holder) }
            take(holder, askedAt: askedAt)
        }
    }

    private func read(_ holder: Holder, _ use: @escaping (ReadView, UInt64) throws -> Void) {
        let (askedAt, seen) = (cluster.queue.now, newestSeen)
        requests.read(through: requests.anyMember(&random)) { [self] view in
            guard let view else {
                return later(1_000_000, 100_000_000) { [self] in goOn(holder) { [self] in read(holder, use) } }
            }
            if view.revision < seen { cluster.fail("a read for a lock was older than one that had ended before it") }
            newestSeen = max(newestSeen, view.revision)
            do { try use(view, askedAt) } catch { cluster.fail("a read for a lock failed: \(error)") }
        }
    }

    // MARK: The holder of the lock

    private func take(_ holder: Holder, askedAt: UInt64) {
        let now = cluster.queue.now
        if let earlier = taken.last(where: { $0.at < askedAt && $0.token > holder.token }) {
            cluster.fail("a lock was taken with token \(holder.token) after it had been with \(earlier.token)")
        }
        for other in holders where other !== holder && !other.hasEnded && other.token != 0 && isTaken(by: other) {
            guard let end = leases.promisedEnd(of: other.lease), end > now else { continue }
            // This holder's lease may have ended while its answer was on the way. Then only its token keeps it out.
            if other.token > holder.token, leases.promisedEnd(of: holder.lease) ?? 0 <= now { continue }
            cluster.fail(
                "a lock was taken with token \(holder.token) while the lease of who holds it with \(other.token) was "
                    + "to live for \((end - now) / 1_000_000) ms more")
        }
        taken.append((now, holder.token))
        cluster.record(UInt64(holder.token))
        use(holder, writes: 1 + random.below(8))
    }

    private func isTaken(by holder: Holder) -> Bool { taken.contains { $0.token == holder.token } }

    private func use(_ holder: Holder, writes: Int) {
        guard writes > 0 else { return release(holder) }
        if random.oneIn(options.writesPerStop) { stop(holder) }
        later(5_000_000, 300_000_000) { [self] in
            goOn(holder) { [self] in
                // The write needs some time to arrive.
                let token = holder.token
                later(1_000_000, 100_000_000) { [self] in resource.write(token: token) }
                use(holder, writes: writes - 1)
            }
        }
    }

    private func release(_ holder: Holder) {
        holder.hasEnded = true
        // Sometimes the client disappears without releasing the lock.
        switch random.below(3) {
        case 0: leases.revoke(holder.lease)
        case 1:
            requests.propose(
                .delete(DeleteOperation(KeyRange(key: holder.key))), through: requests.anyMember(&random)
            ) { _ in }
        default: break
        }
        begin()
    }
}

/// A resource that a lock protects, but that does not rely on the lock. It refuses tokens of earlier holders.
package struct FencedResource: Sendable {
    /// The tokens of all writes that arrived, in order. `accepted` has those that were accepted.
    package private(set) var arrived: [Int64] = []
    package private(set) var accepted: [Int64] = []

    package init() {}

    package mutating func write(token: Int64) {
        arrived.append(token)
        if token >= accepted.last ?? 0 { accepted.append(token) }
    }

    /// How many writes came from clients that had already lost the lock.
    package var refused: Int { arrived.count - accepted.count }

    package static func goesBack(_ tokens: [Int64]) -> Bool { zip(tokens, tokens.dropFirst()).contains { $0 > $1 } }
}
