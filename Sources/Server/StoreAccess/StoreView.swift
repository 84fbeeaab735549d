import Glibc
package import MVCC
import RaftRuntime
import Replica

/// The state at one moment, as a caller may read it. For any thread.
package struct StoreView: Sendable {
    private let state: ReadView
    package let cluster: ClusterView
    /// Which stops where the state cannot be read.
    private let node: RaftNode<KeyValueMachine>?
    var permit: Permit
    var requester: Requester?
    let authorization: Authorization?

    init(_ view: ReplicaView, of node: RaftNode<KeyValueMachine>, by permit: Permit) {
        state = view.store
        cluster = ClusterView(view)
        self.node = node
        self.permit = permit
        authorization = view.authorization
    }

    /// Of a state that no member serves: tests read what they have written.
    package init(_ state: ReadView, _ cluster: ClusterView = ClusterView()) {
        self.state = state
        self.cluster = cluster
        node = nil
        permit = .ownWork
        authorization = nil
    }

    /// Goes on if it is known who asks: enough for what is not about keys.
    package func requireUser() throws(StoreError) { try require { _ in true } }

    /// Goes on if the caller may read these keys: for what is not answered by reading them now.
    package func requireReading(_ range: KeyRange) throws(StoreError) {
        try require(AuditAction("watch", range)) { $0.mayRead(range) }
    }

    /// The same view, if it is known who asks.
    package var known: Swift.Result<StoreView, StoreError> {
        Swift.Result { () throws(StoreError) in
            try requireUser()
            return self
        }
    }

    /// Goes on if the caller is within its limit of bytes. Reads that arrive together are all admitted before the first
    /// one is charged, so each asks again before it starts.
    package func requireNoDebt() throws(StoreError) { try requester?.requireNoDebt() }

    /// The same question for a read that waits, and is not refused.
    package var isCallerInDebt: Bool { requester?.isInDebt ?? false }

    /// Goes on if the caller may do everything.
    package func requireRoot() throws(StoreError) { try check(.request, StoreClient.root) }

    private func require(
        _ action: @autoclosure () -> AuditAction = .request, _ isAllowed: (Rights) -> Bool
    ) throws(StoreError) {
        try check(action()) { permit throws(RequestError) in try permit.require(isAllowed) }
    }

    /// The same for a read of keys, which the audit log may want even if it is allowed.
    func read(_ action: @autoclosure () -> AuditAction, if isAllowed: (Rights) -> Bool) throws(StoreError) {
        try require(action(), isAllowed)
        try requester?.record(read: action(), at: revision)
    }

    private func check(_ action: @autoclosure () -> AuditAction, _ check: StoreClient.Check) throws(StoreError) {
        guard let refusal = StoreClient.refusal(by: check, permit) else { return }
        requester?.record(action(), failure: .refused(refusal))
        throw .refused(refusal)
    }

    private func charged<Answer: ObservedAnswer>(_ answer: Answer) -> Answer {
        requester?.charge(bytes: answer.pairBytes)
        return answer
    }

    package var revision: Revision { state.revision }
    package var compactRevision: Revision { state.compactRevision }
    /// The log's last entry that is in it.
    package var appliedIndex: UInt64 { state.applied.index }

    // MARK: Keys

    package func range(_ query: RangeQuery) throws(StoreError) -> RangeAnswer {
        try read(AuditAction("range", query.range)) { $0.mayRead(query.range) }
        do throws(ReadError) {
            return charged(try state.range(query))
        } catch {
            throw failure(error)
        }
    }

    /// Begins a range that is read in steps.
    package func scan(_ query: RangeQuery) throws(StoreError) -> RangeScan {
        try requireNoDebt()
        try read(AuditAction("range", query.range)) { $0.mayRead(query.range) }
        return RangeScan(query, head: revision)
    }

    /// Hands over the next pairs of a range as they are read. The scan may have begun in an earlier view.
    /// - Returns: the rest of the answer after the last pair; nil before.
    package func step<V: RangeVisitor>(
        _ scan: inout RangeScan, keysMax: Int, bytesMax: Int, into visitor: inout V
    ) throws(StoreError) -> RangeSummary? {
        try require(AuditAction("range", scan.query.range)) { $0.mayRead(scan.query.range) }
        do throws(ReadError) {
            guard let requester else {
                return try scan.step(in: state, keysMax: keysMax, bytesMax: bytesMax, into: &visitor)
            }
            return try withUnsafeMutablePointer(to: &visitor) { visitor throws(ReadError) in
                var counting = CountingVisitor(visitor: visitor)
                defer { requester.charge(bytes: counting.bytes) }
                return try scan.step(in: state, keysMax: keysMax, bytesMax: bytesMax, into: &counting)
            }
        } catch {
            throw failure(error)
        }
    }

    /// How many keys the ranges of a transaction have now, in all branches. Single keys do not count.
    func keyCount(of transaction: Transaction) -> Int {
        func count(_ range: KeyRange) -> Int { range.end == .single ? 0 : state.count(range) }
        func add(_ sum: Int, _ operation: Operation) -> Int {
            switch operation {
            case .range(let query): sum + count(query.range)
            case .transaction(let nested): sum + keyCount(of: nested)
            case .put, .delete, .empty: sum
            }
        }
        let compared = transaction.comparisons.reduce(0) { $0 + count($1.range) }
        return compared + transaction.success.reduce(0, add) + transaction.failure.reduce(0, add)
    }

    /// Hands over the pairs of a range in the order of keys, until `body` has enough.
    package func forEachPair(
        in range: KeyRange, at revision: Revision = .latest, _ body: (BorrowedKeyValue) -> Bool
    ) throws(StoreError) {
        try read(AuditAction("range", range)) { $0.mayRead(range) }
        var bytes = 0
        defer { requester?.charge(bytes: bytes) }
        do throws(ReadError) {
            try state.forEachPair(in: range, at: revision) { pair in
                bytes += pair.key.count + pair.value.count
                return body(pair)
            }
        } catch {
            throw failure(error)
        }
    }

    package func pair(_ key: [UInt8], at revision: Revision = .latest) throws(StoreError) -> KeyValue? {
        try read(AuditAction("range", KeyRange(key: key))) { $0.mayRead(key) }
        do throws(ReadError) {
            let pair = try state.pair(key, at: revision)
            requester?.charge(bytes: pair?.byteCount ?? 0)
            return pair
        } catch {
            throw failure(error)
        }
    }

    /// Passes the changes of a key to `body`, the newest first, until `body` returns false.
    package func forEachVersion(of key: [UInt8], upTo last: Revision, _ body: (KeyVersion) -> Bool) throws(StoreError) {
        try read(AuditAction("history", KeyRange(key: key))) { $0.mayRead(key) }
        do throws(StateError) {
            try state.forEachVersion(of: key, upTo: last) { version in
                requester?.charge(bytes: version.pair?.byteCount ?? 0)
                return body(version)
            }
        } catch {
            throw failure(.state(error))
        }
    }

    /// A transaction that only reads.
    package func evaluate(_ transaction: Transaction) throws(StoreError) -> TransactionAnswer {
        try requireNoDebt()
        // As in etcd, an anonymous client may ask for nothing.
        let isFree = if case .nobody(.userNameEmpty) = permit { transaction == Transaction() } else { false }
        if !isFree { try read(AuditAction(transaction)) { $0.allow(transaction) } }
        do throws(ReadError) {
            return charged(try state.evaluate(transaction))
        } catch {
            throw failure(error)
        }
    }

    // MARK: Leases

    package func lease(_ id: LeaseID) throws(StoreError) -> Lease? {
        try requireUser()
        do throws(StateError) {
            return try state.lease(id)
        } catch {
            throw failure(.state(error))
        }
    }

    /// By ascending id. For those who may read all keys that are attached to any of them.
    package func leases() throws(StoreError) -> [Lease] {
        let leases: [Lease]
        do throws(StateError) {
            leases = try state.leases
        } catch {
            throw failure(.state(error))
        }
        if case .rights(let rights) = permit, !rights.isRoot { for lease in leases { _ = try keys(of: lease.id) } }
        try requireUser()
        return leases
    }

    /// The keys that are attached to a lease. For those who may read all of them.
    package func keys(of id: LeaseID) throws(StoreError) -> [[UInt8]] {
        let keys: [[UInt8]]
        do throws(StateError) {
            keys = try state.keys(of: id)
        } catch {
            throw failure(.state(error))
        }
        try require(AuditAction("lease keys", lease: id)) { rights in keys.allSatisfy { rights.mayRead($0) } }
        return keys
    }

    // MARK: Users and roles

    /// Users may see themselves and their own roles. Root may see all.
    package func user(_ name: Authorization.UserName) throws(StoreError) -> User {
        try require { $0.isRoot || $0.user == name }
        guard let user = authorization?.users[name] else { throw .refused(.userNotFound) }
        return user
    }

    package func role(_ name: Authorization.RoleName) throws(StoreError) -> Role {
        try require { $0.isRoot || authorization?.users[$0.user]?.roles.contains(name) ?? false }
        guard let role = authorization?.roles[name] else { throw .refused(.roleNotFound) }
        return role
    }

    /// Users and roles as they are at this moment.
    package func allOfAuthorization() throws(StoreError) -> Authorization {
        try requireRoot()
        return authorization ?? Authorization()
    }

    // MARK: The whole state

    /// Walks through the whole history: never on an event loop.
    package func hash(at revision: Revision) throws(StoreError) -> HashAnswer {
        try requireRoot()
        do throws(ReadError) {
            return try state.hash(at: revision)
        } catch {
            throw failure(error)
        }
    }

    /// The same in steps, for members that compare what they have.
    package func hashScan(at revision: Revision, compactedAt compaction: Revision) throws(RequestError) -> HashScan {
        try state.hashScan(at: revision, compactedAt: compaction)
    }

    /// Walks to the end, in steps: in between, others get the processor.
    package func finish(_ scan: HashScan) throws(StoreError) -> HashAnswer {
        var scan = scan
        do throws(StateError) {
            while true {
                if let answer = try scan.step(maxRows: 8_192) { return answer }
                sched_yield()
            }
        } catch {
            throw failure(.state(error))
        }
    }

    /// Of everything that members which have applied the same agree on. Never on an event loop.
    package func hashOfAll() throws(StoreError) -> UInt32 {
        try requireRoot()
        do throws(StateError) {
            return try KeyValueMachine.hash(of: state)
        } catch {
            throw failure(.state(error))
        }
    }

    /// Whether a compaction has removed everything that it was to remove.
    func hasFinishedCompaction(at revision: Revision) -> Bool { state.finishedCompactRevision >= revision }

    func snapshot() throws(StoreError) -> EtcdDatabaseSource {
        try check(AuditAction("snapshot"), StoreClient.root)
        // It holds all keys, so it is recorded even where reads are not.
        try requester?.record(AuditAction("snapshot"), outcome: revision.auditFields)
        return EtcdDatabaseSource(state)
    }

    // MARK: Failures

    private func failure(_ error: ReadError) -> StoreError {
        switch error {
        case .request(let error): return .refused(error)
        case .state(let error):
            node?.fail(NodeFailure(part: .engine, reason: "\(error)"))
            return .damaged
        }
    }
}

/// Counts the bytes on their way to another visitor. It points to that one, because a copy would copy its buffer.
private struct CountingVisitor<Visitor: RangeVisitor>: RangeVisitor {
    let visitor: UnsafeMutablePointer<Visitor>
    var bytes = 0

    mutating func visit(_ pair: BorrowedKeyValue) {
        bytes += pair.key.count + pair.value.count
        visitor.pointee.visit(pair)
    }

    mutating func reuse(_ run: PairRun) -> Int? {
        let reused = visitor.pointee.reuse(run)
        bytes += reused ?? 0
        return reused
    }
}
