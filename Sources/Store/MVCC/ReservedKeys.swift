/// Keys in which the server keeps what etcd's keys have no room for. They lie behind all others, and are in no range
/// that does not begin among them. Their layout is described in `Documentation/http-api.md`, and why in decisions 0020
/// and 0029.
package enum ReservedKeys {
    package static let root = KeyRange.reserved
    /// Beside a key: its type, and the lease that it has for itself.
    package static let notes = KeyRange.notesPrefix
    /// The names of leases, with what is kept alive under them.
    package static let leaseNames = root + Array("lease/name/".utf8)
    /// Riot's: the buckets that there are, and the keys in them.
    package static let buckets = root + Array("riot/bucket/".utf8)
    package static let bucketKeys = root + Array("riot/key/".utf8)
    /// The instances of services that the cluster checks.
    package static let serviceChecks = root + Array("service/check/".utf8)
    /// Those that are well.
    package static let services = Array("services/".utf8)

    package static func holds(_ key: some Collection<UInt8>) -> Bool { key.starts(with: root) }
}

extension KeyRange {
    /// What the server keeps for a key, a name or a bucket goes with the right to the keys that begin with that. All
    /// else that is reserved stands for itself, and so is for those who may do everything.
    var judged: KeyRange {
        guard key.first == Self.reserved[0], ReservedKeys.holds(key) else { return self }
        if case .single = end, key.starts(with: ReservedKeys.buckets) {
            // Where the keys in it begin.
            return KeyRange(key: key.dropFirst(ReservedKeys.buckets.count) + [UInt8(ascii: "/")])
        }
        if key.starts(with: ReservedKeys.serviceChecks) {
            return moved(from: ReservedKeys.serviceChecks, to: ReservedKeys.services)
        }
        for place in [ReservedKeys.notes, ReservedKeys.leaseNames, ReservedKeys.bucketKeys]
        where key.starts(with: place) { return moved(from: place, to: []) }
        return self
    }

    /// The same range behind another prefix; of a range that goes on behind the prefix, it itself.
    private func moved(from place: [UInt8], to other: [UInt8]) -> KeyRange {
        let start = other + key.dropFirst(place.count)
        switch end {
        // A reserved key may have a note, too. Nothing nests deeper, and a client's key must not set the depth.
        case .single where place == ReservedKeys.notes && !start.starts(with: place): return KeyRange(key: start).judged
        case .single: return KeyRange(key: start)
        case .upTo(let end) where end.starts(with: place):
            return KeyRange(key: start, end: .upTo(other + end.dropFirst(place.count)))
        case .upTo(let end) where !other.isEmpty && end == Self.end(ofPrefix: place):
            return KeyRange(key: start, end: .upTo(Self.end(ofPrefix: other)))
        case .upTo, .fromKey: return self
        }
    }

    /// - Parameter prefix: ends with a slash.
    private static func end(ofPrefix prefix: [UInt8]) -> [UInt8] { prefix.dropLast() + [UInt8(ascii: "/") + 1] }
}
