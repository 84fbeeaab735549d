import ArgumentParser
import Certificates
import Foundation
import MartletConfiguration

struct CertsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "certs", abstract: "Makes an authority, and certificates for members and clients.",
        discussion: """
            Without names, it makes them for m1, m2 and m3 on this machine, and for the user root. An authority that \
            is in the directory already signs the new certificates. Members notice renewed files by themselves.

            Examples:
              martlet certs && martlet dev --certs certs
              martlet certs a=10.0.0.1 b=10.0.0.2 c=10.0.0.3,c.example.org --client root
              martlet certs --client alice
              martlet certs --renew
            """)

    @Argument(help: ArgumentHelp("Members, each with its addresses and host names.", valueName: "name=hosts"))
    var members: [String] = []
    @Option(help: ArgumentHelp("A user who gets a certificate; may be given again.", valueName: "name"))
    var client: [String] = []
    @Option(help: ArgumentHelp("Where the files go.", valueName: "path")) var dir = "certs"
    @Option(help: ArgumentHelp("How long they are valid. The authority lasts ten years more.", valueName: "number"))
    var days: Int64 = 365
    @Flag(help: "Replace the named certificates, or without names all. The authority stays.") var renew = false

    private typealias Order = (name: String, plan: CertificatePlan)

    private var folder: CertificateFolder { CertificateFolder(path: dir) }

    func run() throws {
        guard (1...36_500).contains(days) else { throw CommandFailure.badArguments("--days is from 1 to 36500") }
        let orders = try orders()
        let found = try folder.readAuthority()
        if !renew, let taken = orders.first(where: { folder.has($0.name) }) {
            throw CommandFailure.failed("\(folder.certificate(taken.name)) is there already; --renew replaces it")
        }
        // Make all before writing any, so that a bad name leaves nothing behind.
        var pairs: [(name: String, pair: CertificatePlan.Pair)] = []
        do {
            let authority = try found ?? plan(.authority, "martlet authority", days: days + 3_650).make()
            if found == nil { pairs.append((CertificateFolder.authority, authority)) }
            for (name, plan) in orders { pairs.append((name, try plan.make(signedBy: authority))) }
            for (name, pair) in pairs { try folder.write(pair, as: name) }
        } catch {
            throw CommandFailure.failed("\(dir): \(error is CocoaError ? error.localizedDescription : "\(error)")")
        }
        Output.print(report(orders, hasNewAuthority: found == nil))
    }

    private var isForThisMachine: Bool { members.isEmpty && client.isEmpty && !renew }

    private func orders() throws(CommandFailure) -> [Order] {
        let known = renew ? renewals() : []
        if renew, members.isEmpty, client.isEmpty {
            guard !known.isEmpty else { throw .failed("\(dir) has no certificates to renew; name another --dir") }
            return known
        }
        var orders: [Order] = (isForThisMachine ? ["m1", "m2", "m3"] : members).map { text in
            if let same = known.first(where: { $0.name == text && $0.plan.use == .both }) { return same }
            let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            var plan = plan(.both, CertificateFolder.memberName, days: days)
            // A name alone is a host name, too.
            let hosts = parts[parts.count - 1].split(separator: ",").map(String.init)
            plan.hosts = hosts + CertificatePlan.loopback.filter { !hosts.contains($0) }
            return (String(parts[0]), plan)
        }
        orders += (isForThisMachine ? ["root"] : client).map { ($0, plan(.dialling, $0, days: days)) }
        var taken: Set = ["", CertificateFolder.authority, CertificateFolder.memberName]
        for (name, _) in orders where name.contains("/") || !taken.insert(name).inserted {
            throw .badArguments("the name \"\(name)\" is reserved, is given twice or has a slash; choose another one")
        }
        for (name, plan) in orders where known.contains(where: { $0.name == name && $0.plan.use != plan.use }) {
            throw .badArguments("a member and a user cannot both be called \"\(name)\"; choose another name")
        }
        return orders
    }

    /// The certificates that this command has made before, with the same names and new dates.
    private func renewals() -> [Order] {
        folder.subjects().compactMap { name, subject in
            let isMember = subject.commonName == CertificateFolder.memberName
            guard name != CertificateFolder.authority, isMember || subject.commonName == name else { return nil }
            var plan = plan(isMember ? .both : .dialling, subject.commonName, days: days)
            plan.hosts = subject.hosts
            return (name, plan)
        }
    }

    private func plan(_ use: CertificatePlan.Use, _ commonName: String, days: Int64) -> CertificatePlan {
        let now = Int64(Date().timeIntervalSince1970)
        // Other machines' clocks may be behind.
        var plan = CertificatePlan(use, begin: now - 3_600, end: now + days * 86_400)
        plan.commonName = commonName
        return plan
    }

    private func report(_ orders: [Order], hasNewAuthority: Bool) -> String {
        var lines = orders.map { name, plan in
            let whose = plan.use == .both ? "member at " + plan.hosts.joined(separator: ", ") : "user " + name
            return "\(folder.certificate(name)) and .key: \(whose), until \(UTCTime.text(plan.end).prefix(10))"
        }
        if hasNewAuthority {
            let file = folder.certificate(CertificateFolder.authority)
            lines.insert("\(file) and .key: the authority. Keep its key safe; no member needs it", at: 0)
        }
        if isForThisMachine {
            lines.append("\nStart three members with them:\n  \(CommandLine.arguments[0]) dev --certs \(dir)")
        } else if let member = orders.first(where: { $0.plan.use == .both }) {
            let flags = folder.flags(ofMember: member.name).joined(separator: " \\\n  ")
            lines.append("\nStart \(member.name) with https:// in all URLs, and with:\n  \(flags)")
        }
        if let user = orders.first(where: { $0.plan.use == .dialling }) {
            lines.append("\nFor martlet and etcdctl:\n  \(folder.environment(ofUser: user.name))")
        }
        return lines.joined(separator: "\n") + "\n"
    }
}

