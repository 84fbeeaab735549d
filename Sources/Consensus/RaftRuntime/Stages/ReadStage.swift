import Glibc
import Platform
import RaftCore
import WriteAheadLog

/// A request to read the entries of an append that are no longer in memory. They begin with `first` and are at these
/// locations.
package struct ReadInput: Sendable {
    var header: Message
    var first: LogIndex
    var locations: [RecordLocation]
}

/// Reads old entries for followers that are far behind. This runs on its own thread, so that the log's writes do not
/// have to wait for it.
///
/// The entries are already durable: the log stage passes on locations only after its fdatasync, and the reader, which
/// has its own files, knows up to where the log is durable. There is at most one request per peer, so the queue is not
/// longer than the number of members.
final class ReadStage<Machine: NodeMachine>: Stage {
    typealias Input = ReadInput

    private let reader: LogReader
    private let consensus: any Mailbox<ConsensusInput<Machine>>

    init(reader: LogReader, consensus: any Mailbox<ConsensusInput<Machine>>) {
        self.reader = reader
        self.consensus = consensus
    }

    var wakeAt: UInt64? { nil }

    func process(_ inputs: inout [ReadInput], now: UInt64) {
        for input in inputs { load(input) }
    }

    private func load(_ input: ReadInput) {
        do {
            var entries: [Entry] = []
            entries.reserveCapacity(input.locations.count)
            var index = input.first
            for location in input.locations {
                let (kind, payload) = try reader.read(at: location)
                let record = try payload.withUnsafeBytes { try LogRecord(kind: kind.rawValue, payload: $0) }
                guard case .entry(let entry) = record, entry.index == index else {
                    throw NodeFailure(part: .log, reason: "entry \(index.rawValue) is not where it was written")
                }
                entries.append(entry)
                index = index.next
            }
            consensus.post(.loaded(input.header.carrying(entries)))
        } catch WALError.notFound {
            // The log was cut in the meantime, so the follower needs a snapshot.
            consensus.post(.loadFailed(to: input.header.to))
        } catch WALError.io(let error) where error.operation == "open" && error.errno != ENOENT {
            // A lack of descriptors or memory says nothing about the file.
            consensus.post(.loadFailed(to: input.header.to))
        } catch {
            let damage = (error as? NodeFailure)?.reason ?? "\(error)"
            consensus.post(contentsOf: [.logDamaged(damage), .loadFailed(to: input.header.to)])
        }
    }
}
