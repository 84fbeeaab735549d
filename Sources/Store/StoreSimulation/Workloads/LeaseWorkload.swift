import MVCC
import Platform
import RaftCore
import RaftRuntime
import RaftSimulation
import Replica

/// Clients that use leases.
///
/// They put keys with leases, move keys from one lease to another, and renew or revoke leases through any member,
/// sometimes both at once. The workload checks that each lease lives as long as its client was told (decision 0014).
/// ``StoreModel`` checks the keys: all members must have the same results and the same data.
package final class LeaseWorkload {
    package struct Options: Sendable {
        package var clients = 3
        package var ttlMax = 3
        /// The number of keys that all clients put, move between leases and delete.
        package var keys = 9

        package init() {}
    }

    /// A client was told that the lease lives for this TTL, counted from this time.
    private struct Promise {
        var at: UInt64
        var ttl: Int64
    }

    private let cluster: StoreCluster
    private let requests: ClusterRequests
    private let options: Options
    private var random: RandomSource
    private var nextID: Int64 = 1
    private(set) var isStopped = false
    private var promises: [LeaseID: Promise] = [:]
    private var ends: [LeaseID: UInt64] = [:]
    /// How many renewals were confirmed, how many of those had no log entry, and how many leases have ended.
    package private(set) var renewals = 0
    package private(set) var shortCuts = 0
    package var ended: Int { ends.count }
    /// How many keys were deleted with their leases.
    package private(set) var keysEnded = 0
    private var eventsSeen = 0
    /// The newest term in which the lease clock has changed, its value then, and the time of that change. The next
    /// property says for how long leases have been overdue in that term.
    private var reign: (term: Term, clock: LeaseTime, at: UInt64) = (.zero, .zero, 0)
    private var diskFaults = 0
    private var overdue: [LeaseID: UInt64] = [:]
    /// The longest of these times, in milliseconds.
    package private(set) var longestOverdue: UInt64 = 0
    /// The limit for overdue leases, in milliseconds.
    ///
    /// After a pause, a leader handles renewals first, for a second (decision 0014). If stamps are farther apart than
    /// ticks or arrive later, the leader was suspended or cut off, perhaps repeatedly, and counting starts again.
    /// Stamps that arrive late and are applied together do not count either.
    private static let overdueMax: UInt64 = 3_500
    private static let stampsApartMax: UInt64 = 1_200

    package init(cluster: StoreCluster, options: Options) {
        self.cluster = cluster
        self.options = options
        requests = ClusterRequests(cluster: cluster, patienceNanoseconds: 800_000_000)
        random = cluster.queue.random.fork()
        cluster.application.observers.append { [unowned self] model, place in self.observe(model, in: place.term) }
    }

    package func start() { for _ in 0..<options.clients { begin() } }

    package func stop() { isStopped = true }

    /// Whether there are no leases left.
    package var isOver: Bool { cluster.application.model.leases.isEmpty }

    package var standing: String {
        let model = cluster.application.model
        let texts = model.leasesByID.map { "\($0.id.rawValue) until \($0.deadline.rawValue)" }
        return "the lease clock shows \(model.leaseClock.rawValue), leases are \(texts.joined(separator: ", "))"
    }

    // MARK: Clients

    /// A client gets a lease, uses it in different ways, and then revokes or forgets it.
    private func begin() {
        cluster.queue.schedule(after: 1 + random.next() % 500_000_000) { [self] in
            guard !isStopped else { return }
            grant(ttl: Int64(1 + random.below(options.ttlMax))) { [self] lease in
                guard let lease else { return begin() }
                hold(lease.id, ttl: lease.ttl, steps: random.below(24))
            }
        }
    }

    private func hold(_ id: LeaseID, ttl: Int64, steps: Int) {
        guard steps > 0 else { return end(id) }
        // Usually after about a tenth of the TTL, but sometimes close to the end, where a renewal and the expiry may
        // meet.
        let isLate = random.oneIn(12)
        let pause =
            isLate
            ? UInt64(ttl) * 1_000_000_000 + random.next() % 1_200_000_000
            : UInt64(ttl) * (10_000_000 + random.next() % 150_000_000)
        cluster.queue.schedule(after: pause) { [self] in
            guard !isStopped else { return }
            let goOn: (Bool) -> Void = { [self] lives in
                if lives { hold(id, ttl: ttl, steps: steps - 1) } else { begin() }
            }
            if isLate || random.oneIn(2) { renew(id, goOn) } else { change(under: id) { goOn(true) } }
        }
    }

    private func end(_ id: LeaseID) {
        switch random.below(4) {
        case 0: revoke(id)
        case 2:
            // Revoke it only if nobody else has attached a key.
            let own = (0..<random.below(options.keys)).map(name)
            requests.propose(.revoke(id, ifOnly: own), through: requests.anyMember(&random)) { _ in }
        case 1:
            // Through two members at the same time.
            if random.oneIn(2) { revoke(id) }
            renew(id) { _ in }
            revoke(id)
        default: break
        }
        begin()
    }

    private func name(_ number: Int) -> [UInt8] { Array("lease/\(number)".utf8) }

    /// Attaches keys to the lease, or detaches one from its current lease.
    private func change(under id: LeaseID, _ done: @escaping () -> Void) {
        let first = random.below(options.keys)
        let value = Array("\(id.rawValue)".utf8)
        let command: Command
        switch random.below(10) {
        case 0: command = .put(PutOperation(key: name(first), value: value))
        case 1: command = .put(PutOperation(key: name(first), value: value, ignoreLease: true))
        case 2: command = .put(PutOperation(key: name(first), value: [], lease: id, ignoreValue: true))
        case 3: command = .delete(DeleteOperation(KeyRange(key: name(first)), prevKV: true))
        case 4..<7:
            let several = (0..<2 + random.below(3)).map { (first + $0) % options.keys }
            command = .transaction(
                Transaction(success: several.map { .put(PutOperation(key: name($0), value: value, lease: id)) }))
        default: command = .put(PutOperation(key: name(first), value: value, lease: id, prevKV: true))
        }
        requests.propose(command, through: requests.anyMember(&random)) { _ in done() }
    }

    // MARK: Leases, also for other clients

    func grant(ttl: Int64, _ done: @escaping (Lease?) -> Void) {
        let id = LeaseID(nextID)
        nextID += 1
        let called = cluster.queue.now
        // Some are granted together with a key. That key usually exists already, and then no lease may be granted.
        let command: LeaseCommand =
            id.rawValue % 4 == 0 ? .grantWith(id, ttl: ttl, firstPut(under: id)) : .grant(id, ttl: ttl)
        requests.propose(command, through: requests.anyMember(&random)) { [self] outcome in
            switch outcome?.result {
            case .granted(let lease), .grantedWith(.some(let lease), _):
                promised(id, Promise(at: called, ttl: ttl))
                done(lease)
            default: done(nil)
            }
        }
    }

    private func firstPut(under id: LeaseID) -> Transaction {
        let key = name(Int(id.rawValue / 4) % options.keys)
        return Transaction(
            comparisons: [Comparison(KeyRange(key: key), .equal, .createRevision(0))],
            success: [.put(PutOperation(key: key, value: Array("\(id.rawValue)".utf8), lease: id))])
    }

    func revoke(_ id: LeaseID) { requests.propose(.revoke(id), through: requests.anyMember(&random)) { _ in } }

    /// - Parameter done: gets false if the lease no longer exists.
    func renew(_ id: LeaseID, _ done: @escaping (Bool) -> Void) {
        guard let member = requests.anyMember(&random) else { return done(true) }
        let called = cluster.queue.now
        let logged = { [self] in
            requests.propose(.renew([id]), through: member) { [self] outcome in
                guard case .renewed(let ttls)? = outcome?.result else { return done(true) }
                if ttls[0] > 0 { promised(id, Promise(at: called, ttl: ttls[0])) }
                done(ttls[0] > 0)
            }
        }
        guard random.oneIn(2), let process = member.process else { return logged() }
        let clock = process.machine.leaseClock
        // The same steps as in the server.
        requests.read(through: member) { [self] view in
            guard let view else { return done(true) }
            do throws(StateError) {
                guard let lease = try view.lease(id) else { return done(false) }
                let status = process.node.published.status
                guard status.role == .leader, let time = clock.time(leading: status.term),
                    LeaseSlack.covers(renewing: lease, at: time)
                else { return logged() }
                shortCuts += 1
                promised(id, Promise(at: cluster.queue.now, ttl: lease.ttl))
                done(true)
            } catch {
                cluster.fail("a lease cannot be read: \(error)")
            }
        }
    }

    // MARK: Checks

    /// Until this time, the lease may end only if it is revoked. It is a true time. The calculation allows for a
    /// leader's clock that is as fast as clocks may be. (Stamps are whole milliseconds.)
    func promisedEnd(of id: LeaseID) -> UInt64? { promises[id].map(end) }

    private func end(of promise: Promise) -> UInt64 {
        let ttl = UInt64(promise.ttl) * 1_000_000_000
        return promise.at + ttl * 1_000_000 / UInt64(1_000_000 + cluster.options.driftMillionths) - 2_000_000
    }

    private func promised(_ id: LeaseID, _ promise: Promise) {
        renewals += 1
        cluster.record(UInt64(bitPattern: id.rawValue))
        if let known = promises[id], end(of: known) > end(of: promise) { return }
        promises[id] = promise
        // The lease has ended before the promise arrived. It must still have lived long enough.
        if let end = ends[id] { check(id, promise, end: end) }
    }

    private func check(_ id: LeaseID, _ promise: Promise, end: UInt64) {
        guard end < self.end(of: promise) else { return }
        cluster.fail(
            "lease \(id.rawValue) ended \((end - min(end, promise.at)) / 1_000_000) ms after it was to live for "
                + "\(promise.ttl) s")
    }

    private func observe(_ model: StoreModel, in term: Term) {
        if !model.ended.isEmpty { keysEnded += model.events.count - eventsSeen }
        eventsSeen = model.events.count
        checkOverdue(model, in: term)
        for (id, how) in model.ended where how == .expired {
            ends[id] = cluster.queue.now
            if let promise = promises[id] { check(id, promise, end: cluster.queue.now) }
        }
    }

    /// Checks that an expired lease ends soon under the current leader, even if it was granted under an earlier one,
    /// and does not start again.
    private func checkOverdue(_ model: StoreModel, in term: Term) {
        let stamped = model.leaseClock.milliseconds(since: reign.clock)
        guard stamped > 0 || reign.term != term else { return }
        let really = (cluster.queue.now - reign.at) / 1_000_000
        let isSteady = reign.term == term && max(stamped, really) <= Self.stampsApartMax
        reign = (term, model.leaseClock, cluster.queue.now)
        // A leader whose disk fails refuses proposals, and an expiry is proposed again only after seconds.
        let isDiskFailing = cluster.members.contains { member in
            member.node.map { $0.published.status.role == .leader && $0.published.status.diskFault != nil } ?? false
        }
        defer { diskFaults = cluster.counts.diskFaults }
        guard isSteady, !isDiskFailing, diskFaults == cluster.counts.diskFaults else { return overdue = [:] }
        let passed = min(stamped, really)
        for lease in model.leasesByID {
            let late = model.leaseClock.milliseconds(since: lease.deadline)
            guard late > LeaseSlack.milliseconds else {
                overdue[lease.id] = nil
                continue
            }
            overdue[lease.id, default: 0] += min(passed, late - LeaseSlack.milliseconds)
            longestOverdue = max(longestOverdue, overdue[lease.id, default: 0])
            if longestOverdue > Self.overdueMax {
                return cluster.fail("lease \(lease.id.rawValue) does not end: it is overdue by \(late) ms")
            }
        }
    }
}
