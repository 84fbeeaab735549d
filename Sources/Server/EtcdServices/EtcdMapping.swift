package import EtcdAPI
import EtcdErrors
package import HTTP2
package import MVCC
import RaftCore
import Replica
import StoreAccess

// Converts between etcd's messages and the store's own types. No other file knows both.

extension RangeQuery {
    package init(_ wire: RangeRequestView) {
        self.init(KeyRange(ofClient: Array(wire.key), rangeEnd: Array(wire.rangeEnd)))
        limit = wire.limit
        revision = Revision(wire.revision)
        sortOrder = SortOrder(rawValue: UInt8(exactly: wire.sortOrder.rawValue) ?? 255) ?? .unrecognized
        sortTarget = SortTarget(rawValue: UInt8(exactly: wire.sortTarget.rawValue) ?? 255) ?? .unrecognized
        isSerializable = wire.serializable
        keysOnly = wire.keysOnly
        countOnly = wire.countOnly
        minModRevision = Revision(wire.minModRevision)
        maxModRevision = Revision(wire.maxModRevision)
        minCreateRevision = Revision(wire.minCreateRevision)
        maxCreateRevision = Revision(wire.maxCreateRevision)
    }
}

extension PutOperation {
    package init(_ wire: PutRequestView) {
        self.init(
            key: Array(wire.key), value: Array(wire.value), lease: LeaseID(wire.lease), prevKV: wire.prevKV,
            ignoreValue: wire.ignoreValue, ignoreLease: wire.ignoreLease)
    }
}

extension ConditionalPut {
    package init(_ wire: ConditionalPutView) {
        self.init(
            key: wire.put.key, value: wire.put.value, lease: LeaseID(wire.put.lease), ifModified: wire.revision,
            getsOtherwise: wire.getsOtherwise)
    }
}

extension DeleteOperation {
    package init(_ wire: DeleteRangeRequestView) {
        self.init(KeyRange(ofClient: Array(wire.key), rangeEnd: Array(wire.rangeEnd)), prevKV: wire.prevKV)
    }
}

extension Comparison {
    package init(_ wire: CompareView) {
        let relation = Relation(rawValue: UInt8(exactly: wire.result.rawValue) ?? 255) ?? .unrecognized
        // As in etcd, the target decides. If the operand belongs to another target, it counts as zero.
        let operand: Operand
        switch (wire.target, wire.operand) {
        case (.version, .version(let number)): operand = .version(number)
        case (.version, _): operand = .version(0)
        case (.create, .createRevision(let number)): operand = .createRevision(number)
        case (.create, _): operand = .createRevision(0)
        case (.mod, .modRevision(let number)): operand = .modRevision(number)
        case (.mod, _): operand = .modRevision(0)
        case (.value, .value(let bytes)): operand = .value(Array(bytes))
        case (.value, _): operand = .value([])
        case (.lease, .lease(let number)): operand = .lease(number)
        case (.lease, _): operand = .lease(0)
        default: operand = .unrecognized
        }
        self.init(KeyRange(ofClient: Array(wire.key), rangeEnd: Array(wire.rangeEnd)), relation, operand)
    }
}

extension Operation {
    package init(_ wire: RequestOpView) {
        switch wire {
        case .none: self = .empty
        case .range(let request): self = .range(RangeQuery(request))
        case .put(let request): self = .put(PutOperation(request))
        case .deleteRange(let request): self = .delete(DeleteOperation(request))
        case .txn(let request): self = .transaction(Transaction(request))
        }
    }
}

extension Transaction {
    package init(_ wire: TxnRequestView) {
        self.init(
            comparisons: wire.compare.map(Comparison.init), success: wire.success.map(Operation.init),
            failure: wire.failure.map(Operation.init))
    }
}

extension WireKeyValue where Bytes == [UInt8] {
    package init(_ pair: KeyValue) {
        self.init(
            key: pair.key, createRevision: pair.createRevision.rawValue, modRevision: pair.modRevision.rawValue,
            version: pair.version, value: pair.value, lease: pair.lease.rawValue)
    }
}

extension WireKeyValue where Bytes == UnsafeRawBufferPointer {
    package init(_ pair: BorrowedKeyValue) {
        self.init(
            key: pair.key, createRevision: pair.createRevision.rawValue, modRevision: pair.modRevision.rawValue,
            version: pair.version, value: pair.value, lease: pair.lease.rawValue)
    }
}

extension WireRangeResponse where Bytes == [UInt8] {
    package init(_ answer: RangeAnswer, header: WireHeader?) {
        self.init(
            header: header, kvs: answer.keyValues.map { WireKeyValue($0) }, more: answer.more, count: answer.count)
    }
}

extension WirePutResponse where Bytes == [UInt8] {
    package init(_ answer: PutAnswer, header: WireHeader?) {
        self.init(header: header, prevKV: answer.previous.map { WireKeyValue($0) })
    }
}

extension WireDeleteRangeResponse where Bytes == [UInt8] {
    package init(_ answer: DeleteAnswer, header: WireHeader?) {
        self.init(header: header, deleted: answer.deleted, prevKVs: answer.previous.map { WireKeyValue($0) })
    }
}

extension WireTxnResponse where Bytes == [UInt8] {
    package init(_ answer: TransactionAnswer, header: WireHeader?) {
        self.init(
            header: header, succeeded: answer.succeeded, responses: answer.answers.map { WireResponseOp($0) })
    }
}

extension WireResponseOp where Bytes == [UInt8] {
    /// In the answers to single operations, the header has only a revision.
    package init(_ answer: OperationAnswer) {
        func header(_ revision: Revision) -> WireHeader {
            WireHeader(clusterID: 0, memberID: 0, revision: revision.rawValue, raftTerm: 0)
        }
        switch answer {
        case .range(let range): self = .range(WireRangeResponse(range, header: header(range.revision)))
        case .put(let put): self = .put(WirePutResponse(put, header: header(put.revision)))
        case .delete(let delete): self = .deleteRange(WireDeleteRangeResponse(delete, header: header(delete.revision)))
        case .transaction(let nested): self = .txn(WireTxnResponse(nested, header: WireHeader()))
        case .empty: self = .none
        }
    }
}

extension GRPCStatus {
    package static func undecodable(_ error: any Error) -> GRPCStatus {
        GRPCStatus(.internalError, "grpc: error unmarshalling request: \(error)")
    }
}

extension LocalStore {
    package func header(revision: Int64) -> WireHeader {
        WireHeader(clusterID: clusterID, memberID: memberID.rawValue, revision: revision, raftTerm: term)
    }

    package func header(_ revision: Revision) -> Etcdserverpb_ResponseHeader {
        Etcdserverpb_ResponseHeader(header(revision: revision.rawValue))
    }
}

/// Encodes events for etcd's clients.
package struct EtcdEventEncoder: WatchEventEncoder, Sendable {
    package init() {}

    package func append(
        _ kind: Change.Kind, _ keyValue: BorrowedKeyValue, previous: BorrowedKeyValue?, to bytes: inout [UInt8]
    ) {
        let event = EventView(
            isDelete: kind == .delete, kv: WireKeyValue(keyValue), prevKV: previous.map { WireKeyValue($0) })
        bytes.append(addingCapacity: WireWatchEvents.size(of: event)) { span in
            span.withUnsafeMutableBufferPointer { memory, count in
                var writer = WireWriter(UnsafeMutableRawBufferPointer(memory))
                WireWatchEvents.append(event, to: &writer)
                count = writer.count
            }
        }
    }
}
