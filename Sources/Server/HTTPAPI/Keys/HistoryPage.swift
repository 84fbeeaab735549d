import APISupport
import MVCC
import StoreAccess

/// `?history`: the changes of one key with their authors, the newest first.
struct HistoryPage {
    private let key: [UInt8]
    private let last: Revision
    private let countMax: Int
    private let bytesMax: Int

    init(key: [UInt8], items: QueryItems, limits: HTTPAPILimits) throws(APIError) {
        for name in ["prefix", "keys", "continue", "wait", "index", "timeout"] where items.has(name) {
            throw .badRequest("\(name) is not for ?history, which takes rev and limit")
        }
        self.key = key
        last = Revision(try items.number("rev", from: 0, to: .max) ?? 0)
        let limit = try items.number("limit", from: 1, to: Int64(limits.keysPerPageMax))
        countMax = limit.map { Int($0) } ?? limits.keysPerPageDefault
        bytesMax = limits.pageBytesMax
    }

    func read(in view: StoreView) throws(StoreError) -> JSONBuffer {
        var json = JSONBuffer()
        json.raw("{\"revision\":\(view.revision.rawValue),")
        json.raw("\"compact_revision\":\(max(0, view.compactRevision.rawValue)),\"changes\":[")
        var count = 0
        var previous: Revision?
        var next: Revision?
        try view.forEachVersion(of: key, upTo: last) { version in
            // A transaction can put a key and delete it. The next page could not start between the two.
            if count >= countMax || json.count >= bytesMax, version.revision != previous {
                next = version.revision
                return false
            }
            if count > 0 { json.raw(",") }
            json.version(version)
            count += 1
            previous = version.revision
            return true
        }
        json.raw(next.map { "],\"next\":\($0.rawValue)}\n" } ?? "]}\n")
        return json
    }
}

extension JSONBuffer {
    fileprivate mutating func version(_ version: KeyVersion) {
        raw("{\"revision\":\(version.revision.rawValue),\"type\":\"\(version.pair == nil ? "delete" : "put")\"")
        if version.author != .nobody {
            raw(",\"user\":")
            string(String(decoding: version.author.name, as: UTF8.self))
        }
        if let pair = version.pair {
            raw(",")
            bytes("value", pair.value)
        }
        raw("}")
    }
}
