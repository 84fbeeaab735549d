internal import ByteCodec
internal import StorageEngine

/// Verifies all rows of a state that is in use, in small steps.
///
/// Each step may get a newer view, because an engine cannot reuse its space while a view is held. So this type cannot
/// compare sums of whole tables, as ``State/check()`` does. It looks up each row's counterpart instead.
package struct StateScrub: Sendable {
    private var tables = Table.allCases[...]
    /// The key at which the next step begins.
    private var place: [UInt8] = []

    /// Every row counts as this many bytes besides its own.
    private static let rowOverheadBytes = 1_024

    package init() {}

    /// Verifies the next rows.
    /// - Returns: false if all rows are verified.
    package mutating func step(in view: ReadView, bytes: Int = 1 << 20) throws(StateError) -> Bool {
        guard let table = tables.first else { return false }
        let rows = view.layers.makeCursor(table)
        var more = unsafe withBytes(place) { unsafe rows.seek($0) }
        var previous = ByteScratch()
        let counterparts = view.layers.makeCursor(table == .versions ? .revisions : .versions)
        var budget = bytes
        while more {
            let (key, value) = unsafe (rows.key, rows.value)
            guard unsafe compareBytes(previous.bytes, key) < 0 else {
                throw .corrupt(unsafe "\(table): row \(hex(key)) is out of order")
            }
            if budget <= 0 {
                place = unsafe Array(key)
                return true
            }
            switch table {
            case .versions, .revisions:
                guard unsafe counterparts.find(key) else {
                    throw .corrupt(unsafe "\(table): the other table has no row \(hex(key))")
                }
                if table == .versions { try unsafe RevisionRow(key, counterparts.value).verify(version: key, value) }
            case .leases: _ = try unsafe LeaseRow.content(key, value)
            case .meta: try unsafe Self.verify(meta: key, value)
            case .auth: break
            }
            budget -= key.count + value.count + Self.rowOverheadBytes
            unsafe previous.assign(key)
            more = rows.next()
        }
        if table == .auth { _ = try Authorization(view.layers) }
        tables.removeFirst()
        place = []
        return !tables.isEmpty
    }

    static func verify(meta key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws(StateError) {
        if unsafe key.elementsEqual(StateRow.rowKey) {
            _ = try unsafe StateRow(decoding: Array(value))
        } else if unsafe !SealedRow.isIntact(key, value) {
            throw .corrupt(unsafe "meta: the checksum of row \(hex(key)) is wrong")
        }
    }
}
