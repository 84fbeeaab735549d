import EtcdAPI
import EtcdServices
import MVCC
import Testing

/// The shortcuts for Kubernetes' transaction must agree with the general way.
@Suite struct ConditionalPutTests {
    private func request(revision: Int64, lease: Int64, gets: Bool) -> WireTxnRequest<[UInt8]> {
        let key = Array("key".utf8)
        var (put, get) = (WirePutRequest<[UInt8]>(), WireRangeRequest<[UInt8]>())
        (put.key, put.value, put.lease, get.key) = (key, [1, 2], lease, key)
        return WireTxnRequest(
            compare: [WireCompare(result: .equal, target: .mod, key: key, operand: .modRevision(revision))],
            success: [.put(put)], failure: gets ? [.range(get)] : [])
    }

    private func short(_ message: [UInt8]) -> [UInt8]? {
        message.withUnsafeBytes {
            (try? ConditionalPutView(decoding: $0)).map { ConditionalPut($0).encoded(prefixBytes: 0) }
        }
    }

    private func general(_ message: [UInt8]) -> [UInt8]? {
        message.withUnsafeBytes { try? CommandCodec.encode(.transaction(Transaction(TxnRequestView(decoding: $0)))) }
    }

    /// The bytes with each bit flipped, cut at each place, and with each of their ends repeated.
    private func variants(of bytes: [UInt8]) -> [[UInt8]] {
        var all: [[UInt8]] = []
        for place in bytes.indices {
            all += [Array(bytes[..<place]), bytes + bytes[place...]]
            for bit in 0..<8 {
                all.append(bytes)
                all[all.count - 1][place] ^= 1 << bit
            }
        }
        return all
    }

    @Test(arguments: [0, 300, -1] as [Int64], [false, true])
    func `both make the same record, and refuse the same ones`(number: Int64, gets: Bool) throws {
        let message = request(revision: number, lease: number, gets: gets).encoded()
        let record = try #require(short(message))
        #expect(record == general(message))
        for other in variants(of: message) where short(other) != nil { #expect(short(other) == general(other)) }
        for other in variants(of: record) {
            let isValid = other.withUnsafeBytes { (try? CommandCodec.validate($0)) != nil }
            #expect(isValid == ((try? CommandCodec.decode(other)) != nil))
        }
    }

    @Test(arguments: [1, 127, 128, .max] as [Int64])
    func `both make the same response`(revision: Int64) {
        let header = WireHeader(clusterID: .max, memberID: 7, revision: revision, raftTerm: 300)
        let answer = TransactionAnswer(
            revision: Revision(revision), succeeded: true, answers: [.put(PutAnswer(revision: Revision(revision)))])
        #expect(ConditionalPutResponse(header: header).encoded() == WireTxnResponse(answer, header: header).encoded())
    }

    @Test func `options take the general way`() {
        var (put, get) = (WirePutRequest<[UInt8]>(), WireRangeRequest<[UInt8]>())
        (put.key, put.prevKV, get.key, get.keysOnly) = (Array("key".utf8), true, Array("key".utf8), true)
        var requests = Array(repeating: request(revision: 1, lease: 0, gets: true), count: 3)
        requests[0].success = [.put(put)]
        requests[1].failure = [.range(get)]
        requests[2].compare[0].rangeEnd = [0]
        for request in requests { #expect(short(request.encoded()) == nil) }
    }
}
