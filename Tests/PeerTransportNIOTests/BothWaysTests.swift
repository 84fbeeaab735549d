import Glibc
import NIOCore
import PeerTransport
import PeerTransportNIO
import RaftCore
import Synchronization
import Testing

extension TransportTests {
    /// A member that dials the others and cannot be dialled.
    @Suite struct `Both ways` {
        /// 2 reaches 1; where 1 looks for 2, connections are refused.
        private func withHidden(
            change: (inout NIOPeerTransportOptions) -> Void = { _ in },
            dialledAt port: (TestMember) throws -> Int = { $0.port },
            _ body: (_ one: TestMember, _ two: TestMember) throws -> Void
        ) throws {
            let one = try TestMember(1, change: change)
            defer { one.stop() }
            let two = try TestMember(2, change: change)
            defer { two.stop() }
            one.transport.setPeers([PeerAddress(node: NodeID(2), endpoints: ["127.0.0.1:1"])])
            two.transport.setPeers([PeerAddress(node: NodeID(1), endpoints: ["127.0.0.1:\(try port(one))"])])
            try #require(eventually { two.isConnected(to: 1) })
            try body(one, two)
        }

        @Test func `a member that cannot be dialled is reached over its own connection`() throws {
            try withHidden { one, two in
                try #require(eventually { one.isConnected(to: 2) })
                let said = one.receiver.gone.count
                one.send(heartbeat(from: 1, to: 2, 1))
                two.send(heartbeat(from: 2, to: 1, 2))
                #expect(eventually { two.receiver.messages == [heartbeat(from: 1, to: 2, 1)] })
                #expect(eventually { one.receiver.messages == [heartbeat(from: 2, to: 1, 2)] })
                let attempts = one.statistics(of: 2)?.failures ?? 0
                #expect(eventually { (one.statistics(of: 2)?.failures ?? 0) > attempts + 3 })
                #expect(one.receiver.gone.count == said, "whoever holds a connection is there")
                #expect(one.isConnected(to: 2) && one.statistics(of: 2)?.connections == 0)
                #expect(one.log.count("messages go over the connection that it has opened") == 1)
                two.stop()
                #expect(eventually { !one.isConnected(to: 2) && one.receiver.gone.count > said })
                #expect(one.receiver.unreachable.contains(NodeID(2)))
            }
        }

        @Test func `large messages and many of them go that way too`() throws {
            try withHidden { one, two in
                try #require(eventually { one.isConnected(to: 2) })
                let large = append(from: 1, to: 2, first: 1, count: 10, bytes: 300_000)
                one.send(large)
                for number in 0..<2_000 { one.send(heartbeat(from: 1, to: 2, UInt64(number))) }
                #expect(eventually { two.receiver.count == 2_001 })
                #expect(two.receiver.messages == [large] + (0..<2_000).map { heartbeat(from: 1, to: 2, $0) })
                #expect(eventually { one.statistics(of: 2)?.sentMessages == 2_001 })
            }
        }

        @Test func `a connection of one's own takes over, and no message is lost or comes twice`() throws {
            try withHidden(change: { $0.timings.settledAfter = .milliseconds(100) }) { one, two in
                try #require(eventually { one.isConnected(to: 2) })
                let since = one.statistics(of: 2)?.connectedSince
                for number in 0..<1_000 {
                    if number == 100 { one.transport.setPeers([two.address]) }
                    one.send(heartbeat(from: 1, to: 2, UInt64(number)))
                    usleep(500)
                }
                #expect(eventually { two.receiver.count == 1_000 })
                let numbers = two.receiver.messages.map { message -> UInt64 in
                    if case .heartbeat(let heartbeat) = message.body { heartbeat.readSequence } else { 0 }
                }
                #expect(numbers.sorted() == Array(0..<1_000))
                #expect(one.statistics(of: 2)?.connections == 1 && one.receiver.unreachable.isEmpty)
                #expect(one.statistics(of: 2)?.connectedSince == since)
                // The other way round: two's connection ends, and one's goes on.
                two.transport.setPeers([])
                two.transport.setPeers([PeerAddress(node: NodeID(1), endpoints: ["127.0.0.1:1"])])
                #expect(eventually { two.isConnected(to: 1) && one.isConnected(to: 2) })
                #expect(
                    eventually {
                        two.send(heartbeat(from: 2, to: 1, 1))
                        return one.receiver.count > 0
                    })
            }
        }

