package import MVCC
package import RaftCore

/// The replicated state at one moment, for any thread to read.
package struct ReplicaView: Sendable {
    /// Keys and revisions.
    package var store: ReadView
    /// In ascending order of the ids.
    package var members: [Member]
    package var configuration: Configuration
    package var clusterID: UInt64
    /// In the order of the kind, then of the member.
    package var alarms: [Alarm]
    /// Nil where there never was a user or a role.
    package var authorization: Authorization?
}

/// The current and the removed members of the cluster.
package struct ReplicaMembership: Hashable, Sendable {
    /// In ascending order of the ids.
    package var members: [Member]
    /// In ascending order.
    package var removed: [NodeID]
    package var configuration: Configuration

    package init(members: [Member], removed: [NodeID], configuration: Configuration) {
        self.members = members
        self.removed = removed
        self.configuration = configuration
    }
}
