import Encodings
import MVCC
import RaftCore
import RaftRuntime
import Replica

/// The members of a JSON object, in order. Those without a value are left out.
typealias AuditFields = [(name: String, value: AuditValue?)]

enum AuditValue {
    case text(String)
    case number(Int64)
    case flag(Bool)
    /// A key or a name.
    case bytes([UInt8])
    /// A value, of which the log gets only a keyed hash.
    case secret([UInt8])
    case list([AuditValue])
    case object(AuditFields)

    static func lease(_ id: LeaseID) -> AuditValue? { id == .none ? nil : .text(hex(UInt64(bitPattern: id.rawValue))) }
    static func member(_ id: NodeID) -> AuditValue { .text(hex(id.rawValue)) }
}

extension AuditValue {
    /// Cuts texts, and leaves out the elements of lists that come after the budget of bytes is used up.
    static func shorten(_ fields: AuditFields, to budget: inout Int) -> AuditFields {
        fields.map { ($0.name, $0.value?.shortened(to: &budget)) }
    }

    private static let shortBytesMax = 256
    /// About what a name and punctuation take.
    private static let fieldBytes = 16

    private func shortened(to budget: inout Int) -> AuditValue {
        budget -= Self.fieldBytes
        func cut(_ bytes: some Collection<UInt8>) -> [UInt8] {
            budget -= min(bytes.count, Self.shortBytesMax)
            return Array(bytes.prefix(Self.shortBytesMax)) + (bytes.count > Self.shortBytesMax ? "…" : "").utf8
        }
        switch self {
        case .number, .flag, .secret: return self
        case .text(let text): return .text(String(decoding: cut(text.utf8), as: UTF8.self))
        case .bytes(let bytes): return .bytes(cut(bytes))
        case .object(let fields): return .object(Self.shorten(fields, to: &budget))
        case .list(let values):
            let kept = values.compactMap { budget > 0 ? $0.shortened(to: &budget) : nil }
            return .list(kept.count == values.count ? kept : kept + [.text("…")])
        }
    }
}

/// What a request asks for, as the audit log shows it (Documentation/audit.md). It never holds a password, a password's
/// hash or a token.
struct AuditAction {
    let fields: AuditFields

    init(_ name: String, _ details: AuditFields = []) { fields = [("action", .text(name))] + details }

    /// Something that is not about keys. The line's method says what.
    static var request: AuditAction { AuditAction("request") }

    init(_ name: String, _ range: KeyRange) { self.init(name, Self.fields(of: range)) }
    init(_ name: String, lease: LeaseID) { self.init(name, [("lease", .lease(lease))]) }

    init(_ put: PutOperation) {
        let value: AuditValue? = put.ignoreValue ? nil : .secret(put.value)
        self.init("put", [("key", .bytes(put.key)), ("value_hmac", value), ("lease", .lease(put.lease))])
    }

    init(_ transaction: Transaction) {
        let compared = transaction.comparisons.map { AuditValue.object(Self.fields(of: $0.range)) }
        self.init(
            "transaction",
            [
                ("compare", .list(compared)), ("success", Self.list(transaction.success)),
                ("failure", Self.list(transaction.failure)),
            ])
    }

    init(_ command: AlarmCommand) {
        let (name, alarm) =
            switch command {
            case .activate(let alarm): ("alarm raise", alarm)
            case .deactivate(let alarm): ("alarm disarm", alarm)
            }
        self.init(name, [("alarm", .text(alarm.kind.name)), ("id", .member(NodeID(alarm.member)))])
    }

    init(_ change: ConfigurationChange) {
        let steps = change.changes.map { AuditValue.object([("type", .text("\($0.kind)")), ("id", .member($0.node))]) }
        let member = change.context.withUnsafeBytes { try? MembershipContext(decoding: $0) }?.member
        let urls = member.map { AuditValue.list($0.peerURLs.map(AuditValue.text)) }
        self.init("member change", [("changes", .list(steps)), ("peer_urls", urls)])
    }

