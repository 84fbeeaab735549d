import Foundation
import MartletConfiguration

/// Whether URLs name the same places, as etcd compares them: a host's name stands for the addresses that it has now.
struct SamePlaces: Sendable {
    /// None where the name is not known.
    var addresses: @Sendable (_ host: String) -> Set<String> = { SystemResolver.addresses(of: $0) }

    func callAsFunction(_ some: [ServerURL], _ others: [ServerURL]) -> Bool {
        if Set(some) == Set(others) { return true }
        return some.count == others.count && some.allSatisfy { one in others.contains { isSame(one, $0) } }
            && others.allSatisfy { one in some.contains { isSame(one, $0) } }
    }

    private func isSame(_ one: ServerURL, _ other: ServerURL) -> Bool {
        if one == other { return true }
        return one.scheme == other.scheme && one.socketPath == nil && one.port == other.port
            && !addresses(one.host).isDisjoint(with: addresses(other.host))
    }

    /// Whose names nobody knows now. They may be known in a moment: a member's own often is by the time it has started.
    func unknown(_ urls: [ServerURL]) -> [String] {
        urls.filter { $0.socketPath == nil && addresses($0.host).isEmpty }.map(\.host)
    }
}

/// The names that this machine knows, and those that it can ask for.
enum SystemResolver {
    /// As texts, without duplicates. Blocks.
    static func addresses(of host: String) -> Set<String> {
        var wanted = addrinfo()
        wanted.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, nil, &wanted, &list) == 0 else { return [] }
        defer { freeaddrinfo(list) }
        var found: Set<String> = []
        var next = list
        while let entry = next?.pointee {
            if let address = entry.ai_addr, let text = Self.text(of: address, entry.ai_addrlen) { found.insert(text) }
            next = entry.ai_next
        }
        return found
    }

    /// An address as people write it, without its port.
    static func text(of address: UnsafePointer<sockaddr>, _ length: socklen_t) -> String? {
        var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        guard getnameinfo(address, length, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST) == 0 else {
            return nil
        }
        return String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
