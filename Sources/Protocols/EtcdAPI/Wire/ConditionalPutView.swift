import ByteCodec

/// A `TxnRequest` of the form in which Kubernetes writes everything: if a key has this mod revision, put it; otherwise
/// get it, or do nothing. Decoding it allocates nothing.
public struct ConditionalPutView {
    public let revision: Int64
    public let put: PutRequestView
    public let getsOtherwise: Bool

    /// Nil for any other request, and if an operation has options. Decode that as a ``TxnRequestView``.
    public init?(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        var reader = WireReader(bytes)
        guard let first = try reader.nextTag(), first.field == 1 else { return nil }
        let compare: CompareView = try reader.element(first, after: 0)
        guard compare.result == .equal, compare.target == .mod, compare.rangeEnd.isEmpty,
            case .modRevision(let revision) = compare.operand,
            let put: PutRequestView = try reader.operation(branch: 2, kind: 2),
            haveEqualBytes(put.key, compare.key), !put.prevKV, !put.ignoreValue, !put.ignoreLease
        else { return nil }
        (self.revision, self.put, getsOtherwise) = (revision, put, !reader.isAtEnd)
        guard getsOtherwise else { return }
        guard let get: RangeRequestView = try reader.operation(branch: 3, kind: 1), reader.isAtEnd,
            haveEqualBytes(get.key, put.key), get.encodedSize == WireSize.bytes(1, get.key)
        else { return nil }
    }
}

/// The `TxnResponse` of a transaction that has succeeded, and has made one put without a previous pair. Encoding it
/// allocates nothing.
public struct ConditionalPutResponse: WireEncodable {
    @usableFromInline let header: WireHeader
    /// The `PutResponse` has only a header, and that has only the revision.
    @usableFromInline let put: WireHeaderOnlyResponse

    @inlinable public init(header: WireHeader) {
        self.header = header
        put = WireHeaderOnlyResponse(
            header: WireHeader(clusterID: 0, memberID: 0, revision: header.revision, raftTerm: 0))
    }

    @inlinable public var encodedSize: Int {
        WireSize.message(1, header) + WireSize.bool(2, true) + WireSize.delimited(3, WireSize.message(2, put))
    }

    @inlinable public func encode<Output: WireOutput>(into output: inout Output) {
        output.message(1, header)
        output.bool(2, true)
        output.delimited(3, WireSize.message(2, put))
        output.message(2, put)
    }
}

extension WireReader {
    /// Reads a `RequestOp` in the field `branch` that has only the field `kind`; nil if something else follows.
    fileprivate mutating func operation<Request: WireDecodable>(branch: Int, kind: Int) throws(WireError) -> Request? {
        guard let outer = try nextTag(), outer.field == branch else { return nil }
        var operation = try message(outer)
        guard let inner = try operation.nextTag(), inner.field == kind else { return nil }
        let request: Request = try operation.element(inner, after: 0)
        return operation.isAtEnd ? request : nil
    }
}
