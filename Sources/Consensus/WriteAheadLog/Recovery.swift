import ByteCodec
import Glibc
import Platform

/// Opens a log that may have been interrupted at any moment. It finds the end of the log, or reports why the log must
/// not be used.
///
/// The difficult question is what damage at the end of the log means. There are two cases.
/// - The power failed while a batch was being written. Any part of it may be on the disk, even later sectors without
///   earlier ones. Nothing in it was acknowledged, so it is removed.
/// - An acknowledged batch was damaged later on the disk. Then the log is refused.
///
/// To distinguish them, the log uses its order of writes: each batch is written after the one before was synchronized,
/// and every record says where its batch began. If there is an intact record header whose batch began after the damage,
/// the damaged batch had been synchronized. Without such a header, the damaged batch is the last one, and only the
/// ``DurableMark`` can tell that it was complete.
enum Recovery {
    struct Found {
        var report: OpenReport
        var position: WriteAheadLog.Position
        var seeds: [Seed]
        var file: any File
        var fileBytes: Int
        var isReused: Bool
    }

    /// The end of the valid records of a segment, and why they end there.
    private struct Scan {
        var position: WriteAheadLog.Position
        let isReused: Bool
        var records = 0
        var bytes = 0
        /// Why the next bytes are not a valid record.
        var reason = ""

        /// Only zeros may lie between the records and this offset; nil if that holds for the rest of the file.
        var zerosEnd: Int? { isReused ? SegmentFormat.zerosEnd(after: position.offset) : nil }
    }

    /// What follows the valid records.
    private struct Tail {
        /// The position after the last byte that should be zero and is not, or after the last record of this segment.
        var end: Int
        /// The offset of a header which proves that the damage is older than the last batch.
        var laterBatch: Int?
    }

    typealias Replay = (RecordKind, UnsafeRawBufferPointer, RecordLocation) throws -> Void

    /// Opens the log. Returns nil if there is none yet.
    static func run(
        directory: String, fileSystem: any FileSystem, options: WALOptions, replay: Replay
    ) throws(WALError) -> Found? {
        let sequences: [UInt64]
        do throws(FileError) {
            try fileSystem.createDirectory(directory)
            let names = try fileSystem.list(directory)
            // Segments without their final name contain nothing that was acknowledged.
            for name in names where name.hasSuffix(SegmentFormat.preparingSuffix) {
                try fileSystem.removeFile(directory + "/" + name)
            }
            sequences = names.compactMap(SegmentFormat.sequence(ofName:)).sorted()
            // An earlier process may have created the directory and ended before the directory was durable.
            if sequences.isEmpty {
                try fileSystem.synchronizeDirectory(parent(of: directory))
                try DurableMark.remove(in: directory, fileSystem)
            }
        } catch {
            throw .io(error)
        }
        guard let first = sequences.first else { return nil }
        for (index, sequence) in sequences.enumerated() where sequence != first + UInt64(index) {
            throw .missingSegment(first + UInt64(index))
        }

        func open(_ sequence: UInt64, _ mode: OpenMode) throws(WALError) -> SegmentWindow {
            try Self.window(of: sequence, mode, in: directory, fileSystem)
        }

        // Check all headers before the first record, so that nothing from another member's log is replayed.
        var headers: [(header: SegmentHeader, seed: Seed)] = []
        for sequence in sequences {
            var window = try open(sequence, .read)
            headers.append(try header(of: sequence, &window, identity: options.identity))
        }

        var report = OpenReport(firstSegment: first)
        for (index, sequence) in sequences.dropLast().enumerated() {
            var window = try open(sequence, .read)
            let scan = unsafe try self.replay(sequence, headers[index], &window, replay)
            try checkWhole(sequence, scan, &window, next: headers[index + 1].header)
            report.recordsRead += scan.records
            report.bytesRead += scan.bytes
        }

        let last = sequences[sequences.count - 1]
        var window = try open(last, .readWrite)
        let scan = unsafe try self.replay(last, headers[headers.count - 1], &window, replay)
        let tail = try tail(&window, after: scan)
        if let proof = tail.laterBatch {
            let reason = "\(scan.reason); a later batch has a record at \(proof)"
            throw .corrupt(segment: last, offset: scan.position.offset, reason: reason)
        }
        let mark = options.trustsMark ? DurableMark.read(in: directory, fileSystem) : nil
        try mark?.check(end: scan.position, reason: scan.reason)
        do throws(FileError) {
            try settle(window.file, scan.position, tailEnd: max(tail.end, scan.zerosEnd ?? 0))
            try fileSystem.synchronizeDirectory(directory)
        } catch {
            throw .io(error)
        }
        report.segment = last
        report.offset = scan.position.offset
        report.recordsRead += scan.records
        report.bytesRead += scan.bytes
        report.tornTailBytesCut = tail.end - scan.position.offset
        report.wasSealed = scan.position.lastIsSeal
        return Found(
            report: report, position: scan.position, seeds: headers.map(\.seed), file: window.file,
            fileBytes: window.size, isReused: scan.isReused)
    }

