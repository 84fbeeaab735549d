import CProcess
import Foundation

/// How much memory this process may use, and whether it is about to run out.
package enum MemoryLimit {
    /// The machine's memory, or the lowest limit of the process's control groups, in bytes.
    package static let bytes: Int = {
        var least = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
        // Each line is "number:controllers:path". In version 2 there is one line, without controllers.
        for line in (ProcessFigures.text("/proc/self/cgroup") ?? "").split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3, fields[1].isEmpty || fields[1] == "memory" else { continue }
            let file = fields[1].isEmpty ? "memory.max" : "memory.limit_in_bytes"
            let groups = fields[2].split(separator: "/")
            for depth in 0...groups.count {
                let path = "/sys/fs/cgroup/\(fields[1])/\(groups.prefix(depth).joined(separator: "/"))/\(file)"
                if let limit = ProcessFigures.text(path).flatMap({ Int($0.dropLast()) }) { least = min(least, limit) }
            }
        }
        return least
    }()

    /// The memory in use that the system cannot take back. Pages of files, such as the engine's, do not count.
    package static var usedBytes: Int {
        let text = ProcessFigures.text("/proc/self/statm", bytesMax: 256) ?? ""
        let pages = text.split(separator: " ").compactMap { Int($0) }
        return pages.count < 3 ? 0 : (pages[1] - pages[2]) * sysconf(Int32(_SC_PAGESIZE))
    }

    /// Memory is low from 80 % of the limit on. Accepted work needs the rest.
    package static var isLow: Bool {
        let threshold = bytes / 10 * 8
        guard usedBytes >= threshold else { return false }
        martlet_release_free_memory()
        return usedBytes >= threshold
    }
}
