/// Names some pairs: all that exist between two keys at some revision. Runs that are equal have the same pairs, at
/// whichever revisions they were read. So what was made of a run never needs to be invalidated.
///
/// The ids of the first and the last change determine the two keys. No pair of the later run was written after
/// `newest`, so the earlier run has each of them too. And both have the same number of pairs.
package struct PairRun: Hashable, Sendable {
    private let first: IndexedChange
    private var last: IndexedChange
    private var newest: Int64
    package private(set) var count = 1

    private init(_ change: IndexedChange) { (first, last, newest) = (change, change, change.revision) }

    /// The pairs that a page has at a complete revision; nil if it has none.
    static func of(_ page: IndexPage, at revision: Int64) -> PairRun? {
        var run: PairRun?
        for place in 0..<page.count {
            guard let change = page.visibleChange(place, at: revision) else { continue }
            if run == nil { run = PairRun(change) } else { run?.append(change) }
        }
        return run
    }

    private mutating func append(_ change: IndexedChange) {
        (last, newest, count) = (change, max(newest, change.revision), count + 1)
    }
}