    /// Verifies one segment of an open log.
    /// - Parameter durableEnd: nil if the segment has a successor.
    static func verify(
        _ sequence: UInt64, upTo durableEnd: Int?, in directory: String, _ fileSystem: any FileSystem
    ) throws(WALError) {
        guard fileSystem.exists(directory + "/" + SegmentFormat.name(sequence)) else { throw .missingSegment(sequence) }
        var window = try window(of: sequence, .read, in: directory, fileSystem)
        // The page cache would hide what has happened on the disk. The newest segment needs its pages for appending.
        if durableEnd == nil { window.file.dropCache() }
        let scan = unsafe try replay(sequence, header(of: sequence, &window, identity: nil), &window) { _, _, _ in }
        if let durableEnd {
            if scan.position.offset >= durableEnd { return }
            throw .corrupt(segment: sequence, offset: scan.position.offset, reason: scan.reason)
        }
        var next = try Self.window(of: sequence + 1, .read, in: directory, fileSystem)
        try checkWhole(sequence, scan, &window, next: header(of: sequence + 1, &next, identity: nil).header)
    }

    private static func window(
        of sequence: UInt64, _ mode: OpenMode, in directory: String, _ fileSystem: any FileSystem
    ) throws(WALError) -> SegmentWindow {
        let file: any File
        do throws(FileError) {
            file = try fileSystem.open(directory + "/" + SegmentFormat.name(sequence), mode)
        } catch {
            throw .io(error)
        }
        return try SegmentWindow(file)
    }

    private static func parent(of directory: String) -> String {
        guard let slash = directory.dropLast().lastIndex(of: "/") else { return "." }
        return slash == directory.startIndex ? "/" : String(directory[..<slash])
    }

    /// The identity in the header of the first segment; nil if there is no segment.
    static func identity(in directory: String, _ fileSystem: any FileSystem) throws(WALError) -> [UInt8]? {
        let opened: Result<(sequence: UInt64, file: any File)?, FileError> = Result { () throws(FileError) in
            guard fileSystem.exists(directory) else { return nil }
            let sequences = try fileSystem.list(directory).compactMap(SegmentFormat.sequence(ofName:))
            guard let first = sequences.min() else { return nil }
            return (first, try fileSystem.open(directory + "/" + SegmentFormat.name(first), .read))
        }
        let found: (sequence: UInt64, file: any File)?
        do throws(FileError) { found = try opened.get() } catch { throw .io(error) }
        guard let (sequence, file) = found else { return nil }
        var window = try SegmentWindow(file)
        guard let block = unsafe try window.bytes(at: 0, count: SegmentFormat.headerBytes) else {
            throw .corrupt(segment: sequence, offset: window.size, reason: "the segment ends inside its header")
        }
        return unsafe try SegmentHeader.decode(block, segment: sequence).header.identity
    }

