import Certificates
import Digests
import Encodings
import Foundation
import Logging
package import MartletConfiguration
import Synchronization
import TransportSecurity

/// Writes a line of JSON for each change and each refusal (Documentation/audit.md, decision 0034). For any thread.
///
/// A line goes to the file before the client gets its answer. Lines that cannot be written wait in memory, and go first
/// when the file takes them again.
package final class AuditLog: Sendable {
    private struct State {
        var file: AuditFile
        var unwritten: [UInt8] = []
        /// How much of the first line in `unwritten` the file has already.
        var writtenBytes = 0
        var lostLines = 0
    }

    private let options: AuditOptions
    private let member: String
    private let logger: Logger
    private let key: Mutex<[UInt8]>
    private let state: Mutex<State>
    private let failing = Atomic(false)

    private static let unwrittenBytesMax = 64 << 20
    /// Longer keys, names and paths are cut.
    private static let textBytesMax = 4_096
    /// About this much of a refused request is recorded.
    private static let refusalBytesMax = 1_024

    /// Nil if no audit log was asked for.
    init?(_ options: AuditOptions, member: String, logger: Logger) throws(ConfigurationError) {
        guard !options.path.isEmpty else { return nil }
        let secret = try options.keyFile.map { path throws(ConfigurationError) in
            try SecretFile.read(path, flag: "--audit-key-file")
        }
        let file = try AuditFile(options.path)
        self.options = options
        self.member = member
        self.logger = logger
        key = Mutex(secret ?? [])
        state = Mutex(State(file: file))
    }

    /// Takes the key from the data directory unless one was given, and writes the first line. That line shows whether
    /// the file can be written before a change depends on it.
    package func start(in dataDirectory: String) throws(ConfigurationError) {
        if options.keyFile == nil {
            let secret = try SecretFile.readOrMake(dataDirectory + "/audit.key", flag: "--audit-log")
            key.withLock { $0 = secret }
        }
        write(AuditAction("start").fields)
    }

    /// A start without this line before it shows that the member died, and that its last changes may be missing.
    package func stop() {
        write(AuditAction("stop").fields)
        state.withLock { $0.file.synchronize() }
    }

    var includesReads: Bool { options.includesReads }
    package var lostLines: Int { state.withLock { $0.lostLines } }

    /// Whether lines still wait for the file after another attempt.
    package var isFailing: Bool {
        guard failing.load(ordering: .relaxed) else { return false }
        return state.withLock { state in
            flush(&state)
            return !state.unwritten.isEmpty
        }
    }

    /// Whether clients must not be answered now.
    package var isBlocking: Bool { options.onFailure == .stop && isFailing }

    // MARK: Lines

    /// - Parameter isRefused: anybody can cause such a line, so it is kept short.
    func write(_ action: AuditAction, by requester: Requester, _ outcome: AuditFields, isRefused: Bool = false) {
        let client = requester.client
        let address = client.map { client in
            client.host.map { HostAndPort(host: $0, port: client.port ?? 0).text } ?? "unix"
        }
        let who: AuditFields = [
            ("user", requester.user.map(AuditValue.text)), ("certificate", client?.certificate.map(Self.value)),
            ("address", address.map(AuditValue.text)), ("method", .text(requester.route ?? "internal")),
        ]
        guard isRefused else { return write(who + action.fields + outcome) }
        var budget = Self.refusalBytesMax
        write(AuditValue.shorten(who + action.fields, to: &budget) + outcome)
    }

    private static func value(of subject: CertificateSubject) -> AuditValue {
        func list(_ names: [String]) -> AuditValue? { names.isEmpty ? nil : .list(names.map(AuditValue.text)) }
        return .object([
            ("cn", .text(subject.commonName)), ("dns", list(subject.dnsNames)), ("uri", list(subject.uris)),
        ])
    }

    private func write(_ fields: AuditFields) {
        let time = Date.now.formatted(Date.ISO8601FormatStyle(includingFractionalSeconds: true))
        var line: [UInt8] = []
        line.reserveCapacity(512)
        append(.object([("time", .text(time)), ("member", .text(member))] + fields), to: &line)
        line.append(UInt8(ascii: "\n"))
        state.withLock { state in
            // While answers are stopped, only requests that were under way add lines.
            if state.unwritten.count < Self.unwrittenBytesMax { state.unwritten += line } else { state.lostLines += 1 }
            flush(&state)
        }
    }

    private func append(_ value: AuditValue, to line: inout [UInt8]) {
        switch value {
        case .text(let text):
            let isLong = text.utf8.count > Self.textBytesMax
            var text = isLong ? String(decoding: text.utf8.prefix(Self.textBytesMax), as: UTF8.self) + "…" : text
            text.withUTF8 { JSONText.forEachPiece(of: UnsafeRawBufferPointer($0)) { line += $0 } }
        case .number(let number): line += String(number).utf8
        case .flag(let flag): line += String(flag).utf8
        case .bytes(let bytes):
            let text = String(validating: bytes, as: UTF8.self)
            append(text.map(AuditValue.text) ?? .object([("base64", .text(Base64.text(bytes)))]), to: &line)
        case .secret(let bytes): append(.text(hex(bytes: HMAC.sha256(bytes, key: key.withLock { $0 }))), to: &line)
        case .list(let values):
            line.append(UInt8(ascii: "["))
            for (index, value) in values.enumerated() {
                if index > 0 { line.append(UInt8(ascii: ",")) }
                append(value, to: &line)
            }
            line.append(UInt8(ascii: "]"))
        case .object(let fields):
            line.append(UInt8(ascii: "{"))
            for case (let name, let value?) in fields {
                if line.last != UInt8(ascii: "{") { line.append(UInt8(ascii: ",")) }
                append(.text(name), to: &line)
                line.append(UInt8(ascii: ":"))
                append(value, to: &line)
            }
            line.append(UInt8(ascii: "}"))
        }
    }

    // MARK: The file

    /// Opens the file again after somebody has renamed it.
    package func reopen() {
        do throws(ConfigurationError) {
            let new = try AuditFile(options.path)
            state.withLock { state in
                // Half a line may be in the old file. If it cannot be finished there, a new file gets all of it.
                flush(&state)
                if new.isEmpty { state.writtenBytes = 0 }
                state.file = new
                flush(&state)
            }
        } catch {
            logger.error("the audit log stays in its old file", metadata: ["reason": "\(error.message)"])
        }
    }

    private func flush(_ state: inout State) {
        let isPatient = !failing.load(ordering: .relaxed)
        while state.writtenBytes < state.unwritten.count {
            let count = state.file.write(state.unwritten[state.writtenBytes...], isPatient: isPatient)
            if count > 0 {
                state.writtenBytes += count
            } else if errno != EINTR {
                noteFailure(String(cString: strerror(errno)))
                let whole = state.unwritten[..<state.writtenBytes].lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0
                state.unwritten.removeFirst(whole)
                state.writtenBytes -= whole
                return
            }
        }
        state.unwritten = []
        state.writtenBytes = 0
        guard failing.exchange(false, ordering: .relaxed) else { return }
        logger.info("the audit log is written again", metadata: ["lines-lost": "\(state.lostLines)"])
    }

    private func noteFailure(_ reason: String) {
        guard !failing.exchange(true, ordering: .relaxed) else { return }
        let effect = options.onFailure == .stop ? "refuses clients until it can" : "goes on without it"
        logger.error(
            "the audit log cannot be written; this member \(effect) (--audit-on-failure)",
            metadata: ["path": "\(options.path)", "reason": "\(reason)"])
    }
}

