import Platform
import PlatformSimulation

/// Simulates bit rot in a stored write-ahead log.
enum LogRot {
    private static let headerBytes = 4096
    private static let recordHeadBytes = 24
    private static let recordMark: UInt8 = 0xa7
    private static let reusedVersion: UInt8 = 2

    /// Flips one bit before the last batch.
    /// - Returns: the position of the damage; nil if there is nothing to damage.
    static func flip(in disk: SimulatedDisk, _ directory: String, _ random: inout RandomSource) -> String? {
        guard let names = try? disk.list(directory) else { return nil }
        let segments = names.filter { $0.hasSuffix(".wal") }.sorted()
        guard let newest = segments.last, let bytes = disk.bytes(of: "\(directory)/\(newest)") else { return nil }
        let lastBatch = Self.lastBatch(bytes)?.lowerBound
        // The parts of each segment that may be damaged. In the newest one, these are the header and everything before
        // the last batch. The old bytes in a reused file mean nothing.
        var choices = segments.dropLast().compactMap { name in
            disk.bytes(of: "\(directory)/\(name)").map { bytes in
                (name, bytes[8] == reusedVersion ? Self.lastBatch(bytes)?.upperBound ?? headerBytes + 1 : bytes.count)
            }
        }
        if let lastBatch, lastBatch > headerBytes { choices.append((newest, lastBatch)) }
        guard !choices.isEmpty else { return nil }
        let (name, end) = choices[random.below(choices.count)]
        // Prefer parts with entries, because headers and unused space make up most of a segment.
        let place = random.oneIn(4) ? random.below(end) : min(end - 1, headerBytes + random.below(end - headerBytes))
        let bit = UInt8(1) << UInt8(random.below(8))
        disk.flip("\(directory)/\(name)", at: place, mask: bit)
        return "bit \(bit) of byte \(place) of \(name)"
    }

    /// Zeroes the end of the log of a killed member, from the beginning of its last batch on.
    static func zeroEnd(in disk: SimulatedDisk, _ directory: String) -> String? {
        guard let name = (try? disk.list(directory))?.last(where: { $0.hasSuffix(".wal") }),
            let start = disk.bytes(of: "\(directory)/\(name)").flatMap(lastBatch)?.lowerBound
        else { return nil }
        // Time passes, and the system writes the mark back. If the power failed before that, nothing could tell.
        try? disk.open("\(directory)/durable", .readWrite).synchronize()
        try? disk.synchronizeDirectory(directory)
        disk.replaceBytes(of: "\(directory)/\(name)") { bytes in
            bytes.replaceSubrange(start..., with: repeatElement(0, count: bytes.count - start))
        }
        return "everything from byte \(start) of \(name)"
    }

    private static func lastBatch(_ bytes: [UInt8]) -> Range<Int>? {
        var place = headerBytes
        var start: Int?
        while place + recordHeadBytes <= bytes.count, bytes[place + 5] == recordMark {
            func number(_ offset: Int) -> Int {
                (0..<4).reduce(0) { $0 | Int(bytes[place + offset + $1]) << (8 * $1) }
            }
            start = place - number(8)
            place += (recordHeadBytes + number(0) + 7) / 8 * 8
        }
        return start.map { $0..<min(place, bytes.count) }
    }
}
