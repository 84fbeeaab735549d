/// What `martlet dev` starts: names, ports, directories and arguments of each member.
struct DevPlan: Equatable {
    static let membersMax = 6
    static let portMax = 65_535
    static let defaultDirectory = ".martlet"

    struct Member: Equatable {
        let index: Int
        let clientPort: Int
        var peerPort: Int { clientPort + 1 }
        let dataDirectory: String
        /// Nil for clear text.
        let certificates: CertificateFolder?
        var name: String { "m\(index + 1)" }
        /// The file with everything that the member logs.
        var logFile: String { dataDirectory + ".log" }

        var scheme: String { certificates == nil ? "http" : "https" }
        var clientURL: String { "\(scheme)://127.0.0.1:\(clientPort)" }
        var peerURL: String { "\(scheme)://127.0.0.1:\(peerPort)" }
    }

    let members: [Member]
    let dataDirectory: String

    /// The first member uses the base port. The others have the ports of etcd's Procfile: 20000 above it, 30000 above
    /// it, ...
    init(members count: Int, dataDirectory: String, basePort: Int, certificates: CertificateFolder? = nil)
        throws(CommandFailure)
    {
        guard (1...Self.membersMax).contains(count) else {
            throw .badArguments("--members is \(count); use 1 to \(Self.membersMax), best an odd number")
        }
        let highest = count == 1 ? basePort + 1 : basePort + 10_000 * count + 1
        guard basePort >= 1, highest <= Self.portMax else {
            let most = Self.portMax - (highest - basePort)
            throw .badArguments(
                "--base-port is \(basePort), which leaves no ports for \(count) members; use 1 to \(most)")
        }
        self.dataDirectory = dataDirectory
        // A cluster keeps its members' URLs, so the one with TLS is another cluster, with data of its own.
        let suffix = certificates == nil ? "" : "-tls"
        members = (0..<count).map { index in
            Member(
                index: index, clientPort: index == 0 ? basePort : basePort + 10_000 * (index + 1),
                dataDirectory: "\(dataDirectory)/m\(index + 1)\(suffix)", certificates: certificates)
        }
    }

    /// The arguments with which a member is started.
    func arguments(of member: Member) -> [String] {
        [
            "serve", "--name", member.name, "--data-dir", member.dataDirectory,
            "--listen-client-urls", member.clientURL, "--advertise-client-urls", member.clientURL,
            "--listen-peer-urls", member.peerURL, "--initial-advertise-peer-urls", member.peerURL,
            "--initial-cluster", members.map { "\($0.name)=\($0.peerURL)" }.joined(separator: ","),
            "--initial-cluster-state", "new", "--initial-cluster-token", "martlet-dev",
            "--log-level", "info", "--log-format", "console", "--log-outputs", "stderr",
        ] + (member.certificates?.flags(ofMember: member.name) ?? [])
    }

    var endpoints: String { members.map { "127.0.0.1:\($0.clientPort)" }.joined(separator: ",") }

    /// One line that describes the cluster in the data directory, so that it is not started as a different one.
    var signature: String {
        members.map { "\($0.name) \($0.clientPort)" }.joined(separator: "\n") + "\n"
    }

    /// Parses a signature.
    static func found(in signature: String) -> (members: Int, basePort: Int)? {
        let lines = signature.split(separator: "\n")
        guard let port = lines.first?.split(separator: " ").last.flatMap({ Int($0) }) else { return nil }
        return (lines.count, port)
    }

    /// The error if the data directory has another signature; it says what to do.
    func mismatch(with found: String) -> CommandFailure {
        let (count, port) = Self.found(in: found) ?? (3, 2379)
        return .failed(
            "\(dataDirectory) holds a cluster of \(count) at port \(port); start that one without --members and "
                + "--base-port, or name another --data-dir")
    }

    /// The text that is printed when all members that could be started are ready.
    /// - Parameters:
    ///   - program: the program's name as the user typed it.
    ///   - readyCount: how many members are ready; nil for all.
    func greeting(program: String, hasKeys: Bool, readyCount: Int? = nil) -> String {
        let width = members.map(\.name.count).max()!
        let rows = members.map { member in
            "  " + member.name + String(repeating: " ", count: width - member.name.count)
                + "  \(member.clientURL)  (data in \(member.dataDirectory), log in \(member.logFile))"
        }
        let ready = readyCount ?? members.count
        let count =
            members.count == 1
            ? "1 member is"
            : ready == members.count
                ? "\(ready) members are" : "\(ready) of \(members.count) members are"
        let place = dataDirectory == Self.defaultDirectory ? "" : " --data-dir \(dataDirectory)"
        let login = members[0].certificates.map { "\n  " + $0.environment(ofUser: "root") } ?? ""
        return """
            \(count) ready:

            \(rows.joined(separator: "\n"))

            In a browser: \(members[0].clientURL)/console

            In another terminal:

              export ETCDCTL_ENDPOINTS=\(endpoints)\(login)
              \(program) put greeting hello
              \(program) get greeting      (or etcdctl)

              \(program) dev status\(place)
              \(program) dev stop\(place) m1      (--kill: as kill -9 does)
              \(program) dev start\(place) m1

            \(hasKeys ? legend : "Ctrl-C stops them.") The same command starts them again, with their data.

            """
    }

    /// What the keys do.
    var legend: String {
        let numbers = members.count == 1 ? "1" : "1-\(members.count)"
        return "Keys here: \(numbers) stops or starts a member, k kills the leader, s shows how they are, q stops all."
    }
}
