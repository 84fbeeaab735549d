import Platform

/// The place for a member's log and snapshots.
public struct RaftLog: Sendable {
    enum Place: Sendable {
        case directory(String)
        case memory(any FileSystem)
    }
    let place: Place

    /// In a directory that belongs only to this member. It is created if it does not exist. Everything that was
    /// acknowledged is on disk.
    public static func directory(_ path: String) -> RaftLog { RaftLog(place: .directory(path)) }

    /// In memory, for tests and for clusters that may lose all data.
    ///
    /// A member that starts again with a new memory has forgotten its votes and what it acknowledged. So it must come
    /// back as a new member, under a **new id**. To stop a member and start it again with the same memory, keep this
    /// value.
    public static func memory() -> RaftLog { RaftLog(place: .memory(MemoryFileSystem())) }
}
