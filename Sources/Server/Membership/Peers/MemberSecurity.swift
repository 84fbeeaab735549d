package import TransportSecurity

/// What this member shows and trusts where it speaks to other members by TLS. (Where a URL asks for none, there is
/// none.)
package struct MemberSecurity: Sendable {
    /// At their ports for members.
    package var peers: TLSClient?
    /// At their ports for clients.
    package var clients: TLSClient?

    package init(peers: TLSClient? = nil, clients: TLSClient? = nil) {
        self.peers = peers
        self.clients = clients
    }
}