/// A file, or a pipe or socket whose reader may stall.
private final class AuditFile: Sendable {
    private let descriptor: Int32
    private let isRegular: Bool
    /// Whether it was a file without content when it was opened.
    let isEmpty: Bool

    private static let stallMilliseconds: Int32 = 500

    init(_ path: String) throws(ConfigurationError) {
        let standard = ["stdout": STDOUT_FILENO, "-": STDOUT_FILENO, "stderr": STDERR_FILENO][path]
        let descriptor =
            standard.map { fcntl($0, F_DUPFD_CLOEXEC, 0) }
            ?? open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NONBLOCK, 0o600)
        var status = stat()
        guard descriptor >= 0, fstat(descriptor, &status) == 0 else {
            throw ConfigurationError("--audit-log: \(path) cannot be opened: \(String(cString: strerror(errno)))")
        }
        self.descriptor = descriptor
        isRegular = status.st_mode & S_IFMT == S_IFREG
        isEmpty = isRegular && status.st_size == 0
    }

    deinit { close(descriptor) }

    func synchronize() { fdatasync(descriptor) }

    /// As the system call, but a stalled reader is an error. Other processes share standard output, so it cannot be
    /// made non-blocking. Instead, this writes only what a pipe that is ready takes at once.
    /// - Parameter isPatient: wait a moment for the reader.
    func write(_ bytes: ArraySlice<UInt8>, isPatient: Bool) -> Int {
        var wanted = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
        errno = EAGAIN
        guard isRegular || poll(&wanted, 1, isPatient ? Self.stallMilliseconds : 0) > 0 else { return -1 }
        return bytes.prefix(isRegular ? .max : Int(PIPE_BUF)).withUnsafeBytes {
            Glibc.write(descriptor, $0.baseAddress, $0.count)
        }
    }
}
