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

    /// Whether a row of the table `versions` matches its checksum.
    package static func isVersionIntact(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
        unsafe VersionRecord.isIntact(row: key, value)
    }

    /// Verifies the next rows.
    /// - Returns: false if all rows are verified.
    package mutating func step(in view: ReadView, bytes: Int = 1 << 20) throws(StateError) -> Bool {
        guard let table = tables.first else { return false }
        let rows = view.layers.makeCursor(table)
        var more = unsafe withBytes(place) { unsafe rows.seek($0) }
        var previous = ByteScratch()
        var scratch = ByteScratch()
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
            case .versions: try unsafe Self.verify(version: key, value, view.layers, &scratch)
            case .revisions: try unsafe Self.verify(change: key, value, view.layers)
            case .leases: _ = try unsafe LeaseRow.content(key, value)
            case .meta where unsafe key.elementsEqual(StateRow.rowKey): _ = try unsafe StateRow(decoding: Array(value))
            case .meta: _ = try unsafe MetaName(bytes: Array(key.dropFirst())).value(ofRow: Array(value))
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

    private static func verify(
        version row: UnsafeRawBufferPointer, _ record: UnsafeRawBufferPointer, _ layers: LayeredView,
        _ scratch: inout ByteScratch
    ) throws(StateError) {
        try unsafe VersionRecord.verify(row: row, record)
        let prefixCount = try unsafe VersionKey.checkedPrefixCount(row)
        let key = try unsafe VersionKey.userKey(row, prefixCount, scratch: &scratch)
        let kind: Change.Kind = try unsafe VersionRecord.isDeletion(row: row, record) ? .delete : .put
        let change = unsafe ChangeID(
            revision: Revision(VersionKey.revision(row, prefixCount)), number: VersionKey.number(row, prefixCount))
        let isListed: Result<Bool, StateError> = unsafe RevisionRow.withKey(change) { changeKey in
            unsafe layers.withValue(.revisions, changeKey) { value in
                Result { () throws(StateError) in
                    guard let value = unsafe value else { return false }
                    let listed = try unsafe RevisionRow.content(value)
                    return unsafe listed.kind == kind && haveEqualBytes(listed.key, key)
                }
            }
        }
        guard try isListed.get() else { throw .corrupt(unsafe "revisions: no change for version \(hex(row))") }
    }

    private static func verify(
        change row: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, _ layers: LayeredView
    ) throws(StateError) {
        let change = try unsafe RevisionRow.change(row)
        _ = try unsafe RevisionRow.author(value)
        let hasVersion = try unsafe VersionKey.withPrefix(RevisionRow.content(value).key) { key, prefixCount in
            unsafe VersionKey.storeChange(change.revision.rawValue, change.number, at: key.baseAddress! + prefixCount)
            return unsafe layers.withValue(.versions, UnsafeRawBufferPointer(key)) { unsafe $0 != nil }
        }
        guard hasVersion else {
            throw .corrupt("versions: no row for change \(change.revision.rawValue).\(change.number)")
        }
    }
}
