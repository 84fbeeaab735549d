import Glibc
package import Platform
import Synchronization

/// A file descriptor. It is closed by ``close()``, or with the last reference to this object.
package final class POSIXFile: File {
    /// -1 after closing, so that a second `close` cannot close a descriptor that was reused in the meantime.
    private let descriptor: Atomic<Int32>
    private let path: String

    init(descriptor: Int32, path: String) {
        self.descriptor = Atomic(descriptor)
        self.path = path
    }

    deinit { close() }

    package func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(FileError) {
        guard let base = bytes.baseAddress else { return }
        let descriptor = descriptor.load(ordering: .relaxed)
        var done = 0
        while done < bytes.count {
            let count = pwrite(descriptor, base + done, bytes.count - done, offset + done)
            if count > 0 {
                done += count
            } else if count == 0 {
                // POSIX allows a write of more than zero bytes to return 0 only on special devices. Retrying would
                // never end.
                throw FileError.code(EIO, "pwrite", path)
            } else if errno != EINTR {
                throw FileError.last("pwrite", path)
            }
        }
    }

    package func read(into buffer: UnsafeMutableRawBufferPointer, at offset: Int) throws(FileError) -> Int {
        guard let base = buffer.baseAddress else { return 0 }
        let descriptor = descriptor.load(ordering: .relaxed)
        var done = 0
        while done < buffer.count {
            let count = pread(descriptor, base + done, buffer.count - done, offset + done)
            if count > 0 {
                done += count
            } else if count == 0 {
                break
            } else if errno != EINTR {
                throw FileError.last("pread", path)
            }
        }
        return done
    }

    package func size() throws(FileError) -> Int {
        var status = stat()
        guard fstat(descriptor.load(ordering: .relaxed), &status) == 0 else { throw FileError.last("fstat", path) }
        return Int(status.st_size)
    }

    /// Writes zeros instead of reserving blocks with `fallocate`. When a reserved block is first written, the file
    /// system must convert it in its journal, and that makes fdatasync slower than it is for a write that appends.
    package func fill(upTo bytes: Int) throws(FileError) {
        var end = try size()
        guard end < bytes else { return }
        // Linux caches a large write as one unit, and goes through all blocks of a unit at each later fdatasync.
        let chunk = min(bytes - end, 32 << 10)
        let zeros = UnsafeMutableRawBufferPointer.allocate(byteCount: chunk, alignment: 4096)
        defer { zeros.deallocate() }
        if let base = zeros.baseAddress { memset(base, 0, chunk) }
        while end < bytes {
            let count = min(chunk, bytes - end)
            try write(UnsafeRawBufferPointer(rebasing: zeros[..<count]), at: end)
            end += count
        }
    }

    package func truncate(to bytes: Int) throws(FileError) {
        while ftruncate(descriptor.load(ordering: .relaxed), bytes) != 0 {
            guard errno == EINTR else { throw FileError.last("ftruncate", path) }
        }
    }

    /// Retries only after a signal. After any other failure, the earlier writes must count as lost: Linux marks the
    /// pages as clean, so a second fdatasync would succeed without the data ("Can Applications Recover from fsync
    /// Failures?", ATC 2020).
    package func synchronize() throws(FileError) {
        while fdatasync(descriptor.load(ordering: .relaxed)) != 0 {
            guard errno == EINTR else { throw FileError.last("fdatasync", path) }
        }
    }

    package func dropCache() { posix_fadvise(descriptor.load(ordering: .relaxed), 0, 0, POSIX_FADV_DONTNEED) }

    package func close() {
        let open = descriptor.exchange(-1, ordering: .acquiringAndReleasing)
        // No retry after EINTR: Linux has already released the descriptor.
        if open >= 0 { _ = Glibc.close(open) }
    }
}

/// Uses flock: the lock belongs to the open file, so it always ends with the process.
final class POSIXFileLock: FileLock {
    private let descriptor: Atomic<Int32>

    init(descriptor: Int32) { self.descriptor = Atomic(descriptor) }

    deinit { release() }

    func release() {
        let open = descriptor.exchange(-1, ordering: .acquiringAndReleasing)
        if open >= 0 { _ = Glibc.close(open) }
    }
}
