import MVCC
import NIOCore
import Replica
import StoreAccess

/// Tells that something in a range of keys has changed, and not what: whoever is told looks at the state. On its event
/// loop.
final class ChangeSignal {
    private let client: StoreClient
    private let range: KeyRange
    private var watch: StoreWatch?
    private var handler: ((Revision) -> Void)?
    /// Up to where there was something that is about to be told.
    private var changed: Revision?

    /// - Parameter handler: called on the event loop, once for all that happened meanwhile, never from within another
    ///   call of this object, with a revision: all that happened up to there is behind it. Called as well where it
    ///   cannot be known what happened: that has been compacted.
    init(
        _ range: KeyRange, after revision: Revision, _ client: StoreClient, _ handler: @escaping (Revision) -> Void
    ) {
        self.range = range
        self.client = client
        self.handler = handler
        listen(after: revision)
    }

    private func listen(after revision: Revision) {
        var request = WatchRequest(range)
        request.start = Revision(revision.rawValue + 1)
        watch = StoreWatch(request, on: client, as: .member) { [self] notice in
            switch notice {
            case .events(_, let revision): tell(revision)
            case .progress: break
            case .refused: tell(newest)
            case .compacted:
                // What comes after the newest is the next that counts.
                let newest = newest
                watch?.stop()
                listen(after: newest)
                tell(newest)
            }
        }
    }

    /// Nothing is heard after this. To be called once the signal is not needed any more: it keeps itself alive.
    func stop() {
        handler = nil
        watch?.stop()
        watch = nil
    }

    private func tell(_ revision: Revision) {
        let isAlone = changed == nil
        changed = max(changed ?? revision, revision)
        guard isAlone else { return }
        client.eventLoop.assumeIsolated().execute { [self] in
            guard let changed else { return }
            self.changed = nil
            handler?(changed)
        }
    }

    private var newest: Revision { client.view(as: .member).revision }
}
