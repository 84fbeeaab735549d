import EtcdAPI
import MVCC
import NIOCore

/// Writes the pairs into the answer while the range is being read.
struct RangeEncoder: RangeVisitor {
    var output: BufferOutput
    private let runs: EncodedRuns
    private var recording: Recording?

    /// A run that is to be kept when its last pair is written.
    private struct Recording {
        let run: PairRun
        /// Where it begins in the output.
        let start: Int
        var pairs = 0
        var pairBytes = 0
    }

    /// The greatest size of a pair's tag and length.
    private static let pairHeadBytesMax = 11

    init(capacity: Int, runs: EncodedRuns) {
        output = BufferOutput(buffer: ByteBufferAllocator().buffer(capacity: capacity))
        self.runs = runs
    }

    mutating func reuse(_ run: PairRun) -> Int? {
        switch runs.find(run) {
        case .encoded(let encoded):
            output.buffer.writeBytes(encoded.bytes)
            return encoded.pairBytes
        case .wanted: recording = Recording(run: run, start: output.buffer.readableBytes)
        case .unwanted: break
        }
        return nil
    }

    mutating func visit(_ pair: BorrowedKeyValue) {
        let wire = WireKeyValue(pair)
        let size = wire.encodedSize
        output.buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: size + Self.pairHeadBytesMax) { memory in
            var writer = WireWriter(memory)
            writer.delimited(WireRangeResponseStream.pairField, size)
            wire.encode(into: &writer)
            return writer.count
        }
        guard var recorded = recording.take() else { return }
        recorded.pairs += 1
        recorded.pairBytes += pair.key.count + pair.value.count
        guard recorded.pairs == recorded.run.count else { return recording = recorded }
        output.buffer.withUnsafeReadableBytes {
            runs.keep(recorded.run, .init(rebasing: $0[recorded.start...]), pairBytes: recorded.pairBytes)
        }
    }
}

/// Writes directly into a network buffer.
struct BufferOutput: WireOutput {
    var buffer: ByteBuffer

    mutating func append(byte: UInt8) { buffer.writeInteger(byte) }
    mutating func append(raw: UnsafeRawBufferPointer) { buffer.writeBytes(raw) }
    mutating func reserve(_ count: Int) { buffer.reserveCapacity(minimumWritableBytes: count) }
}
