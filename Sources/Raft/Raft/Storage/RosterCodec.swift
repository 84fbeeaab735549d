import ByteCodec
import RaftCore

/// Encodes the members' addresses for configuration changes and snapshots:
///
///     count varint, then for each: id u64 · role u8 (0 voter, 1 learner) · address, length-prefixed
package enum RosterCodec {
    static let peersMax = 4_096
    static let addressBytesMax = 1_024

    package static func encode(_ peers: [RaftPeer]) -> [UInt8] {
        var writer = ByteWriter(reservingCapacity: 32 * peers.count)
        writer.writeVarint(UInt64(peers.count))
        for peer in peers {
            writer.write(peer.id.rawValue)
            writer.write(peer.role.rawValue)
            writer.writeLengthPrefixed(Array(peer.address.utf8))
        }
        return writer.finish()
    }

    static func decode(_ bytes: [UInt8]) throws -> [RaftPeer] {
        try bytes.withUnsafeBytes { raw in
            var reader = ByteReader(raw)
            let count = try reader.readVarint()
            guard count <= UInt64(peersMax) else { throw ByteCodec.DecodingError.invalid("\(count) members") }
            var peers: [RaftPeer] = []
            for _ in 0..<count {
                let id = NodeID(try reader.readUInt64())
                let role = try reader.readByte()
                guard let role = RaftPeer.Role(rawValue: role) else {
                    throw ByteCodec.DecodingError.invalid("a member of role \(role)")
                }
                let address = String(decoding: try reader.readLengthPrefixed(), as: UTF8.self)
                peers.append(RaftPeer(id: id, address: address, role: role))
            }
            try reader.expectEnd()
            return peers
        }
    }
}
