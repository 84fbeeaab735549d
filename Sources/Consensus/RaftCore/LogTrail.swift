/// What the core knows about the log: the term and payload size of each entry, and whether it changes the
/// configuration. The payloads themselves are only in the log.
///
/// Terms never decrease along the log, so they are stored as runs. Each entry takes eight bytes.
///
/// Invariants:
/// 1. The entries are `firstIndex ... lastIndex` without a gap; ``snapshotIndex`` is the place before them.
/// 2. `runs` ascend strictly in both index and term; the first run starts at ``snapshotIndex`` and so always exists.
/// 3. `configurationIndexes` ascend strictly and lie within the entries.
struct LogTrail: Sendable {
    private struct Run: Sendable {
        var first: LogIndex
        var term: Term
    }

    /// The last position that the log no longer contains. Its term is still known.
    private(set) var snapshotIndex: LogIndex
    private(set) var lastIndex: LogIndex
    private var runs: [Run]
    /// The running sum of the payload sizes, up to ``snapshotIndex`` (at `head`) and up to each entry after it.
    private var sums = [0]
    private var head = 0
    private var configurationIndexes: [LogIndex] = []

    /// With fewer unused sums than this, it is not worth moving the others.
    private static let deadSumsMin = 4096

    init(snapshotIndex: LogIndex, snapshotTerm: Term) {
        self.snapshotIndex = snapshotIndex
        lastIndex = snapshotIndex
        runs = [Run(first: snapshotIndex, term: snapshotTerm)]
    }

    var firstIndex: LogIndex { snapshotIndex.next }
    var snapshotTerm: Term { runs[0].term }
    var lastTerm: Term { runs[runs.count - 1].term }

    /// The term of the entry at `index`, or at ``snapshotIndex``; nil outside the log.
    func term(at index: LogIndex) -> Term? {
        guard index >= snapshotIndex, index <= lastIndex else { return nil }
        let last = runs[runs.count - 1]
        if index >= last.first { return last.term }
        return runs[run(holding: index)].term
    }

    /// The position in `runs` of the last run that starts at or before `index`.
    private func run(holding index: LogIndex) -> Int {
        var low = 0
        var high = runs.count
        while high - low > 1 {
            let middle = (low + high) / 2
            if runs[middle].first <= index { low = middle } else { high = middle }
        }
        return low
    }

    func matches(_ index: LogIndex, _ term: Term) -> Bool { self.term(at: index) == term }

    /// Whether a log that ends with this index and term is at least as up-to-date as this one (§5.4.1).
    func isUpToDate(index: LogIndex, term: Term) -> Bool {
        term > lastTerm || term == lastTerm && index >= lastIndex
    }

    /// Finds the last position at or before `index` whose term is at most `term`. If another log has `term` at `index`,
    /// the two logs can agree at most up to this position. Outside the log nothing is known, so the result is `index`
    /// itself with term zero.
    func lastPlace(from index: LogIndex, termAtMost term: Term) -> (index: LogIndex, term: Term) {
        guard index >= snapshotIndex, index <= lastIndex, index > .zero else { return (index, .zero) }
        var at = run(holding: index)
        if runs[at].term <= term { return (index, runs[at].term) }
        while at > 0 {
            let end = runs[at].first.previous
            at -= 1
            if runs[at].term <= term { return end > .zero ? (end, runs[at].term) : (.zero, .zero) }
        }
        return (snapshotIndex.previous, .zero)
    }

    mutating func append(term: Term, payloadBytes: Int, isConfiguration: Bool) {
        precondition(term >= lastTerm, "term \(term.rawValue) after term \(lastTerm.rawValue) at \(lastIndex.rawValue)")
        lastIndex = lastIndex.next
        if term > lastTerm { runs.append(Run(first: lastIndex, term: term)) }
        sums.append(sums[sums.count - 1] + payloadBytes)
        if isConfiguration { configurationIndexes.append(lastIndex) }
    }

