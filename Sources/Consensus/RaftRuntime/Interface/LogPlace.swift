package import RaftCore

/// A position in the log with the term of its entry. It tells up to where a state is applied, or where a log begins.
package struct LogPlace: Hashable, Sendable {
    package var index: LogIndex
    package var term: Term

    package init(index: LogIndex, term: Term) {
        self.index = index
        self.term = term
    }
}