/// The directory that `martlet certs` fills: `NAME.pem` and `NAME.key` for the authority, members and users.
struct CertificateFolder: Equatable {
    static let authority = "ca"
    /// The common name of all members. The port for members demands it, so a user's certificate cannot act as one.
    static let memberName = "martlet-member"

    let path: String

    func certificate(_ name: String) -> String { "\(path)/\(name).pem" }
    func key(_ name: String) -> String { "\(path)/\(name).key" }
    func has(_ name: String) -> Bool { [certificate(name), key(name)].contains(where: FileManager.default.fileExists) }

    func flags(ofMember name: String) -> [String] {
        let flags = [
            "cert-file=\(certificate(name))", "key-file=\(key(name))",
            "trusted-ca-file=\(certificate(Self.authority))", "client-cert-auth",
        ]
        return flags.map { "--" + $0 } + (flags + ["cert-allowed-cn=\(Self.memberName)"]).map { "--peer-" + $0 }
    }

    func environment(ofUser name: String) -> String {
        "export ETCDCTL_CACERT=\(certificate(Self.authority)) ETCDCTL_CERT=\(certificate(name)) "
            + "ETCDCTL_KEY=\(key(name))"
    }

    func subjects() -> [(name: String, subject: CertificateSubject)] {
        let files = (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []
        return files.sorted().filter { $0.hasSuffix(".pem") }.compactMap { file in
            let name = String(file.dropLast(".pem".count))
            let pem = FileManager.default.contents(atPath: certificate(name)) ?? Data()
            return (try? Certificate.read(pem: Array(pem)).first).map { (name, $0.subject) }
        }
    }

    /// Nil if there is none yet.
    func readAuthority() throws(CommandFailure) -> CertificatePlan.Pair? {
        guard has(Self.authority) else { return nil }
        func read(_ file: String) throws(CommandFailure) -> [UInt8] {
            guard let data = FileManager.default.contents(atPath: file) else {
                throw .failed("\(file) cannot be read, and the authority needs it; bring it back, or use another --dir")
            }
            return Array(data)
        }
        return .init(certificate: try read(certificate(Self.authority)), key: try read(key(Self.authority)))
    }

    func write(_ pair: CertificatePlan.Pair, as name: String) throws {
        try FileManager.default.createDirectory(
            atPath: path, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        try SecretFile.write(pair.key, to: key(name))
        try Data(pair.certificate).write(to: URL(filePath: certificate(name)), options: .atomic)
    }
}