    /// Removes the entries from `first` on.
    mutating func truncate(from first: LogIndex) {
        guard first <= lastIndex else { return }
        precondition(first > snapshotIndex, "truncation at \(first.rawValue), snapshot at \(snapshotIndex.rawValue)")
        sums.removeLast(Int(lastIndex.rawValue - first.rawValue) + 1)
        lastIndex = first.previous
        while runs.count > 1, runs[runs.count - 1].first > lastIndex { runs.removeLast() }
        while let last = configurationIndexes.last, last > lastIndex { configurationIndexes.removeLast() }
    }

    /// Removes the entries up to `index`, but keeps the term of the last one.
    mutating func compact(to index: LogIndex) {
        guard index > snapshotIndex else { return }
        precondition(index <= lastIndex, "compaction to \(index.rawValue), log ends at \(lastIndex.rawValue)")
        let keep = run(holding: index)
        runs.removeFirst(keep)
        runs[0].first = index
        head += Int(index.rawValue - snapshotIndex.rawValue)
        snapshotIndex = index
        if head >= Self.deadSumsMin, head > sums.count / 2 {
            sums.removeFirst(head)
            head = 0
        }
        let live = configurationIndexes.firstIndex { $0 > index } ?? configurationIndexes.count
        configurationIndexes.removeFirst(live)
    }

    /// Restarts the log after a snapshot.
    mutating func reset(to index: LogIndex, term: Term) {
        snapshotIndex = index
        lastIndex = index
        runs.removeAll(keepingCapacity: true)
        runs.append(Run(first: index, term: term))
        sums = [0]
        head = 0
        configurationIndexes.removeAll(keepingCapacity: true)
    }

    /// The payload bytes of the entries `first ..< end`, which must be in the log.
    func bytes(from first: LogIndex, to end: LogIndex) -> Int {
        first < end ? sums[place(of: end)] - sums[place(of: first)] : 0
    }

    /// Finds the longest batch of entries from `first` on whose payloads fit into `bytesMax`. It has at least one entry
    /// if there is one.
    func batch(from first: LogIndex, bytesMax: Int) -> (end: LogIndex, bytes: Int) {
        guard first <= lastIndex else { return (first, 0) }
        let start = place(of: first)
        var end = start + 1
        while end + 1 < sums.count, sums[end + 1] - sums[start] <= bytesMax { end += 1 }
        return (first.advanced(by: end - start), sums[end] - sums[start])
    }

    /// The last position after which the entries up to `last` have so many payload bytes; ``snapshotIndex`` if all of
    /// them have fewer.
    func lastIndex(followedBy bytes: Int, upTo last: LogIndex) -> LogIndex {
        guard last > snapshotIndex else { return snapshotIndex }
        let end = place(of: min(last, lastIndex).next)
        var (low, high) = (head, end + 1)
        while high - low > 1 {
            let middle = (low + high) / 2
            if sums[end] - sums[middle] >= bytes { low = middle } else { high = middle }
        }
        return snapshotIndex.advanced(by: low - head)
    }

    func hasConfiguration(after low: LogIndex, through high: LogIndex) -> Bool {
        configurationIndexes.contains { $0 > low && $0 <= high }
    }

    /// The index of the second to last configuration change.
    ///
    /// This change is committed, whatever the known commit index is, because a leader accepts a change only when it has
    /// applied the one before.
    var lastSupersededConfiguration: LogIndex? { configurationIndexes.dropLast().last }

    /// Where `sums` has the sum of the entries before this one.
    private func place(of index: LogIndex) -> Int {
        precondition(
            index > snapshotIndex && index <= lastIndex.next,
            "place \(index.rawValue) is off the log \(firstIndex.rawValue) ... \(lastIndex.rawValue)")
        return head + Int(index.rawValue - snapshotIndex.rawValue) - 1
    }
}
