import ArgumentParser
import Foundation
import MartletClient

/// Starts a cluster on this machine for trying things out, and stops it again.
struct DevCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dev", abstract: "Runs a cluster on this machine, for trying things out.",
        usage: "martlet dev [options]\nmartlet dev stop|start|status [members]",
        discussion: """
            The members are processes of their own on loopback. Their data stays in the data directory; the same \
            command starts them again with it. Ctrl-C stops them all. From another terminal, in the same folder:

              martlet dev status
              martlet dev stop m1               in order; --kill as kill -9 does
              martlet dev start m1
              martlet dev stop leader --kill    whoever leads
            """,
        subcommands: [DevStatusCommand.self, DevStopCommand.self, DevStartCommand.self])

    @Option(help: ArgumentHelp("How many members. (default: those that there are, or 3)", valueName: "number"))
    var members: Int?
    @Option(
        help: ArgumentHelp(
            "The first member's port for clients; its port for members is the next one, the other members are "
                + "20000, 30000 and so on above. (default: 2379)",
            valueName: "port"))
    var basePort: Int?
    @Option(help: ArgumentHelp("Use mutual TLS, with the files that martlet certs has made here.", valueName: "path"))
    var certs: String?
    @Option(help: ArgumentHelp("The program to run the members with, if not this one.", visibility: .hidden))
    var executable: String?
    @OptionGroup var place: DevPlace

    func run() async throws {
        let path = place.dataDir
        let signatureFile = path + "/members"
        let signature = (try? String(contentsOfFile: signatureFile, encoding: .utf8)) ?? ""
        let found = DevPlan.found(in: signature)
        let plan = try DevPlan(
            members: members ?? found?.members ?? 3, dataDirectory: path, basePort: basePort ?? found?.basePort ?? 2379,
            certificates: certs.map(CertificateFolder.init))
        if let certs, let member = plan.members.first(where: { $0.certificates?.has($0.name) == false }) {
            let name = member.index == 0 ? "" : " " + member.name
            throw CommandFailure.failed(
                "\(certs) has no certificate for \(member.name); martlet certs\(name) --dir \(certs) makes it")
        }
        if !signature.isEmpty, signature != plan.signature { throw plan.mismatch(with: signature) }
        try? FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        guard let directory = DevDirectory(path) else { throw Self.unusable(path) }
        guard directory.claim() else {
            throw CommandFailure.failed(
                "a cluster runs from \(path) already; martlet dev status shows it, and martlet dev stop stops it")
        }
        for member in plan.members {
            for port in [member.clientPort, member.peerPort] where !LoopbackPort.isFree(port) {
                throw CommandFailure.failed(
                    "port \(port) of \(member.name) is taken; stop what listens there, perhaps a martlet dev of "
                        + "another folder, or name another --base-port")
            }
        }
        do {
            try plan.signature.write(toFile: signatureFile, atomically: true, encoding: .utf8)
        } catch {
            throw Self.unusable(path)
        }
        guard let program = executable.map({ URL(fileURLWithPath: $0) }) ?? Bundle.main.executableURL else {
            throw CommandFailure.failed("martlet cannot find its own program; start it by its path")
        }
        var cluster = DevCluster(plan, executable: program)
        try await cluster.run(in: directory)
    }

    private static func unusable(_ path: String) -> CommandFailure {
        .failed("\(path) cannot be written to; name a directory that can with --data-dir")
    }
}

/// Selects one of the clusters of `martlet dev`.
struct DevPlace: ParsableArguments {
    @Option(help: ArgumentHelp("Where the members' data is kept.", valueName: "path"))
    var dataDir = DevPlan.defaultDirectory

    /// Sends a request to the running `martlet dev`, and prints its answer.
    func ask(_ action: DevRequest.Action, _ members: [String] = []) throws(CommandFailure) {
        guard let answer = DevDirectory(dataDir)?.ask(DevRequest(action: action, members: members)) else {
            throw .failed(
                "no cluster runs from \(dataDir); martlet dev starts one, and --data-dir names another folder's")
        }
        if answer.isFailure { throw .failed(answer.text) }
        Output.print(answer.text + "\n")
    }
}

struct DevStatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Shows the members that martlet dev runs, and who leads.")

    @OptionGroup var place: DevPlace

    func run() throws { try place.ask(.status) }
}

struct DevStopCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "stop", abstract: "Stops members that martlet dev runs; without a name all, and martlet dev.")

    @Argument(help: "Their names, such as m1; or leader.") var members: [String] = []
    @Flag(help: "Kill them, as kill -9 does.") var kill = false
    @OptionGroup var place: DevPlace

    func run() throws { try place.ask(kill ? .kill : .stop, members) }
}

struct DevStartCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "start", abstract: "Starts members again that have stopped or died; without a name all.")

    @Argument(help: "Their names, such as m1.") var members: [String] = []
    @OptionGroup var place: DevPlace

    func run() throws { try place.ask(.start, members) }
}

/// Whether a port can be listened on.
enum LoopbackPort {
    static func isFree(_ port: Int) -> Bool {
        let descriptor = socket(AF_INET, streamSocketType, 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        // As for the members, a port may be reused right after another server has left it.
        var reuse: Int32 = 1
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &reuse, socklen_t(MemoryLayout<Int32>.size))
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = in_port_t(UInt16(port).bigEndian)
        address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                bind(descriptor, address, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0 && listen(descriptor, 1) == 0
            }
        }
    }

    #if canImport(Darwin)
        private static let streamSocketType = SOCK_STREAM
    #else
        private static let streamSocketType = Int32(SOCK_STREAM.rawValue)
    #endif
}
