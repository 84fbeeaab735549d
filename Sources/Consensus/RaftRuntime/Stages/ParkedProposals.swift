/// Commands of this node that arrived together, and that no leader has accepted or will accept.
package struct UnsentProposals<Machine: NodeMachine>: Sendable {
    var commands: [CommandProposal<Machine>]
    var deadline: UInt64
}

/// The commands that wait for a leader, the oldest first. Proposing them cannot apply them twice.
struct ParkedProposals<Machine: NodeMachine> {
    private var groups: [UnsentProposals<Machine>] = []
    /// The number of commands.
    private(set) var count = 0

    mutating func add(_ group: UnsentProposals<Machine>) {
        let older = groups.lastIndex { $0.deadline <= group.deadline }
        groups.insert(group, at: older.map { $0 + 1 } ?? 0)
        count += group.commands.count
    }

    /// Adds groups that were sent before. They are older than parked groups with the same deadline.
    mutating func putBack(_ returned: [UnsentProposals<Machine>]) {
        for group in returned.reversed() {
            groups.insert(group, at: groups.firstIndex { $0.deadline >= group.deadline } ?? groups.count)
            count += group.commands.count
        }
    }

    /// Removes and returns the groups with this deadline or an earlier one.
    mutating func take(upTo deadline: UInt64 = .max) -> [UnsentProposals<Machine>] {
        let taken = Array(groups.prefix { $0.deadline <= deadline })
        groups.removeFirst(taken.count)
        for group in taken { count -= group.commands.count }
        return taken
    }
}
