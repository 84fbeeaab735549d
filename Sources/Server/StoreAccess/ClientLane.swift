import Synchronization

/// Holds back clients' writes while the replica has enough of them (decision 0034). Each event loop has its own.
///
/// The member's own work does not wait here. So the ends of leases, their renewals, compactions, changes of the members
/// and heartbeats find short queues, and room below the limits of consensus, however much clients write.
struct ClientLane<Write> {
    private struct Held {
        var write: Write
        var cost: Int
        var deadline: UInt64
    }

    private let load: ClientLoad
    private var held: ArraySlice<Held> = []
    /// This lane's part of ``ClientLoad/inFlight``.
    private var inFlight = 0

    init(_ load: ClientLoad) { self.load = load }

    /// Whether a write may go on at once. If so, report its end with ``finished(cost:)``.
    mutating func enter(cost: Int) -> Bool { held.isEmpty && take(cost) }

    /// Keeps a write that could not enter.
    /// - Returns: false if too much is held already.
    mutating func hold(_ write: Write, cost: Int, until deadline: UInt64) -> Bool {
        let total = load.held.load(ordering: .relaxed) + load.inFlight.load(ordering: .relaxed)
        guard total + cost <= load.totalMax else { return false }
        load.held.add(cost, ordering: .relaxed)
        held.append(Held(write: write, cost: cost, deadline: deadline))
        return true
    }

    mutating func finished(cost: Int) {
        inFlight -= cost
        load.inFlight.subtract(cost, ordering: .relaxed)
    }

    /// The oldest held write, if it may go on or has waited too long. A late one has not entered.
    mutating func next(now: UInt64) -> (write: Write, isLate: Bool)? {
        guard let first = held.first else { return nil }
        let isLate = now >= first.deadline
        guard isLate || take(first.cost) else { return nil }
        load.held.subtract(first.cost, ordering: .relaxed)
        held.removeFirst()
        // A slice keeps what was removed from its front.
        if held.startIndex >= held.count { held = ArraySlice(Array(held)) }
        return (first.write, isLate)
    }

    /// A lane without a write in flight may always send one: no answer would come to wake it.
    private mutating func take(_ cost: Int) -> Bool {
        guard inFlight == 0 || load.inFlight.load(ordering: .relaxed) + cost <= load.inFlightMax else { return false }
        inFlight += cost
        load.inFlight.add(cost, ordering: .relaxed)
        return true
    }
}

/// The clients' writes of all event loops, in bytes.
final class ClientLoad: Sendable {
    /// What a write costs besides its payload. It bounds the number of small writes.
    static let overheadBytes = 1_024

    let inFlightMax: Int
    let totalMax: Int
    let inFlight = Atomic(0)
    let held = Atomic(0)

    /// With the defaults, the clients of seven members stay below the leader's 128 MiB of uncommitted entries.
    init(inFlightMax: Int = 16 << 20, totalMax: Int = 128 << 20) {
        self.inFlightMax = inFlightMax
        self.totalMax = totalMax
    }
}
