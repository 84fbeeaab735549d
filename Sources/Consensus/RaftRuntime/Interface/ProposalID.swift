package import RaftCore

/// Identifies a proposal in the whole cluster: the proposer, and the proposer's own number for it.
///
/// Each command in the log begins with this id. When the entry is applied, the proposer uses the id to find the waiting
/// client. A command that is proposed again gets a new id.
package struct ProposalID: Hashable, Sendable {
    package static let encodedBytes = 16

    package var origin: NodeID
    package var sequence: UInt64

    package init(origin: NodeID, sequence: UInt64) {
        self.origin = origin
        self.sequence = sequence
    }

    /// Writes the id into the first ``encodedBytes`` bytes of the payload, which the command's encoder has left free.
    package func write(into payload: inout [UInt8]) {
        precondition(payload.count >= Self.encodedBytes, "a command without room for its proposal's id")
        payload.withUnsafeMutableBytes { bytes in
            bytes.storeBytes(of: origin.rawValue.littleEndian, toByteOffset: 0, as: UInt64.self)
            bytes.storeBytes(of: sequence.littleEndian, toByteOffset: 8, as: UInt64.self)
        }
    }

    /// The state machine's command, which follows the id in `payload`; nil if there is none.
    package static func command(of payload: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
        guard payload.count > encodedBytes else { return nil }
        return UnsafeRawBufferPointer(rebasing: payload[encodedBytes...])
    }

    /// Reads an id; nil if there are too few bytes.
    package init?(reading payload: UnsafeRawBufferPointer) {
        guard payload.count >= Self.encodedBytes else { return nil }
        origin = NodeID(UInt64(littleEndian: payload.loadUnaligned(fromByteOffset: 0, as: UInt64.self)))
        sequence = UInt64(littleEndian: payload.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
    }
}
