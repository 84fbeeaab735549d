/// The options of a log.
package struct WALOptions: Sendable {
    /// The owner of the log: the cluster id and the member id, 16 to 64 bytes. A log with another identity is not
    /// opened.
    package var identity: [UInt8]
    /// A number that clients cannot guess.
    ///
    /// It seeds the checksums of new segments. So a value that a client has chosen cannot look like a valid record when
    /// the recovery searches a damaged end of the log. It may be different each time the log is opened.
    package var salt: UInt64
    /// The size at which the next segment begins, in bytes. If a single record is larger, its segment is larger too.
    package var segmentBytes = 64 << 20
    /// The number of bytes that are filled with zeros at a time.
    package var fillSliceBytes = 1 << 20
    /// Runs work in the background, to fill the next segment with zeros, and to free removed ones.
    ///
    /// If it is nil, every ``WriteAheadLog/synchronize()`` fills one slice after the current segment is half full. A
    /// simulation needs this. With a background thread, the log's own thread never waits for the filling.
    package var runInBackground: (@Sendable (_ work: @escaping @Sendable () -> Void) -> Void)?
    /// False for a copy of a log: if the original was in use, its ``DurableMark`` may be newer than the segments.
    package var trustsMark = true
    package var limits = Limits()

    package struct Limits: Sendable {
        /// The greatest payload size of one record, in bytes.
        package var recordBytesMax = 64 << 20
        /// The greatest number of bytes, including headers, that may wait for one ``WriteAheadLog/synchronize()``.
        package var batchBytesMax = 256 << 20
        /// The greatest size of the buffer that is kept after a large batch, in bytes.
        package var keptBufferBytesMax = 8 << 20
        /// The greatest number of segment files that are kept open for readers.
        package var openSegmentsMax = 16

        package init() {}
    }

    package init(identity: [UInt8], salt: UInt64 = 0) {
        self.identity = identity
        self.salt = salt
    }

    func check() {
        precondition((16...64).contains(identity.count), "an identity of \(identity.count) bytes")
        let bytes = SegmentFormat.headerBytes + 512...SegmentFormat.segmentBytesMax
        precondition(bytes.contains(segmentBytes), "segments of \(segmentBytes) bytes")
        precondition(fillSliceBytes > 0, "fill slices of \(fillSliceBytes) bytes")
        precondition(limits.recordBytesMax <= 1 << 30, "records of \(limits.recordBytesMax) bytes")
        precondition(limits.openSegmentsMax > 0, "no segment may be open")
    }
}

/// The result of opening a log.
package struct OpenReport: Equatable, Sendable {
    /// Whether the log was created now.
    package var isNew: Bool
    package var firstSegment: UInt64
    /// The end of the log, where the next batch begins.
    package var segment: UInt64
    package var offset: Int
    /// The number of replayed records, and of their payload bytes.
    package var recordsRead: Int
    package var bytesRead: Int
    /// The number of bytes at (segment, offset) that were overwritten with zeros.
    ///
    /// They come from a batch that was being written when the power failed. Normally none of them was acknowledged. But
    /// beyond its ``DurableMark``, the log cannot distinguish this from later damage to the last acknowledged batch. A
    /// caller that knows how far the log had come (from a leader, or from the engine's applied index) must compare.
    package var tornTailBytesCut: Int
    /// Whether the log was closed properly. Then its last batch is known to be complete.
    package var wasSealed: Bool

    package init(
        isNew: Bool = false, firstSegment: UInt64 = 1, segment: UInt64 = 1, offset: Int = 0, recordsRead: Int = 0,
        bytesRead: Int = 0, tornTailBytesCut: Int = 0, wasSealed: Bool = false
    ) {
        self.isNew = isNew
        self.firstSegment = firstSegment
        self.segment = segment
        self.offset = offset
        self.recordsRead = recordsRead
        self.bytesRead = bytesRead
        self.tornTailBytesCut = tornTailBytesCut
        self.wasSealed = wasSealed
    }
}
