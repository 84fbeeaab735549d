import ArgumentParser
import EtcdAPI
import Foundation
import MartletConfiguration

/// Runs one member. It is declared here only for the list of commands: the server has its own parser.
struct ServeCommand: AsyncParsableCommand {
    static let name = "serve"
    static let configuration = CommandConfiguration(
        commandName: name, abstract: "Runs one member of a cluster, with etcd's flags.")

    /// `martlet dev` sets this variable for its members, and holds the other end of their standard input. However
    /// `martlet dev` ends, the input closes, and the members shut down.
    static let endsWithInputVariable = "MARTLETDEV_ENDS_WITH_INPUT"

    /// Programs that start an etcd binary parse the first line.
    static let versionText = """
        etcd Version: \(MartletVersion.etcd)
        Martlet Version: \(MartletVersion.martlet)
        """

    @Argument(parsing: .captureForPassthrough) var arguments: [String] = []

    func run() async throws { try await Self.run(arguments) }

    static func run(_ arguments: [String]) async throws {
        let invocation: ServerInvocation
        do throws(ConfigurationError) {
            invocation = try ConfigurationParser().parse(arguments)
        } catch {
            throw CommandFailure.failed(error.message)
        }
        switch invocation {
        case .help: Output.print(ServerHelp.text + "\n")
        case .version: Output.print(versionText + "\n")
        case .run(let configuration):
            if ProcessInfo.processInfo.environment[endsWithInputVariable] != nil { endWithInput() }
            try await serve(configuration)
        }
    }

    private static func endWithInput() {
        Thread.detachNewThread {
            var byte: UInt8 = 0
            while true {
                let count = read(STDIN_FILENO, &byte, 1)
                if count == 0 || count < 0 && errno != EINTR { break }
            }
            kill(getpid(), SIGTERM)
        }
    }
}
