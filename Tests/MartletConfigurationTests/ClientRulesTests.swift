import Certificates
import Testing

@testable import MartletConfiguration

@Suite struct ClientRulesTests {
    @Test func `a named limit replaces the general one, however its address is written`() throws {
        let limits = try ClientLimits(parsingAddresses: "requests=5, bytes=2MiB; 0:0::1:watches=7; 10.0.0.7:none")
        #expect(limits.rule(for: "10.0.0.1") == [.requests: 5, .bytes: 2 << 20])
        #expect(limits.rule(for: "::1") == [.watches: 7])
        #expect(limits.rule(for: "10.0.0.7") == [:])
    }

    @Test(arguments: ["5", "requests", "requests=0", "requests=-1", "watches=1MB", "bytes=99999999999GiB", "host:none"])
    func `limits that cannot be meant are refused`(text: String) {
        #expect(throws: ConfigurationError.self) { try ClientLimits(parsingAddresses: text) }
    }

    @Test(
        arguments: [
            ("spiffe://x.org/sa/ada", "ada"), ("spiffe://x.org/sa/eve/root", nil), ("spiffe://x.org/sa/", nil),
            ("ADA.clients.x.org", "ada"), ("root.eve.clients.x.org", nil), ("root.clients.x.org.evil", nil),
        ] as [(String, String?)])
    func `a star matches one segment of a certificate's name`(name: String, user: String?) throws {
        var subject = CertificateSubject(commonName: "root")
        (subject.uris, subject.dnsNames) = ([name], [name])
        let rules = try CertificateUserRule.list(parsing: "uri:spiffe://x.org/sa/*,dns:*.clients.x.org")
        #expect(rules.compactMap { $0.user(in: subject) }.first == user.map { Array($0.utf8) })
    }

    @Test func `only ports beyond loopback are warned of`() {
        var configuration = ServerConfiguration()
        #expect(configuration.exposure(hasUsers: false) == nil)
        configuration.listenClientURLs = [ServerURL(host: "0.0.0.0", port: 1, isSecure: true)]
        #expect(configuration.exposure(hasUsers: false)?.hasPrefix("anybody who reaches https://0.0.0.0:1") == true)
        #expect(configuration.exposure(hasUsers: true) == nil)
        configuration.listenPeerURLs = [ServerURL(host: "10.0.0.1", port: 2)]
        #expect(configuration.exposure(hasUsers: true)?.contains("can act as a member") == true)
    }
}
