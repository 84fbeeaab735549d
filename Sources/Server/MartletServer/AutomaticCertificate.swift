import Certificates
import Digests
import Foundation
import Logging
import MartletConfiguration
import TransportSecurity

/// A certificate that a member makes for itself (`--auto-tls`, `--peer-auto-tls`). The files lie where etcd has them.
struct AutomaticCertificate {
    private let directory: String
    private var plan: CertificatePlan
    private let now = Int64(Date().timeIntervalSince1970)

    private static let year: Int64 = 365 * 86_400

    /// - Parameter endpoint: `client` or `peer`.
    init(for endpoint: String, _ configuration: ServerConfiguration) {
        directory = "\(configuration.dataDirectory)/fixtures/\(endpoint)"
        let urls =
            endpoint == "client"
            ? configuration.listenClientURLs + configuration.advertiseClientURLs
            : configuration.listenPeerURLs + configuration.initialAdvertisePeerURLs
        let hosts = urls.filter { !$0.isEveryAddress && $0.socketPath == nil }.map(\.host)
        plan = CertificatePlan(
            .listeningAlone, begin: now - 3_600, end: now + Int64(configuration.selfSignedYears) * Self.year)
        plan.organization = "martlet"
        plan.hosts = Set(hosts + CertificatePlan.loopback).sorted()
    }

    /// The files stay until the certificate ends, so that clients can trust them.
    func selfSigned(into settings: inout TLSSettings, logger: Logger) throws(ConfigurationError) {
        (settings.certificateFile, settings.keyFile) = (directory + "/cert.pem", directory + "/key.pem")
        if FileManager.default.fileExists(atPath: settings.keyFile),
            let pem = FileManager.default.contents(atPath: settings.certificateFile),
            let known = try? Certificate.read(pem: Array(pem)).first, known.end > now
        {
            return
        }
        try write(plan, signedBy: nil, to: settings)
        logger.info(
            "made a certificate that vouches for itself",
            metadata: [
                "file": "\(settings.certificateFile)", "hosts": "\(plan.hosts.joined(separator: ","))",
                "ends": "\(UTCTime.text(plan.end))",
            ])
    }

    /// Every member derives the same authority from the secret, and signs its own certificate with it at each start.
    /// Whoever has the secret can make any certificate, so neither an end nor a check of addresses would protect.
    func signed(by secret: [UInt8], into settings: inout TLSSettings) throws(ConfigurationError) {
        (settings.certificateFile, settings.keyFile) = (directory + "/member.pem", directory + "/member.key")
        settings.authoritiesFile = directory + "/ca.pem"
        settings.checksAddress = false
        var authority = CertificatePlan(.authority, begin: 0, end: now + 100 * Self.year)
        authority.commonName = "martlet members"
        authority.keySeed = HMAC.sha256(Array(authority.commonName.utf8), key: secret)
        var plan = plan
        (plan.use, plan.begin, plan.end) = (.both, authority.begin, authority.end)
        try write(plan, signedBy: authority, to: settings)
    }

    private func write(
        _ plan: CertificatePlan, signedBy authority: CertificatePlan?, to settings: TLSSettings
    ) throws(ConfigurationError) {
        do {
            let authority = try authority?.make()
            let pair = try plan.make(signedBy: authority)
            try FileManager.default.createDirectory(
                atPath: directory, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
            try SecretFile.write(pair.key, to: settings.keyFile)
            try Data(pair.certificate).write(to: URL(filePath: settings.certificateFile), options: .atomic)
            try authority.map { try Data($0.certificate).write(to: URL(filePath: settings.authoritiesFile)) }
        } catch {
            throw ConfigurationError("--auto-tls: no certificate can be made in \(directory): \(error)")
        }
    }
}
