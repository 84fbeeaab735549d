import Testing

@testable import MVCC

@Suite struct KeyHistoryTests {
    private var member: Member

    /// Revisions 2 to 8.
    init() throws {
        member = try Member()
        for (command, user) in [
            (put("a"), ""), (put("a"), "ada"), (put("a\0"), "eve"), (delete("a"), "bob"), (put("b"), "eve"),
            (put("a"), "ada"), (put("a"), ""),
        ] {
            Array(user.utf8).withUnsafeBytes { member.state.attributeChanges(to: $0) }
            _ = try member.apply(command)
        }
    }

    private func history(upTo last: Int64 = 0) throws -> [String] {
        var lines: [String] = []
        try member.state.view.forEachVersion(of: Array("a".utf8), upTo: Revision(last)) {
            let author = String(decoding: $0.author.name, as: UTF8.self)
            lines.append("\($0.revision.rawValue)\($0.pair == nil ? "-" : "+")\(author)")
            return true
        }
        return lines
    }

    @Test mutating func `each change has its author, also after a restart`() throws {
        try member.flushAll()
        member = try member.reopened()
        try member.state.check()
        #expect(try history() == ["8+", "7+ada", "5-bob", "3+ada", "2+"])
        #expect(try history(upTo: 4) == ["3+ada", "2+"])
    }

    @Test(arguments: [(3, 4), (4, 4), (5, 3), (6, 2), (8, 1)])
    mutating func `a compaction cuts the history alike before and after its rows are removed`(
        revision: Int64, left: Int
    ) throws {
        let expected = Array(try history().prefix(left))
        _ = try member.apply(.compact(Compaction(revision: Revision(revision))))
        #expect(try history() == expected)
        #expect(try history(upTo: 2) == [])
        try member.compactAll()
        #expect(try history() == expected)
    }
}
