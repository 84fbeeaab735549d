import MVCC
import NIOCore
import Synchronization

/// Encoded pairs that lists have read more than once in the last few seconds (decision 0039).
///
/// The store has the values of neighbouring keys in different places. If many clients list the same keys, only the
/// first ones find, check and encode each value.
final class EncodedRuns: Sendable {
    struct Limits {
        /// After this time, everything is forgotten. So the memory is in use only while clients list.
        var period: TimeAmount = .seconds(5)
        /// If this much is in use, no more runs are added. So a long list displaces nothing.
        var bytes: Int
        /// Large values cost little more than their copies.
        var runBytes = 128 << 10
    }

    struct Encoded {
        var bytes: [UInt8]
        /// The size of the keys and values alone.
        var pairBytes: Int
    }

    enum Finding {
        case encoded(Encoded)
        /// The caller should pass the run to ``keep(_:_:pairBytes:)``.
        case wanted
        case unwanted
    }

    private struct Period {
        /// A run that was read only once is `wanted`, for its next reader.
        var runs: [PairRun: Finding] = [:]
        var bytes = 0
    }

    /// About what a run takes in the dictionary.
    private static let entryBytes = 128

    private let limits: Limits
    private let period = Mutex<Period?>(nil)

    init(limits: Limits) { self.limits = limits }

    /// Begins a period, unless one is running. Between periods, nothing is kept.
    func begin(on eventLoop: any EventLoop) {
        let isNew = period.withLock { period in
            guard period == nil else { return false }
            period = Period()
            return true
        }
        guard isNew else { return }
        // The memory is freed outside the lock.
        eventLoop.scheduleTask(in: limits.period) { _ = self.period.withLock { $0.take() } }
    }

    func find(_ run: PairRun) -> Finding {
        period.withLock { period in
            if let finding = period?.runs[run] { return finding }
            if takeRoom(for: Self.entryBytes, in: &period) { period?.runs[run] = .wanted }
            return .unwanted
        }
    }

    func keep(_ run: PairRun, _ bytes: UnsafeRawBufferPointer, pairBytes: Int) {
        let encoded = bytes.count <= limits.runBytes ? Encoded(bytes: Array(bytes), pairBytes: pairBytes) : nil
        period.withLock { period in
            guard case .wanted = period?.runs[run] else { return }
            if let encoded, takeRoom(for: encoded.bytes.count, in: &period) {
                period?.runs[run] = .encoded(encoded)
            } else {
                period?.runs[run] = .unwanted
            }
        }
    }

    /// - Returns: false if there is none.
    private func takeRoom(for bytes: Int, in period: inout Period?) -> Bool {
        guard let used = period?.bytes, used + bytes <= limits.bytes else { return false }
        period?.bytes += bytes
        return true
    }
}
