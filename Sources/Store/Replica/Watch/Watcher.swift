package import MVCC

/// A client's request for a watcher.
package struct WatchRequest: Hashable, Sendable {
    package var range: KeyRange
    /// The first revision; zero for events from now on.
    package var start = Revision(0)
    /// The requested id; zero for any free one.
    package var id: Int64 = 0
    package var ignoresPuts = false
    package var ignoresDeletes = false
    package var wantsPrevious = false
    package var allowsFragments = false
    package var wantsProgress = false
    /// False for watchers in this process, which would only have to decode the events again. They get them in
    /// ``WatchEventBytes/unencoded``.
    package var wantsEncoded = true

    package init(_ range: KeyRange) { self.range = range }
}

/// One watcher of one stream.
final class Watcher {
    /// The current situation of a watcher.
    enum Place {
        /// It gets events after the cohort's position, or from its own `next` if that is later.
        case cohort(Cohort)
        /// It waits until a cohort can read history for it.
        case waiting
        /// Its client reads too slowly. It continues when the client has caught up.
        case parked
        case gone
    }

    let id: Int64
    let range: KeyRange
    /// The stream lives longer than its watchers: closing it ends them.
    unowned let stream: WatchStream
    let ignoresPuts: Bool
    let ignoresDeletes: Bool
    let wantsPrevious: Bool
    let allowsFragments: Bool
    let wantsProgress: Bool
    let wantsEncoded: Bool
    /// The revision that the client requested.
    let start: Int64
    /// The watcher has received everything before this revision, or does not want it.
    var next: Int64
    /// The watcher had received everything up to this revision when it joined its cohort, whose position may be
    /// earlier.
    var floor: Int64
    var place = Place.waiting
    /// Counts the watcher against its client's limits.
    var reservation: AnyObject?
    /// Whether it has received events since the last progress report.
    var hadEvents = false

    // The index and the cohort use these.
    var group: WatcherGroup?
    var groupPosition = -1
    var memberPosition = -1

    /// The first and the last element of its list in the current turn; -1 if there is none.
    var firstMatch: Int32 = -1
    var lastMatch: Int32 = -1

    init(_ request: WatchRequest, id: Int64, stream: WatchStream, next: Int64, floor: Int64) {
        self.id = id
        range = request.range
        self.stream = stream
        ignoresPuts = request.ignoresPuts
        ignoresDeletes = request.ignoresDeletes
        wantsPrevious = request.wantsPrevious
        allowsFragments = request.allowsFragments
        wantsProgress = request.wantsProgress
        wantsEncoded = request.wantsEncoded
        start = request.start.rawValue
        self.next = next
        self.floor = floor
    }

    func wants(_ kind: Change.Kind, at revision: Int64) -> Bool {
        guard revision >= next else { return false }
        switch kind {
        case .put: return !ignoresPuts
        case .delete: return !ignoresDeletes
        }
    }
}

/// All watchers of the same range.
final class WatcherGroup {
    let range: KeyRange
    private(set) var watchers: ContiguousArray<Watcher> = []

    init(_ range: KeyRange) { self.range = range }

    func append(_ watcher: Watcher) {
        watcher.group = self
        watcher.groupPosition = watchers.count
        watchers.append(watcher)
    }

    func remove(_ watcher: Watcher) {
        let last = watchers.removeLast()
        if last !== watcher {
            watchers[watcher.groupPosition] = last
            last.groupPosition = watcher.groupPosition
        }
        watcher.group = nil
        watcher.groupPosition = -1
    }
}

/// Watchers that have received the events up to the same position. They are either live, or catch up together.
final class Cohort {
    /// All members have received everything up to this revision.
    var position: Int64
    private(set) var index = WatchIndex()
    /// In an order that depends only on the events so far, unlike the order of the index.
    private(set) var members: ContiguousArray<Watcher> = []

    init(position: Int64) { self.position = position }

    func insert(_ watcher: Watcher) {
        watcher.place = .cohort(self)
        watcher.memberPosition = members.count
        members.append(watcher)
        index.insert(watcher)
    }

    /// Removes a watcher. The caller must set its new place.
    func remove(_ watcher: Watcher) {
        let last = members.removeLast()
        if last !== watcher {
            members[watcher.memberPosition] = last
            last.memberPosition = watcher.memberPosition
        }
        watcher.memberPosition = -1
        index.remove(watcher)
    }
}
