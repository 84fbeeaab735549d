/// This node's proposals that wait for their answers, by their numbers.
///
/// They are nearly always answered in the order in which they came. So this is a sorted array, and a search tries the
/// successor of the last one first.
struct PendingProposals {
    /// A removed proposal leaves its number behind, until more than half are gone.
    private var slots: [(sequence: UInt64, proposal: PendingProposal?)] = []
    private var count = 0
    private var next = 0

    /// The numbers must be greater than all earlier ones.
    mutating func append(_ proposals: [PendingProposal]) {
        if slots.count > 2 * count {
            slots.removeAll { $0.proposal == nil }
            next = 0
        }
        for proposal in proposals { slots.append((proposal.sequence, proposal)) }
        count += proposals.count
    }

    func contains(anyOf sequences: ClosedRange<UInt64>) -> Bool {
        var place = firstPlace(from: sequences.lowerBound)
        while place < slots.count, slots[place].sequence <= sequences.upperBound {
            if slots[place].proposal != nil { return true }
            place += 1
        }
        return false
    }

    mutating func remove(_ sequence: UInt64) -> PendingProposal? {
        let place = firstPlace(from: sequence)
        guard place < slots.count, slots[place].sequence == sequence, let proposal = slots[place].proposal.take() else {
            return nil
        }
        (count, next) = (count - 1, place + 1)
        return proposal
    }

    mutating func removeAll() -> [PendingProposal] {
        defer { self = PendingProposals() }
        return slots.compactMap(\.proposal)
    }

    private func firstPlace(from sequence: UInt64) -> Int {
        if next < slots.count, slots[next].sequence == sequence { return next }
        var (low, high) = (0, slots.count)
        while low < high {
            let middle = (low + high) / 2
            if slots[middle].sequence < sequence { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
