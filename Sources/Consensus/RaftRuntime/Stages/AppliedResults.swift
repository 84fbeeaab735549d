/// The results of this node's proposals, from when they are applied until the view is published.
///
/// The stages are not specialized, so each function that handles a `Reply` first looks up its type. Here results lie in
/// plain memory, and one loop makes replies of many.
final class AppliedResults<Answer: Sendable> {
    /// Fewer replies than this are not worth an array of their own.
    private static var runMin: Int { 8 }

    private let answers: UnsafeMutablePointer<Answer>
    private let capacity: Int
    private var proposals: [PendingProposal] = []

    init(capacity: Int) { (answers, self.capacity) = (.allocate(capacity: capacity), capacity) }

    deinit { answers.deinitialize(count: proposals.count).deallocate() }

    var count: Int { proposals.count }

    func add(_ answer: consuming Answer, for proposal: consuming PendingProposal) {
        precondition(proposals.count < capacity, "more results than entries between two publications")
        (answers + proposals.count).initialize(to: answer)
        proposals.append(proposal)
    }

    func move(to batch: inout ReplyBatch<Answer>) {
        var start = 0
        while start < proposals.count {
            var end = start + 1
            while end < proposals.count, proposals[end].sink === proposals[start].sink { end += 1 }
            if end - start < Self.runMin {
                for place in start..<end { batch.add(proposals[place], .success((answers + place).move())) }
            } else {
                batch.add(takeReplies(start..<end), like: proposals[start])
            }
            start = end
        }
        proposals.removeAll(keepingCapacity: true)
    }

    private func takeReplies(_ places: Range<Int>) -> [Reply<Answer>] {
        Array(unsafeUninitializedCapacity: places.count) { memory, count in
            let replies = memory.baseAddress!
            for place in places {
                (replies + count).initialize(
                    to: Reply(token: proposals[place].token, answer: .success((answers + place).move())))
                count += 1
            }
        }
    }
}
