import CLMDB
import CProcess
import Synchronization

#if canImport(Glibc)
    import Glibc
#else
    import Musl
#endif

/// Ends this run of the program when a damaged file, or a failing disk, is noticed after the file was opened.
///
/// A server restarts, to repair itself (decision 0036). Otherwise the process prints one line that says which file is
/// damaged, and exits with status 1.
///
/// Reads cannot throw, and any answer would be wrong. A crash would be worse: its backtrace names functions of LMDB
/// instead of the cause, and a core dump would contain the data.
enum LMDBDamage {
    private static func message(_ path: String, _ what: String) -> String { "the state in \(path) is damaged: \(what)" }

    static func stop(_ path: String, _ what: String) -> Never { unsafe martlet_restart_or_exit(message(path, what)) }

    /// Replaces LMDB's handler for failed assertions, which would abort the process.
    static func setAssertionHandler(_ environment: OpaquePointer) {
        _ = unsafe mdb_env_set_assert(environment) { environment, what in
            var path: UnsafePointer<CChar>? = nil
            unsafe mdb_env_get_path(environment, &path)
            unsafe LMDBDamage.stop(
                path.map { unsafe String(cString: $0) } ?? "?",
                what.map { unsafe "LMDB's \(String(cString: $0)) does not hold" } ?? "an assertion of LMDB failed")
        }
    }

    // MARK: SIGBUS

    // SIGBUS is raised when a page of a mapped file is read that the disk cannot deliver, or that lies behind the end
    // of the file.

    private static let mapsMax = 64

    @safe private struct Registry: @unchecked Sendable {
        var isHandled = false
        var texts: [String: UnsafeRawBufferPointer] = unsafe [:]
    }
    private static let registry = Mutex(Registry())

    /// Makes the signal handler responsible for a map. If there are too many maps, it does nothing.
    static func register(base: UInt, bytes: Int, path: String) {
        registry.withLock { registry in
            if !registry.isHandled {
                installHandler()
                registry.isHandled = true
            }
            guard let maps = unsafe lmdbMaps, let free = (0..<mapsMax).first(where: { unsafe maps[$0].base == 0 })
            else { return }
            let text: UnsafeRawBufferPointer
            if let known = unsafe registry.texts[path] {
                unsafe text = unsafe known
            } else {
                let reason = "its file cannot be read (SIGBUS): it is cut short, or the disk fails"
                let line = Array(message(path, reason).utf8) + [0]
                let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: line.count, alignment: 1)
                unsafe copy.copyBytes(from: line)
                unsafe text = UnsafeRawBufferPointer(copy)
                unsafe registry.texts[path] = unsafe text
            }
            unsafe maps[free].text = unsafe text
            unsafe maps[free].bytes = UInt(bytes)
            unsafe maps[free].base = base
        }
    }

    static func unregister(base: UInt) {
        registry.withLock { _ in
            guard let maps = unsafe lmdbMaps else { return }
            for place in 0..<mapsMax where unsafe maps[place].base == base { unsafe maps[place].base = 0 }
        }
    }

    private static func installHandler() {
        let maps = UnsafeMutablePointer<FaultMap>.allocate(capacity: mapsMax)
        unsafe maps.initialize(
            repeating: FaultMap(base: 0, bytes: 0, text: UnsafeRawBufferPointer(start: nil, count: 0)), count: mapsMax)
        unsafe lmdbMaps = unsafe maps
        #if canImport(Glibc)
            var action = sigaction()
            unsafe action.__sigaction_handler.sa_sigaction = { _, information, _ in
                let address = unsafe UInt(bitPattern: information?.pointee._sifields._sigfault.si_addr)
                LMDBDamage.explain(address)
                // The address is not in one of our maps. Restore the previous handler: it gets the signal when the
                // instruction is retried.
                unsafe sigaction(SIGBUS, &actionBefore, nil)
            }
            action.sa_flags = SA_SIGINFO | SA_ONSTACK
            unsafe sigaction(SIGBUS, &action, &actionBefore)
        #endif
    }

    /// Called in the signal handler, so it must not allocate or lock. It does not return if the address is in one of
    /// our maps.
    private static func explain(_ address: UInt) {
        guard let maps = unsafe lmdbMaps else { return }
        var place = 0
        while place < mapsMax {
            let map = unsafe maps[place]
            if map.base != 0, address &- map.base < map.bytes {
                unsafe martlet_restart_or_exit(map.text.baseAddress!.assumingMemoryBound(to: CChar.self))
            }
            place += 1
        }
    }
}

/// A mapped file, in the form that the signal handler reads.
@safe private struct FaultMap {
    /// 0 if the entry is free.
    var base: UInt
    var bytes: UInt
    /// Never freed, because the handler may be reading it.
    var text: UnsafeRawBufferPointer
}

/// Set once, before the handler is installed.
nonisolated(unsafe) private var lmdbMaps: UnsafeMutablePointer<FaultMap>? = nil
#if canImport(Glibc)
    nonisolated(unsafe) private var actionBefore = sigaction()
#endif
