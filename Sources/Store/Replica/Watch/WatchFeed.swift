package import MVCC
internal import Synchronization

/// The changes between two published views. If they were not recorded, it is a gap, which has only the revisions.
package struct ChangeBatch: Sendable {
    /// The first revision of the batch; the last one follows.
    package var from: Revision
    package var to: Revision
    /// All changes of these revisions, in order; nil for a gap, which must be read from history.
    package var changes: RecordedChanges?
    /// The state after the batch, for data that the changes do not include. A gap has none, so that it does not keep a
    /// view alive.
    package var view: ReadView?
    /// The size of the keys and values that the batch keeps in memory.
    package var byteCount: Int

    package init(from: Revision, to: Revision, changes: RecordedChanges, view: ReadView) {
        self.from = from
        self.to = to
        self.changes = changes
        self.view = view
        byteCount = changes.byteCount
    }

    /// Creates a gap.
    package init(from: Revision, to: Revision) {
        self.from = from
        self.to = to
        byteCount = 0
    }

    var isGap: Bool { changes == nil }
}

/// Passes changes from the thread that applies entries to the watchers: once for each batch and each subscriber (an
/// event loop), however many watchers that has.
///
/// Changes are recorded only while there are subscribers. The thread that applies entries turns the recording on and
/// off, always between two batches. A batch that was not completely recorded becomes a gap.
package final class WatchFeed: Sendable {
    private let inboxes = Mutex<[WatchInbox]>([])
    /// Whether `inboxes` has any elements. The thread that applies entries can read this without the lock.
    private let hasSubscribers = Atomic<Bool>(false)
    /// The watchers of all subscribers.
    let watcherCount = Atomic(0)

    package init() {}

    /// Adds an inbox, which gets every batch from now on.
    ///
    /// The first batch may have begun earlier. So read the published state after subscribing, and treat everything in
    /// it as already reported.
    func subscribe(_ inbox: WatchInbox) {
        inboxes.withLock { inboxes in
            inboxes.append(inbox)
            hasSubscribers.store(true, ordering: .sequentiallyConsistent)
        }
    }

    func unsubscribe(_ inbox: WatchInbox) {
        inboxes.withLock { inboxes in
            inboxes.removeAll { $0 === inbox }
            hasSubscribers.store(!inboxes.isEmpty, ordering: .sequentiallyConsistent)
        }
    }

    /// Sends a batch. The thread that applies entries calls this after it has published a view.
    /// - Parameter published: the revision up to which batches were sent. It is set to the view's revision.
    package func publish(_ state: inout State, _ view: ReadView, after published: inout Revision) {
        defer { published = view.revision }
        let isWanted = hasSubscribers.load(ordering: .sequentiallyConsistent)
        guard isWanted || state.recordsChanges else { return }
        let wasRecorded = state.recordsChanges
        let changes = wasRecorded ? state.takeChanges() : RecordedChanges()
        state.recordsChanges = isWanted
        guard isWanted, view.revision > published else { return }
        let from = Revision(published.rawValue + 1)
        let batch =
            wasRecorded
            ? ChangeBatch(from: from, to: view.revision, changes: changes, view: view)
            : ChangeBatch(from: from, to: view.revision)
        inboxes.withLock { inboxes in
            for inbox in inboxes { inbox.post(batch) }
        }
    }
}