    private static func header(
        of sequence: UInt64, _ window: inout SegmentWindow, identity: [UInt8]?
    ) throws(WALError) -> (header: SegmentHeader, seed: Seed) {
        func corrupt(_ offset: Int, _ reason: String) -> WALError {
            .corrupt(segment: sequence, offset: offset, reason: reason)
        }
        guard window.size <= SegmentFormat.fileBytesMax else { throw corrupt(0, "a file of \(window.size) bytes") }
        guard let block = unsafe try window.bytes(at: 0, count: SegmentFormat.headerBytes) else {
            throw corrupt(window.size, "the segment ends inside its header")
        }
        let (header, seed) = unsafe try SegmentHeader.decode(block, segment: sequence)
        if let identity, header.identity != identity {
            throw .foreign(segment: sequence, expected: identity, found: header.identity)
        }
        guard header.sequence == sequence else { throw corrupt(16, "this is segment \(header.sequence)") }
        guard UInt64(window.size) >= header.allocatedBytes else {
            throw corrupt(window.size, "the segment was \(header.allocatedBytes) bytes long and is \(window.size)")
        }
        return (header, seed)
    }

    /// Passes the valid records of a segment to `replay`.
    private static func replay(
        _ sequence: UInt64, _ header: (header: SegmentHeader, seed: Seed), _ window: inout SegmentWindow,
        _ replay: Replay
    ) throws(WALError) -> Scan {
        let headerBytes = SegmentFormat.recordHeaderBytes
        var scan = Scan(
            position: WriteAheadLog.Position(
                segment: sequence, offset: SegmentFormat.headerBytes, chain: header.header.chain,
                seed: header.seed, batchStart: -1, holdsRecords: false),
            isReused: header.header.isReused)
        while true {
            let offset = scan.position.offset
            guard let prefix = unsafe try window.bytes(at: offset, count: headerBytes) else {
                scan.reason = "the segment ends inside a record's header"
                return scan
            }
            guard let (record, checksum) = unsafe RecordHeader.decode(prefix, seed: header.seed) else {
                scan.reason = "no record, or one whose header does not match its checksum"
                return scan
            }
            guard record.previous == scan.position.chain else {
                scan.reason = "the record does not follow the one before it"
                return scan
            }
            let isFirstOfBatch = record.batchDistance == 0
            guard isFirstOfBatch || Int(record.batchDistance) == offset - scan.position.batchStart else {
                scan.reason = "the record says that its batch began elsewhere"
                return scan
            }
            let bytes = SegmentFormat.recordBytes(Int(record.byteCount))
            guard let whole = unsafe try window.bytes(at: offset, count: bytes) else {
                scan.reason = "the segment ends inside a record"
                return scan
            }
            let body = unsafe UnsafeRawBufferPointer(rebasing: whole[headerBytes...])
            guard unsafe CRC32C.checksum(body) == record.payloadChecksum else {
                scan.reason = "the payload does not match its checksum"
                return scan
            }
            let kind = RecordKind(record.kind)
            if kind != .seal {
                let location = RecordLocation(segment: sequence, offset: UInt32(offset), byteCount: record.byteCount)
                let payload = unsafe UnsafeRawBufferPointer(rebasing: body[..<Int(record.byteCount)])
                do {
                    unsafe try replay(kind, payload, location)
                } catch {
                    throw error as? WALError ?? .rejected(location, reason: "\(error)")
                }
                scan.records += 1
                scan.bytes += Int(record.byteCount)
            }
            if isFirstOfBatch { scan.position.batchStart = offset }
            scan.position.offset = offset + bytes
            scan.position.chain = checksum
            scan.position.holdsRecords = true
            scan.position.lastIsSeal = kind == .seal
        }
    }

    /// Checks a segment that has a successor. It was complete when the successor began, so its end must not be damaged.
    private static func checkWhole(
        _ sequence: UInt64, _ scan: Scan, _ window: inout SegmentWindow, next: SegmentHeader
    ) throws(WALError) {
        let end = scan.position.offset
        if try tail(&window, after: scan).end > end {
            throw .corrupt(segment: sequence, offset: end, reason: scan.reason)
        }
        guard next.chain == scan.position.chain else {
            let reason = "records are missing: segment \(sequence + 1) does not continue from here"
            throw .corrupt(segment: sequence, offset: end, reason: reason)
        }
    }

