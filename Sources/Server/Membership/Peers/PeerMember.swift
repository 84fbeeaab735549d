/// A member as etcd's members tell each other of it: an element of what `/members` answers.
package struct PeerMember: Codable, Hashable, Sendable {
    package var id: UInt64
    package var peerURLs: [String]
    package var isLearner: Bool?
    package var name: String?
    package var clientURLs: [String]?

    package init(
        id: UInt64, peerURLs: [String], isLearner: Bool? = nil, name: String? = nil, clientURLs: [String]? = nil
    ) {
        self.id = id
        self.peerURLs = peerURLs
        self.isLearner = isLearner
        self.name = name
        self.clientURLs = clientURLs
    }
}

/// Fields of the answers on the port for members.
package enum PeerField {
    static let clusterID = "X-Etcd-Cluster-ID"
}
