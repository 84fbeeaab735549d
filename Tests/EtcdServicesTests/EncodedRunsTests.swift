import MVCC
import NIOCore
import NIOEmbedded
import Replica
import ServerTestSupport
import Testing

@testable import EtcdServices

@Suite struct EncodedRunsTests {
    private static let all = RangeQuery(KeyRange(key: [0], end: .fromKey))
    private static let limits = EncodedRuns.Limits(bytes: 1 << 20)
    private let fixture: MachineFixture
    private let eventLoop = EmbeddedEventLoop()

    init() throws {
        fixture = try MachineFixture(members: 1)
        for number in 0..<500 { try put(number) }
    }

    private func put(_ number: Int) throws {
        let put = PutOperation(key: Array("key/\(1_000 + number)".utf8), value: Array(repeating: 7, count: 92))
        _ = try fixture.apply(.keyValue, CommandCodec.encode(.put(put)))
    }

    private struct Observer: RangeVisitor {
        var encoder: RangeEncoder
        var pairsRead = 0
        var bytesReused = 0

        mutating func visit(_ pair: BorrowedKeyValue) {
            pairsRead += 1
            encoder.visit(pair)
        }

        mutating func reuse(_ run: PairRun) -> Int? {
            let bytes = encoder.reuse(run)
            bytesReused += bytes ?? 0
            return bytes
        }
    }

    /// Lists all keys, checks the answer, and returns how many pairs the store had to read.
    private func list(with runs: EncodedRuns) throws -> Int {
        runs.begin(on: eventLoop)
        var observer = Observer(encoder: RangeEncoder(capacity: 0, runs: runs))
        var plain = RangeEncoder(capacity: 0, runs: EncodedRuns(limits: .init(bytes: 0)))
        #expect(try fixture.view.store.range(Self.all, into: &observer).count == 500)
        _ = try fixture.view.store.range(Self.all, into: &plain)
        #expect(observer.encoder.output.buffer == plain.output.buffer)
        #expect(observer.bytesReused == (500 - observer.pairsRead) * 100)
        return observer.pairsRead
    }

    @Test func `the third list reads only the neighbours of what has changed`() throws {
        let runs = EncodedRuns(limits: Self.limits)
        #expect(try (0..<3).map { _ in try list(with: runs) } == [500, 500, 0])
        try put(250)
        #expect(try (1...64).contains(list(with: runs)))
    }

    @Test func `everything is forgotten when the period ends`() throws {
        let runs = EncodedRuns(limits: Self.limits)
        for _ in 0..<2 {
            #expect(try (0..<3).map { _ in try list(with: runs) } == [500, 500, 0])
            eventLoop.advanceTime(by: Self.limits.period)
        }
    }

    @Test func `no more is kept than the limits allow`() throws {
        let few = EncodedRuns(limits: .init(bytes: 20_000))
        let small = EncodedRuns(limits: .init(bytes: 1 << 20, runBytes: 100))
        for runs in [few, few, small, small] { _ = try list(with: runs) }
        #expect(try (300..<400).contains(list(with: few)))
        #expect(try list(with: small) == 500)
    }
}
