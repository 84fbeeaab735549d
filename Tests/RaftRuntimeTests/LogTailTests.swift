import PlatformSimulation
import RaftCore
import Testing
import WriteAheadLog

@testable import RaftRuntime

/// What a log says to a member that starts alone.
@Suite struct LogTailTests {
    typealias Machine = CountingMachine

    private let files = SimulatedDisk(seed: 1)
    private let identity = MemberIdentity(clusterID: 1, id: 1)

    private func place(_ index: UInt64, _ term: UInt64) -> LogPlace {
        LogPlace(index: LogIndex(index), term: Term(term))
    }

    private func open(into recovered: inout RecoveredLog) throws -> WriteAheadLog {
        try WriteAheadLog.open(
            directory: "/log", fileSystem: files, options: WALOptions(identity: identity.bytes, salt: 7)
        ) {
            kind, payload, location in
            try recovered.replay(try LogRecord(kind: kind.rawValue, payload: payload), at: location)
        }
    }

    private func entry(_ index: UInt64, _ term: UInt64) -> Entry {
        Entry(index: LogIndex(index), term: Term(term), payload: [1, 2, 3])
    }

    /// A log after place 1 that a log stage has written, and sealed when `applied` was applied.
    private func write(_ entries: [Entry], _ hardState: HardState, applied: UInt64) throws {
        var recovered = RecoveredLog(retainAfter: .zero)
        var log = try open(into: &recovered)
        let base = LogPlace(index: LogIndex(1), term: Term(1))
        _ = try log.append(kind: LogRecordKind.base.record, LogRecord.encode(base))
        recovered.restart(after: base)
        let published = PublishedState(
            status: NodeStatus(id: 1), view: 0, applied: LogIndex(1))
        let stage = LogStage<Machine>(
            log: log, recovered: recovered, base: base,
            outlets: .init(
                consensus: RecordingMailbox<ConsensusInput<Machine>>(), read: RecordingMailbox<ReadInput>(),
                published: published, world: ThreadWorld(),
                options: NodeOptions(id: 1, randomSeed: 1, firstSequence: 1)))
        var inputs = [LogInput.write(WriteID(rawValue: 1), Write(hardState: hardState, entries: entries))]
        stage.process(&inputs, now: 0)
        published.update { ($0.applied, $0.stableIndex) = (LogIndex(applied), LogIndex(applied)) }
        inputs = []
        stage.process(&inputs, now: 2_000_000_000)
    }

    @Test func `a log at rest knows what was applied`() throws {
        let entries = [entry(2, 1), entry(3, 2), entry(4, 2)]
        try write(entries, HardState(term: Term(2), votedFor: 3, commit: LogIndex(2)), applied: 4)
        var recovered = RecoveredLog(retainAfter: .zero)
        _ = try open(into: &recovered)
        #expect(recovered.hardState == HardState(term: Term(2), votedFor: 3, commit: LogIndex(4)))
        #expect(recovered.lastIndex == LogIndex(4))
    }

    @Test func `all that is behind the state is found, and the place behind all of it`() throws {
        let entries = [entry(2, 1), entry(3, 2), entry(4, 2)]
        try write(entries, HardState(term: Term(5), commit: LogIndex(2)), applied: 2)
        let before = files.changingCalls
        let tail = try LogTail(behind: place(2, 1), bornAt: place(1, 1), in: "/log", files, identity: identity)
        #expect(tail.entries == Array(entries.dropFirst()))
        #expect(tail.nextPlace == place(5, 6))
        #expect(files.changingCalls == before)
        // A state that the log does not belong to.
        #expect(throws: NodeFailure.self) {
            try LogTail(behind: place(3, 1), bornAt: place(1, 1), in: "/log", files, identity: identity)
        }
        #expect(throws: WALError.self) {
            try LogTail(
                behind: place(2, 1), bornAt: place(1, 1), in: "/log", files,
                identity: MemberIdentity(clusterID: 1, id: 9))
        }
    }

    @Test func `a member that has never run has no log, and can go on from its birth`() throws {
        let tail = try LogTail(behind: place(1, 1), bornAt: place(1, 1), in: "/none", files, identity: identity)
        #expect(tail.entries.isEmpty && tail.nextPlace == place(2, 2))
    }
}
