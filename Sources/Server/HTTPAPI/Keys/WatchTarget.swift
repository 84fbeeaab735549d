import APISupport
import MVCC
import Replica
import StoreAccess

/// What a client waits for: changes of a key, or of all keys with a prefix, after a revision.
struct WatchTarget: Sendable {
    var key: [UInt8]
    var isPrefix: Bool
    var keysOnly = false
    /// Only events of later revisions count; nil for events from now on.
    var after: Int64?

    var range: KeyRange { isPrefix ? KeyRange(prefix: key) : KeyRange(key: key) }

    func request(after revision: Int64) -> WatchRequest {
        var request = WatchRequest(range)
        request.start = Revision(revision + 1)
        return request
    }

    static func compacted(_ revision: Revision) -> APIError {
        APIError(
            410, "compacted",
            "what happened before revision \(revision.rawValue) has been compacted: read the keys again, and go on "
                + "from the revision of that answer",
            fields: [("x-martlet-compact-revision", "\(revision.rawValue)")])
    }
}
