import Foundation

/// Statistics of the system about this process.
package struct ProcessFigures: Sendable {
    package var residentBytes = 0
    package var virtualBytes = 0
    package var cpuSeconds = 0.0
    package var threads = 0
    package var descriptors = 0
    package var descriptorsMax = 0

    /// - Parameter countsDescriptors: whether to count the open descriptors, which takes time for each of them.
    package static func now(countsDescriptors: Bool = true) -> ProcessFigures {
        var figures = ProcessFigures()
        let page = sysconf(Int32(_SC_PAGESIZE))
        // The format is "pid (name) state ppid …". The name may contain blanks and parentheses.
        if let line = text("/proc/self/stat"), let end = line.lastIndex(of: ")") {
            let fields = line[line.index(after: end)...].split(separator: " ")
            func field(_ number: Int) -> Int { fields.count > number - 3 ? Int(fields[number - 3]) ?? 0 : 0 }
            figures.cpuSeconds = Double(field(14) + field(15)) / Double(max(1, sysconf(Int32(_SC_CLK_TCK))))
            figures.threads = field(20)
            figures.virtualBytes = field(23)
            figures.residentBytes = field(24) * page
        }
        if countsDescriptors, let directory = opendir("/proc/self/fd") {
            while let entry = readdir(directory) {
                // "." and ".." are no descriptors.
                if entry.pointee.d_name.0 != CChar(UInt8(ascii: ".")) { figures.descriptors += 1 }
            }
            closedir(directory)
            // Do not count the descriptor that was used for reading the directory.
            figures.descriptors -= 1
        }
        var limit = rlimit()
        if getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 {
            figures.descriptorsMax = Int(clamping: limit.rlim_cur)
        }
        return figures
    }

    /// The start time of this process, in seconds since 1970.
    package static let startTime: Double = {
        guard let line = text("/proc/self/stat"), let end = line.lastIndex(of: ")"),
            let statistics = text("/proc/stat"),
            let boot = statistics.split(separator: "\n").first(where: { $0.hasPrefix("btime ") }),
            let bootTime = Double(boot.split(separator: " ")[1])
        else { return 0 }
        let fields = line[line.index(after: end)...].split(separator: " ")
        let ticks = fields.count > 19 ? Double(fields[19]) ?? 0 : 0
        return bootTime + ticks / Double(max(1, sysconf(Int32(_SC_CLK_TCK))))
    }()

    /// Reads a file of /proc. Such files are small, but report no size.
    static func text(_ path: String, bytesMax: Int = 64 << 10) -> String? {
        guard let file = fopen(path, "re") else { return nil }
        defer { fclose(file) }
        var bytes = [UInt8](repeating: 0, count: bytesMax)
        let count = fread(&bytes, 1, bytes.count, file)
        return String(decoding: bytes[..<count], as: UTF8.self)
    }
}
