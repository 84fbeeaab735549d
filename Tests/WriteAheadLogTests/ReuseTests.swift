import Platform
import PlatformSimulation
import Testing
import WriteAheadLog

/// Segments in the files of removed ones, where old records lie behind the new ones.
@Suite struct ReuseTests {
    private let options = testOptions(segmentBytes: 4096 + 20_000, slice: 8192)

    /// Appends batches, and removes each segment when the next one has begun, until `segment` has `records` of them.
    private func write(
        _ log: inout WriteAheadLog, upTo segment: UInt64, records: Int, in kept: inout [Kept]
    ) throws(WALError) {
        while log.segments.upperBound <= segment, kept.count(where: { $0.location.segment == segment }) < records {
            var batch: [Kept] = []
            try log.keep(1, payload(kept.count, 900 + kept.count % 10 * 8), in: &batch)
            try log.synchronize()
            kept += batch
            try log.cut(before: batch[0].location)
        }
    }

    /// A log whose only segment is in a reused file, and its records.
    private func reusedLog(records: Int) throws -> (SimulatedDisk, [Kept]) {
        let disk = SimulatedDisk(seed: 1)
        var kept: [Kept] = []
        var log = try openLog(disk, options, into: &kept)
        try write(&log, upTo: 3, records: records, in: &kept)
        #expect(isReused(3, disk))
        return (disk, kept.filter { $0.location.segment == 3 })
    }

    private func isReused(_ segment: UInt64, _ disk: SimulatedDisk) -> Bool {
        disk.bytes(of: segmentPath(segment))?[8] == 2
    }

    @Test(arguments: 1...9) func `old records are neither replayed nor taken for damage`(records: Int) throws {
        let (disk, kept) = try reusedLog(records: records)
        #expect(disk.bytes(of: segmentPath(3))!.dropFirst(21_000).contains { $0 != 0 })
        disk.crash()
        var found: [Kept] = []
        var log = try openLog(disk, options, into: &found)
        #expect(found == kept)
        #expect(log.openReport.tornTailBytesCut == 0)
        // It goes on in that file, and the segment is whole when it has a successor.
        while log.segments.upperBound == 3 {
            try log.keep(1, payload(found.count, 700), in: &found)
            try log.synchronize()
            try log.reader.verify(segment: 3)
        }
        disk.crash()
        #expect(try replayed(disk, options) == found)
    }

    @Test func `damage is found by later batches, even if it looks like the end`() throws {
        let (disk, kept) = try reusedLog(records: 9)
        let start = Int(kept[1].location.offset)
        disk.replaceBytes(of: segmentPath(3)) {
            $0.replaceSubrange(start..<8192, with: repeatElement(0, count: 8192 - start))
        }
        guard case .failure(.corrupt(3, start, _)) = inspect(disk, options).result else {
            return #expect(Bool(false), "the log was opened")
        }
    }

    @Test func `a torn batch is reported, and overwritten as far as it reaches`() throws {
        let (disk, kept) = try reusedLog(records: 1)
        var found: [Kept] = []
        var log = try openLog(disk, options, into: &found)
        for number in 0..<8 { try log.keep(1, payload(number, 1_000), in: &found) }
        try log.synchronize()
        disk.flip(segmentPath(3), at: Int(found[1].location.offset))
        let first = inspect(disk, options)
        #expect(first.records == kept)
        #expect(try first.result.get().tornTailBytesCut == 8 * 1_024)
        disk.crash()
        #expect(try inspect(disk, options).result.get().tornTailBytesCut == 0)
    }

    @Test func `files that may be damaged, or part of a copy, are not reused`() throws {
        let disk = SimulatedDisk(seed: 1)
        var kept = try writtenLog(disk, batches: 40, options: options).flatMap { $0 }
        var log = try openLog(disk, options, into: &kept)
        try write(&log, upTo: 2, records: 12, in: &kept)
        #expect(!disk.exists("wal/spare.preparing"))
        log.leaveSegment()
        try write(&log, upTo: 3, records: 1, in: &kept)
        #expect(!disk.exists("wal/spare.preparing"))
        try write(&log, upTo: 5, records: 1, in: &kept)
        #expect(isReused(5, disk))
        // The damage may have been in the segment that was just removed.
        log.leaveSegment()
        try write(&log, upTo: 6, records: 1, in: &kept)
        #expect(!isReused(6, disk))
    }

    @Test(arguments: 0..<4) func `the power may go at every step`(outcome: Int) throws {
        for steps in 0... {
            let disk = SimulatedDisk(seed: UInt64(outcome * 1_000 + steps))
            var kept: [Kept] = []
            var log = try openLog(disk, options, into: &kept)
            try write(&log, upTo: 1, records: 19, in: &kept)
            disk.inject(FaultPlan(powerCutAfter: steps))
            guard (try? write(&log, upTo: 4, records: 2, in: &kept)) == nil else { return #expect(isReused(4, disk)) }
            disk.crash()
            let found = inspect(disk, options)
            let first = try found.result.get().firstSegment
            let durable = kept.filter { $0.location.segment >= first }
            #expect(found.records.starts(with: durable) && found.records.count <= durable.count + 1, "\(steps)")
        }
    }

    @Test(arguments: [FaultPlan.Operation.write, .synchronize, .synchronizeDirectory, .rename])
    func `a call that fails at any step is repeated`(operation: FaultPlan.Operation) throws {
        for occurrence in 1... {
            let disk = SimulatedDisk(seed: UInt64(occurrence))
            var kept: [Kept] = []
            var log = try openLog(disk, options, into: &kept)
            disk.inject(FaultPlan(faults: [.init(operation, occurrence: occurrence)]))
            while log.segments.upperBound < 4 {
                try log.keep(1, payload(kept.count, 3_000), in: &kept)
                for _ in 0..<2 {
                    try? log.synchronize()
                    try? log.cut(before: kept[kept.count - 1].location)
                    log.resume()
                }
            }
            guard disk.failedCalls > 0 else { return #expect(isReused(4, disk)) }
            disk.crash()
            #expect(try replayed(disk, options) == kept.suffix(1), "\(occurrence)")
        }
    }
}