    init(_ command: AuthorizationCommand) {
        switch command {
        case .enable: self.init("auth enable")
        case .disable: self.init("auth disable")
        case .setTokenKey: self.init("auth token-key")
        case .addUser(let user): self.init("user add", [("name", .bytes(user.name))])
        case .deleteUser(let name): self.init("user delete", [("name", .bytes(name))])
        case .changePassword(let name, _, _): self.init("user passwd", [("name", .bytes(name))])
        case .grantRole(let role, let name):
            self.init("user grant-role", [("name", .bytes(name)), ("role", .bytes(role))])
        case .revokeRole(let role, let name):
            self.init("user revoke-role", [("name", .bytes(name)), ("role", .bytes(role))])
        case .addRole(let role): self.init("role add", [("role", .bytes(role))])
        case .deleteRole(let role): self.init("role delete", [("role", .bytes(role))])
        case .grant(let permission, let role):
            let range = Self.fields(of: KeyRange(key: permission.key, rangeEnd: permission.rangeEnd))
            let kind = AuditValue.text("\(permission.kind)".lowercased())
            self.init("role grant-permission", [("role", .bytes(role)), ("permission", kind)] + range)
        case .revoke(let key, let end, let role):
            let range = Self.fields(of: KeyRange(key: key, rangeEnd: end))
            self.init("role revoke-permission", [("role", .bytes(role))] + range)
        }
    }

    private static func fields(of range: KeyRange) -> AuditFields {
        // The client has asked for "all keys from here on".
        let end = range.end == .upTo(KeyRange.reserved) ? [0] : range.rangeEnd
        return [("key", .bytes(range.key)), ("range_end", end.isEmpty ? nil : .bytes(end))]
    }

    private static func list(_ operations: [Operation]) -> AuditValue {
        let actions = operations.compactMap { operation -> AuditAction? in
            switch operation {
            case .range(let query): AuditAction("range", query.range)
            case .put(let put): AuditAction(put)
            case .delete(let delete): AuditAction("delete", delete.range)
            case .transaction(let nested): AuditAction(nested)
            case .empty: nil
            }
        }
        return .list(actions.map { .object($0.fields) })
    }
}

// MARK: Answers

/// What the audit log and the limits need to know about an answer.
protocol ObservedAnswer {
    var auditFields: AuditFields { get }
    /// The size of the keys and values in it.
    var pairBytes: Int { get }
}

extension ObservedAnswer {
    var auditFields: AuditFields { [] }
    var pairBytes: Int { 0 }
}

extension KeyValue {
    var byteCount: Int { key.count + value.count }
}

extension Revision: ObservedAnswer {
    var auditFields: AuditFields { [("revision", .number(rawValue))] }
}

extension RangeAnswer: ObservedAnswer {
    var pairBytes: Int { keyValues.reduce(0) { $0 + $1.byteCount } }
}

extension PutAnswer: ObservedAnswer {
    var auditFields: AuditFields { revision.auditFields }
    var pairBytes: Int { previous?.byteCount ?? 0 }
}

extension DeleteAnswer: ObservedAnswer {
    var auditFields: AuditFields { revision.auditFields + [("deleted", .number(deleted))] }
    var pairBytes: Int { previous.reduce(0) { $0 + $1.byteCount } }
}

extension TransactionAnswer: ObservedAnswer {
    var auditFields: AuditFields {
        var nested: [AuditValue] = []
        for case .transaction(let answer) in answers { nested.append(.object(answer.auditFields)) }
        let own: AuditFields = [("succeeded", .flag(succeeded)), ("nested", nested.isEmpty ? nil : .list(nested))]
        return (revision?.auditFields ?? []) + own
    }

    var pairBytes: Int {
        answers.reduce(0) { sum, answer in
            switch answer {
            case .range(let answer): sum + answer.pairBytes
            case .put(let answer): sum + answer.pairBytes
            case .delete(let answer): sum + answer.pairBytes
            case .transaction(let answer): sum + answer.pairBytes
            case .empty: sum
            }
        }
    }
}

extension LeaseGrant: ObservedAnswer {
    var auditFields: AuditFields { revision.auditFields + [("lease", .lease(lease.id))] }
}

extension LeasedTransaction: ObservedAnswer {
    var auditFields: AuditFields { answer.auditFields + [("lease", .lease(lease?.id ?? .none))] }
    var pairBytes: Int { answer.pairBytes }
}

extension AlarmOutcome: ObservedAnswer {}

extension TransferConclusion: ObservedAnswer {
    var auditFields: AuditFields {
        if case .leads(let id) = self { [("leader", .member(id))] } else { false.auditFields }
    }
}

/// Whether a change of the members was made.
extension Bool: ObservedAnswer {
    var auditFields: AuditFields { [("succeeded", .flag(self))] }
}

/// A token, which stays out of the log.
extension String: ObservedAnswer {}
