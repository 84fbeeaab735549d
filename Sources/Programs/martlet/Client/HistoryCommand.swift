import ArgumentParser
import Encodings
import MartletClient

struct HistoryCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "history", abstract: "Prints the changes of a key, and who made them.",
        usage: "martlet history <key> [options]",
        discussion: """
            The newest change comes first. The history goes back to the last compaction. A change has no user (-) if \
            users were not enabled, or if the cluster made it, for example when a lease ended.
            """)

    @Argument(help: "The key.") var key: String
    @Option(help: ArgumentHelp("Start at this revision instead of the newest.", valueName: "revision"))
    var rev: Int64 = 0
    @Option(help: ArgumentHelp("How many changes to print, at most 10000.", valueName: "number")) var limit = 1_000
    @OptionGroup(title: "Options of every command") var global: GlobalOptions

    private struct Page: Decodable {
        var changes: [Change]
        var next: Int64?
    }

    private struct Change: Decodable {
        var revision: Int64
        var type: String
        var user: String?
        var value: String?
        var encoding: String?

        private enum CodingKeys: String, CodingKey {
            case revision, type, user, value
            case encoding = "value_encoding"
        }

        /// The value is quoted, so that it cannot look like another line of the history.
        var cells: [String] {
            let bytes = value.flatMap { encoding == "base64" ? Base64.decode($0.utf8) : Array($0.utf8) }
            return ["\(revision)", user ?? "-", type, bytes.map { GoText.quoted($0) } ?? ""]
        }
    }

    func run() async throws {
        let format = try global.format(noneOf: [.fields, .protobuf])
        guard !key.isEmpty else { throw CommandFailure.badArguments("history needs a key") }
        let target = "/key/\(PercentCoding.encode(ArgumentBytes.bytes(key)))?history&rev=\(rev)&limit=\(limit)"
        let (page, json) = try await global.get(
            Page.self, from: target, by: global.client(), atEtcd: "martlet watch --rev 1 shows changes without users")
        switch format {
        case .json: return Output.write(json)
        case .table:
            var table = TextTable(["REVISION", "USER", "CHANGE", "VALUE"])
            for change in page.changes { table.append(change.cells) }
            Output.print(table.text)
        default:
            Output.print(page.changes.map { $0.cells.filter { !$0.isEmpty }.joined(separator: ", ") + "\n" }.joined())
        }
        if let next = page.next { Output.error("There are older changes: --rev \(next) prints them.\n") }
    }
}
