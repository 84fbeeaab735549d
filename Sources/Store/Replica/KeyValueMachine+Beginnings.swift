import MVCC
package import RaftCore
package import RaftRuntime
import StorageEngine

/// Creates first states: for a new cluster, for a member that joins a cluster, and for a cluster that continues with a
/// single member. (To create one from etcd's data, see ``restore(_:by:engines:progress:)``.)
extension KeyValueMachine {
    /// Writes the first state of a new cluster, and makes it durable. It is the same on all first members.
    package static func bootstrap(
        engines: any EngineProvider, clusterID: UInt64, members: [Member]
    ) throws {
        // The log begins after a first place for which no member has an entry. So members that join later get this
        // state as a snapshot.
        let place = LogPlace(index: LogIndex(1), term: Term(1))
        try begin(
            ClusterDirectory(
                clusterID: clusterID, members: members.sorted { $0.id < $1.id }, origin: place,
                configuration: Configuration(voters: members.map(\.id))), at: place, engines)
    }

    /// Writes the first state of a member that joins a cluster.
    ///
    /// It has the cluster's id, but no configuration, and its position is before every entry. So the member waits for a
    /// snapshot, and neither votes nor stands for election until the snapshot has arrived (decision 3).
    package static func prepareToJoin(engines: any EngineProvider, clusterID: UInt64) throws {
        try begin(
            ClusterDirectory(
                clusterID: clusterID, members: [], origin: LogPlace(index: .zero, term: .zero),
                configuration: Configuration()), at: nil, engines)
    }

    /// - Parameter place: nil for a position before every entry.
    private static func begin(
        _ directory: ClusterDirectory, at place: LogPlace?, _ engines: any EngineProvider
    ) throws {
        let engine = try engines.openCurrent()
        defer { engine.close() }
        var state = try State(store: LayeredStore(engine: engine))
        guard try ClusterDirectory(reading: state) == nil else {
            throw NodeFailure(part: .stateMachine, reason: "the state is already part of a cluster")
        }
        try directory.write(to: &state)
        if let place { try state.noteApplied(LogPosition(place)) }
        try state.flush(to: engine)
    }

    /// Makes this member the only member of its cluster, with everything in its log. Use this if a majority of the
    /// members is lost for good. The machine must not be running.
    ///
    /// Everything goes to disk in one step. The new state begins after the end of the log, so the next start begins a
    /// new log there (decision 3). A crash before this step changes nothing, and one after it does no harm.
    package func goOnAlone(as own: NodeID, with tail: LogTail) throws {
        for entry in tail.entries { try replay(entry) }
        _ = try apply(Configuration(voters: [own]), context: [], at: tail.nextPlace)
        try beBorn(at: tail.nextPlace)
        try beginFlush()?.run()
        try endFlush()
    }
}