        @Test func `a member that takes no messages there gets none`() throws {
            try withHidden(change: { if $0.node == NodeID(2) { $0.features = [.forwardAnswers] } }) { one, two in
                #expect(eventually { (one.statistics(of: 2)?.failures ?? 0) > 3 && one.receiver.gone.count > 2 })
                one.send(heartbeat(from: 1, to: 2, 1))
                usleep(100_000)
                #expect(!one.isConnected(to: 2) && two.receiver.count == 0 && two.isConnected(to: 1))
                let outcome = Outcome()
                one.transport.sendSnapshot(snapshot, from: TestSource([[1]]), completion: outcome.completion)
                #expect(eventually { outcome.all == [false] })
            }
        }

        @Test func `a member that has no place for a snapshot declines the call, and goes on`() throws {
            try withHidden(change: { $0.limits.incomingSnapshots = 0 }) { one, two in
                try #require(eventually { one.isConnected(to: 2) })
                let outcome = Outcome()
                one.transport.sendSnapshot(snapshot, from: TestSource([[1]]), completion: outcome.completion)
                #expect(eventually { outcome.all == [false] })
                one.send(heartbeat(from: 1, to: 2, 1))
                #expect(eventually { two.receiver.count == 1 })
            }
        }

        private var snapshot: Message {
            Message(
                from: NodeID(1), to: NodeID(2), term: Term(3),
                body: .installSnapshot(
                    SnapshotDescription(
                        index: LogIndex(100), term: Term(2),
                        configuration: Configuration(voters: [NodeID(1), NodeID(2)]))))
        }

        private let chunks = (0..<60).map { [UInt8](repeating: $0, count: 100_000) }

        @Test func `a snapshot is fetched by a member that cannot be dialled`() throws {
            for features in [nil, [.bothWays]] as [PeerFeatures?] {
                try withHidden(change: { if let features { $0.features = features } }) { one, two in
                    let sink = TestSink()
                    two.receiver.state.withLock { $0.makeSink = { _ in sink } }
                    try #require(eventually { one.isConnected(to: 2) })
                    let outcome = Outcome()
                    one.transport.sendSnapshot(snapshot, from: TestSource(chunks), completion: outcome.completion)
                    #expect(eventually { outcome.all == [true] })
                    #expect(sink.state.withLock { $0.bytes } == Array(chunks.joined()) && sink.ends == [1, 0])
                    #expect(two.receiver.state.withLock { $0.descriptions } == [snapshot])
                    #expect(eventually { two.transport.statistics.incomingSnapshots == 0 })
                    #expect(eventually { one.transport.statistics.outgoingSnapshots == 0 })
                    // One that is not wanted is refused, and the sender hears it.
                    two.receiver.state.withLock { $0.makeSink = nil }
                    one.transport.sendSnapshot(snapshot, from: TestSource(chunks), completion: outcome.completion)
                    #expect(eventually { outcome.all == [true, false] })
                    #expect(one.log.count("not wanted") == 1)
                }
            }
        }

        @Test func `it goes on when its connection breaks`() throws {
            var proxy: CuttingProxy?
            defer { proxy?.stop() }
            try withHidden(
                dialledAt: { one in
                    let between = try CuttingProxy(to: one.port)
                    proxy = between
                    return between.port
                }
            ) { one, two in
                let sink = TestSink()
                sink.state.withLock { $0.isHeld = true }
                two.receiver.state.withLock { $0.makeSink = { _ in sink } }
                try #require(eventually { one.isConnected(to: 2) })
                let outcome = Outcome()
                one.transport.sendSnapshot(snapshot, from: TestSource(chunks), completion: outcome.completion)
                try #require(eventually { one.log.count("sending a snapshot") == 1 })
                proxy?.cutNow()
                sink.state.withLock { $0.isHeld = false }
                #expect(eventually(20) { outcome.all == [true] })
                #expect(sink.state.withLock { $0.bytes } == Array(chunks.joined()) && sink.ends == [1, 0])
                #expect((two.statistics(of: 1)?.snapshotsResumed ?? 0) >= 1)
            }
        }
    }
}
