internal import ByteCodec

/// A key with its value at some revision.
package struct KeyValue: Hashable, Sendable {
    package var key: [UInt8]
    package var createRevision: Revision
    package var modRevision: Revision
    /// How many times the key was put since it was created. A new key has 1.
    package var version: Int64
    package var value: [UInt8]
    package var lease: LeaseID

    package init(
        key: [UInt8], createRevision: Revision, modRevision: Revision, version: Int64, value: [UInt8], lease: LeaseID
    ) {
        self.key = key
        self.createRevision = createRevision
        self.modRevision = modRevision
        self.version = version
        self.value = value
        self.lease = lease
    }

    package init(_ borrowed: BorrowedKeyValue) {
        key = unsafe Array(borrowed.key)
        createRevision = borrowed.createRevision
        modRevision = borrowed.modRevision
        version = borrowed.version
        value = unsafe Array(borrowed.value)
        lease = borrowed.lease
    }
}

/// A pair whose key and value are still in the store's memory. It is valid only during the call that receives it.
@safe package struct BorrowedKeyValue {
    package var key: UnsafeRawBufferPointer
    package var value: UnsafeRawBufferPointer
    package var createRevision: Revision
    package var modRevision: Revision
    package var version: Int64
    package var lease: LeaseID

    package init(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, createRevision: Revision, modRevision: Revision,
        version: Int64, lease: LeaseID
    ) {
        unsafe self.key = unsafe key
        unsafe self.value = unsafe value
        self.createRevision = createRevision
        self.modRevision = modRevision
        self.version = version
        self.lease = lease
    }
}

/// The end of a range of keys.
package enum RangeEnd: Hashable, Sendable {
    /// The range has only its first key.
    case single
    /// The range has all keys from the first that are less than this one.
    case upTo([UInt8])
    /// The range has all keys from the first.
    case fromKey
}

/// The keys that a request concerns.
package struct KeyRange: Hashable, Sendable {
    package var key: [UInt8]
    package var end: RangeEnd

    package init(key: [UInt8], end: RangeEnd = .single) {
        self.key = key
        self.end = end
    }

    /// Converts etcd's form of a range: no end means only the key, the single byte 0 means all keys from it on, and
    /// anything else is an exclusive end.
    package init(key: [UInt8], rangeEnd: [UInt8]) {
        self.key = key
        if rangeEnd.isEmpty {
            end = .single
        } else if rangeEnd.count == 1, rangeEnd[0] == 0 {
            end = .fromKey
        } else {
            end = .upTo(rangeEnd)
        }
    }

    /// The beginning of the keys that are reserved for the server. It is after all keys that people and programs use,
    /// so ranges can exclude the reserved keys by ending earlier (decision 0029).
    package static let reserved: [UInt8] = Array(repeating: 0xff, count: 16) + Array("martlet/".utf8)
    /// The prefix of notes. A note belongs to the key that follows the prefix, and is deleted with it.
    package static let notesPrefix = reserved + Array("http/note/".utf8)

    /// Converts a range from a client of etcd's API. It includes reserved keys only if it begins among them.
    package init(ofClient key: [UInt8], rangeEnd: [UInt8]) {
        self.init(key: key, rangeEnd: rangeEnd)
        switch end {
        case .single: return
        case .upTo(let end) where !precedes(Self.reserved, end): return
        case .upTo, .fromKey: if precedes(key, Self.reserved) { end = .upTo(Self.reserved) }
        }
    }

    /// The end of the range in etcd's form.
    package var rangeEnd: [UInt8] {
        switch end {
        case .single: []
        case .upTo(let end): end
        case .fromKey: [0]
        }
    }

    package func contains(_ other: [UInt8]) -> Bool {
        switch end {
        case .single: other == key
        case .upTo(let end): !precedes(other, key) && precedes(other, end)
        case .fromKey: !precedes(other, key)
        }
    }
}

/// Compares bytes in lexicographic order, as unsigned numbers. This is the order of keys.
package func compareArrays(_ a: [UInt8], _ b: [UInt8]) -> Int {
    unsafe a.withUnsafeBytes { a in unsafe b.withUnsafeBytes { b in unsafe compareBytes(a, b) } }
}

package func precedes(_ a: [UInt8], _ b: [UInt8]) -> Bool { compareArrays(a, b) < 0 }