    /// Searches the bytes after the valid records once, from front to back.
    ///
    /// A header may begin at every eighth byte. Only headers are checked, not payloads, so the time depends only on the
    /// number of bytes and not on the lengths in damaged headers. The old headers in a reused file have another seed.
    private static func tail(_ window: inout SegmentWindow, after scan: Scan) throws(WALError) -> Tail {
        let (damage, seed) = (scan.position.offset, scan.position.seed)
        let zerosEnd = scan.zerosEnd ?? window.size
        let headerBytes = SegmentFormat.recordHeaderBytes
        let blockBytes = 4096
        var tail = Tail(end: damage)
        var offset = damage
        while true {
            let slice = unsafe try window.slice(at: offset)
            var block = 0
            while block < slice.count {
                let blockEnd = min(block + blockBytes, slice.count)
                let bytes = unsafe UnsafeRawBufferPointer(rebasing: slice[block..<blockEnd])
                // A block of zeros contains no header, because a header has a mark that is not zero.
                if unsafe bytes.lastNonZero != nil {
                    let zeros = unsafe UnsafeRawBufferPointer(rebasing: bytes.prefix(max(0, zerosEnd - offset - block)))
                    if let last = unsafe zeros.lastNonZero { tail.end = max(tail.end, offset + block + last + 1) }
                    for candidate in stride(from: block, to: blockEnd, by: SegmentFormat.alignment) {
                        guard candidate + headerBytes <= slice.count else { break }
                        let place = unsafe UnsafeRawBufferPointer(rebasing: slice[candidate..<candidate + headerBytes])
                        guard let (record, _) = unsafe RecordHeader.decode(place, seed: seed) else { continue }
                        if scan.isReused {
                            let recordEnd = offset + candidate + SegmentFormat.recordBytes(Int(record.byteCount))
                            tail.end = max(tail.end, min(recordEnd, window.size))
                        }
                        let batchStart = offset + candidate - Int(record.batchDistance)
                        if batchStart > damage, tail.laterBatch == nil { tail.laterBatch = offset + candidate }
                    }
                }
                block = blockEnd
            }
            let reached = offset + slice.count
            if unsafe reached >= window.size || slice.isEmpty { return tail }
            // Positions near the end of the slice had no room for a complete header, so check them again in the next
            // slice.
            offset = reached - (headerBytes - SegmentFormat.alignment)
        }
    }

    /// Makes the recovered log durable: writes zeros over an incomplete end, and writes the last batch again.
    ///
    /// The second write is needed if an fdatasync failed before the restart. The data may then be in the page cache and
    /// marked as clean, but not be on the disk.
    private static func settle(
        _ file: any File, _ position: WriteAheadLog.Position, tailEnd: Int
    ) throws(FileError) {
        let start = position.batchStart < 0 ? position.offset : position.batchStart
        let chunkBytes = min(1 << 20, max(position.offset - start, tailEnd - position.offset, 1))
        let chunk = UnsafeMutableRawBufferPointer.allocate(byteCount: chunkBytes, alignment: 4096)
        defer { unsafe chunk.deallocate() }
        var offset = start
        while offset < position.offset {
            let wanted = unsafe UnsafeMutableRawBufferPointer(
                rebasing: chunk[..<min(chunkBytes, position.offset - offset)])
            let count = unsafe try file.read(into: wanted, at: offset)
            guard count > 0 else { break }
            unsafe try file.write(UnsafeRawBufferPointer(rebasing: wanted[..<count]), at: offset)
            offset += count
        }
        if let base = chunk.baseAddress { unsafe memset(base, 0, chunkBytes) }
        offset = position.offset
        while offset < tailEnd {
            let count = min(chunkBytes, tailEnd - offset)
            unsafe try file.write(UnsafeRawBufferPointer(rebasing: chunk[..<count]), at: offset)
            offset += count
        }
        try file.synchronize()
    }
}

extension UnsafeRawBufferPointer {
    /// The position of the last byte that is not zero.
    fileprivate var lastNonZero: Int? {
        guard let base = baseAddress, count > 0 else { return nil }
        // If the first byte is zero and every byte equals the next one, all are zero. `memcmp` is fast even in debug
        // builds.
        if unsafe self[0] == 0, unsafe memcmp(base, base + 1, count - 1) == 0 { return nil }
        return unsafe lastIndex { $0 != 0 }
    }
}
