import APISupport
import MVCC
package import NIOCore
package import Replica
import StoreAccess

/// Sends the events of a key or a prefix to an event stream as they happen. Use it on the stream's event loop. It lives
/// as long as the stream is open.
final class KeyEvents {
    private let api: APIRoutes
    private let target: WatchTarget
    private let stream: EventStream
    private var watch: StoreWatch?
    /// The last id that was sent.
    private var told: Int64 = 0

    init(_ api: APIRoutes, _ target: WatchTarget, to stream: EventStream) {
        self.api = api
        self.target = target
        self.stream = stream
    }

    func begin(_ level: ReadLevel) {
        guard stream.enter() else { return }
        api.keys.view(target.after == nil ? level : .stale, on: stream.eventLoop, as: stream.caller) { [self] result in
            guard !stream.isOver else { return }
            switch result {
            case .failure(let error): stream.refuse(error)
            case .success(let view): follow(in: view)
            }
        }
    }

    private func follow(in view: StoreView) {
        do throws(StoreError) {
            try view.requireReading(target.range)
        } catch {
            return stream.refuse(APIError(error))
        }
        let after = target.after ?? view.revision.rawValue
        guard after + 1 >= view.compactRevision.rawValue else {
            return stream.refuse(WatchTarget.compacted(view.compactRevision))
        }
        stream.begin(
            at: after, beat: { [self] in watch?.requestProgress() },
            release: { [self] in
                watch?.stop()
                watch = nil
            })
        tell(place: after)
        watch = StoreWatch(
            target.request(after: after), on: stream.client, for: stream, as: stream.caller
        ) { [self] notice in
            switch notice {
            case .events(let events, _):
                told = events.last?.keyValue.modRevision.rawValue ?? told
                stream.write(ServerSentEvents.text(of: events, withValue: !target.keysOnly))
            case .progress(let revision): if revision.rawValue > told { tell(place: revision.rawValue) }
            case .compacted(let revision):
                stream.write(ServerSentEvents.compacted(revision))
                stream.finish()
            case .refused: stream.finish()
            }
        }
    }

    private func tell(place: Int64) {
        told = place
        stream.write(ServerSentEvents.place(place))
    }
}

extension ServerSentEvents {
    /// - Parameter events: complete revisions, in order.
    package static func text(of events: [WatchEvent], withValue: Bool) -> ByteBuffer {
        var text = JSONBuffer(capacity: 512)
        for (place, event) in events.enumerated() {
            let revision = event.keyValue.modRevision.rawValue
            text.raw(event.kind == .delete ? "event: delete\n" : "event: put\n")
            if place + 1 == events.count || events[place + 1].keyValue.modRevision.rawValue != revision {
                text.raw("id: \(revision)\n")
            }
            // The JSON has no line breaks, so one field is enough.
            text.raw("data: ")
            text.event(event, withValue: withValue)
            text.raw("\n\n")
        }
        return text.buffer
    }
}
