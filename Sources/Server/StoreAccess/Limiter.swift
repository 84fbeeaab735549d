package import MartletConfiguration
import NIOCore
import Synchronization
import TransportSecurity

/// Which limit a request has met.
package struct LimitExcess: Error, Hashable, Sendable, CustomStringConvertible {
    enum Holder: Hashable {
        case user(String)
        case address(String)
    }

    let holder: Holder
    let resource: ClientLimits.Resource
    let limit: Int
    /// False if the holder was refused less than a second ago.
    let isNews: Bool

    package var description: String {
        let amount = "\(limit) \(resource.rawValue)" + (resource == .requests || resource == .bytes ? " a second" : "")
        return switch holder {
        case .user(let name): "user \(name) has reached the limit of \(amount) (--user-limits)"
        case .address(let host): "address \(host) has reached the limit of \(amount) (--address-limits)"
        }
    }
}

/// Counts what each user and each address uses of this member (decision 0034). For any thread.
///
/// Rates are token buckets that hold one second's worth. Bytes are charged afterwards, because the size of an answer is
/// not known before. A holder in debt is refused until the debt is paid off.
package final class Limiter: Sendable {
    typealias Holder = LimitExcess.Holder
    package typealias Resource = ClientLimits.Resource

    private struct Account {
        let rule: ClientLimits.Rule
        /// Requests and bytes that were used, less what time has paid off.
        var requests = 0.0
        var bytes = 0.0
        var paidAt: NIODeadline
        var watches = 0
        var connections: Set<ObjectIdentifier> = []
        var refusedAt: NIODeadline?

        mutating func payOff(until now: NIODeadline) {
            guard now > paidAt else { return }
            let seconds = Double((now - paidAt).nanoseconds) / 1e9
            requests = rule[.requests].map { max(0, requests - Double($0) * seconds) } ?? 0
            bytes = rule[.bytes].map { max(0, bytes - Double($0) * seconds) } ?? 0
            paidAt = now
        }

        /// Whether one more would be too many.
        func isExhausted(_ resource: Resource) -> Bool {
            guard let limit = rule[resource] else { return false }
            return switch resource {
            case .requests: requests + 1 > Double(limit)
            case .bytes: bytes + 1 > Double(limit)
            case .watches: watches >= limit
            case .connections: connections.count >= limit
            }
        }

        var isUnused: Bool { requests == 0 && bytes == 0 && watches == 0 && connections.isEmpty }
    }

    private struct State {
        var accounts: [Holder: Account] = [:]
        var sweptAt = NIODeadline.uptimeNanoseconds(0)
        var refusals: [Resource: Int] = [:]
    }

    private let users: ClientLimits
    private let addresses: ClientLimits
    private let state = Mutex(State())
    private static let sweepInterval = TimeAmount.seconds(10)

    /// Nil if there are no limits.
    init?(users: ClientLimits, addresses: ClientLimits) {
        if users.isEmpty, addresses.isEmpty { return nil }
        self.users = users
        self.addresses = addresses
    }

    package func refusals(of resource: Resource) -> Int { state.withLock { $0.refusals[resource] ?? 0 } }

    /// Those of the two that have limits.
    func holders(user: String?, host: String?) -> [Holder] {
        [host.map(Holder.address), user.map(Holder.user)].compactMap { $0 }.filter { !rule(of: $0).isEmpty }
    }

    /// Counts a request, and its connection if that is new. A refused request costs none of the holders anything.
    func admit(_ holders: [Holder], on client: RemoteClient?, at now: NIODeadline = .now()) throws(LimitExcess) {
        let id = client.map { ObjectIdentifier($0) }
        let connected = try state.withLock { state throws(LimitExcess) in
            sweep(&state, at: now)
            var connected: [Holder] = []
            for holder in holders {
                try require(.requests, of: holder, &state, at: now)
                try require(.bytes, of: holder, &state, at: now)
                guard let id, state.accounts[holder]?.connections.contains(id) == false else { continue }
                try require(.connections, of: holder, &state, at: now)
                connected.append(holder)
            }
            for holder in holders { state.accounts[holder]?.requests += 1 }
            if let id { for holder in connected { state.accounts[holder]?.connections.insert(id) } }
            return connected
        }
        guard let client, !connected.isEmpty else { return }
        client.closeFuture.whenComplete { [self] _ in
            update(connected) { $0.connections.remove(ObjectIdentifier(client)) }
        }
    }

    func requireNoDebt(of holders: [Holder]) throws(LimitExcess) {
        try state.withLock { state throws(LimitExcess) in
            for holder in holders { try require(.bytes, of: holder, &state, at: .now()) }
        }
    }

    func isInDebt(_ holders: [Holder]) -> Bool {
        var isInDebt = false
        update(holders) { if $0.isExhausted(.bytes) { isInDebt = true } }
        return isInDebt
    }

    func charge(bytes: Int, to holders: [Holder], at now: NIODeadline = .now()) {
        update(holders, at: now) { $0.bytes += Double(bytes) }
    }

    /// Counts a watch for as long as the returned object lives.
    func reserveWatch(for holders: [Holder]) throws(LimitExcess) -> AnyObject {
        try state.withLock { state throws(LimitExcess) in
            for holder in holders { try require(.watches, of: holder, &state, at: .now()) }
            for holder in holders { state.accounts[holder]?.watches += 1 }
        }
        return Reservation { [self] in update(holders) { $0.watches -= 1 } }
    }

    private func rule(of holder: Holder) -> ClientLimits.Rule {
        switch holder {
        case .user(let name): users.rule(for: name)
        case .address(let host): addresses.rule(for: host)
        }
    }

    /// Opens the account if there is none, and brings it up to date.
    private func account(of holder: Holder, _ state: inout State, at now: NIODeadline) -> [Holder: Account].Index {
        state.accounts[holder, default: Account(rule: rule(of: holder), paidAt: now)].payOff(until: now)
        return state.accounts.index(forKey: holder)!
    }

    private func update(_ holders: [Holder], at now: NIODeadline = .now(), _ change: (inout Account) -> Void) {
        state.withLock { state in
            for holder in holders {
                let index = account(of: holder, &state, at: now)
                change(&state.accounts.values[index])
            }
        }
    }

    private func require(
        _ resource: Resource, of holder: Holder, _ state: inout State, at now: NIODeadline
    ) throws(LimitExcess) {
        let index = account(of: holder, &state, at: now)
        let account = state.accounts.values[index]
        guard account.isExhausted(resource), let limit = account.rule[resource] else { return }
        let isNews = account.refusedAt.map { now - $0 >= .seconds(1) } ?? true
        if isNews { state.accounts.values[index].refusedAt = now }
        state.refusals[resource, default: 0] += 1
        throw LimitExcess(holder: holder, resource: resource, limit: limit, isNews: isNews)
    }

    /// Forgets accounts that are as good as new, so that passing addresses do not add up.
    private func sweep(_ state: inout State, at now: NIODeadline) {
        guard now >= state.sweptAt + Self.sweepInterval else { return }
        state.sweptAt = now
        for index in state.accounts.indices { state.accounts.values[index].payOff(until: now) }
        state.accounts = state.accounts.filter { !$0.value.isUnused }
    }
}

private final class Reservation {
    private let release: () -> Void

    init(_ release: @escaping () -> Void) { self.release = release }
    deinit { release() }
}
