package import RaftCore

/// Writes values that only the leader knows into some commands.
///
/// The leader does this when it appends the command to its log, for its own commands and for forwarded ones. It
/// overwrites any earlier value. Other members do not fill in the value when they forward the command.
package protocol LeaderStamp: AnyObject, Sendable {
    /// The first byte of the commands that are stamped, without its highest bit.
    var commandByte: UInt8 { get }

    /// Stamps a command. Called on the consensus stage, in the batch in which the command is appended, while the node
    /// is the leader in `term`.
    func stamp(_ command: UnsafeMutableRawBufferPointer, leading term: Term)
}

extension LeaderStamp {
    /// Whether the payload of a proposal contains a command that must be stamped.
    func isMeant(for payload: [UInt8]) -> Bool {
        payload.count > ProposalID.encodedBytes && payload[ProposalID.encodedBytes] & 0x7f == commandByte
    }

    func stamp(payload: inout [UInt8], leading term: Term) {
        payload.withUnsafeMutableBytes { bytes in
            stamp(UnsafeMutableRawBufferPointer(rebasing: bytes[ProposalID.encodedBytes...]), leading: term)
        }
    }
}
