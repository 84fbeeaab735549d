/// A failed call to the file system: the operation, the path, and the error number.
package struct FileError: Error, Hashable, Sendable, CustomStringConvertible {
    package var operation: String
    package var path: String
    package var errno: Int32
    package var reason: String

    package init(operation: String, path: String, errno: Int32, reason: String) {
        self.operation = operation
        self.path = path
        self.errno = errno
        self.reason = reason
    }

    /// Whether the disk could not deliver stored bytes (EIO).
    package var isUnreadable: Bool { errno == 5 && operation == "pread" }

    package var description: String { "\(operation) \(path): \(reason) (errno \(errno))" }
}

/// How a file is opened.
package enum OpenMode: Sendable {
    case read
    case readWrite
    /// Creates the file; fails if it exists.
    case create
}

/// An open file. Writes have a position.
///
/// Bytes are durable only after ``synchronize()`` has returned, and the file's name only after its directory was
/// synchronized.
package protocol File: AnyObject, Sendable {
    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(FileError)
    /// Reads until the buffer is full or the file ends.
    /// - Returns: the number of bytes read.
    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: Int) throws(FileError) -> Int
    func size() throws(FileError) -> Int
    /// Extends the file to `bytes` bytes with written zeros, so that later writes inside it change no metadata.
    func fill(upTo bytes: Int) throws(FileError)
    func truncate(to bytes: Int) throws(FileError)
    /// As fdatasync: makes the bytes durable, and the size if it changed.
    func synchronize() throws(FileError)
    /// Asks the system to serve the next reads from the disk. The default implementation does nothing.
    func dropCache()
    func close()
}

extension File {
    package func dropCache() {}

    /// Up to `count` bytes from `offset` on; fewer if the file ends before.
    package func readBytes(_ count: Int, at offset: Int) throws(FileError) -> [UInt8] {
        var failure: FileError?
        let bytes = [UInt8](unsafeUninitializedCapacity: count) { buffer, initialized in
            do throws(FileError) {
                initialized = try read(into: UnsafeMutableRawBufferPointer(buffer), at: offset)
            } catch {
                failure = error
            }
        }
        if let failure { throw failure }
        return bytes
    }
}

/// A held lock on a file; it ends with ``release()`` or with the process.
package protocol FileLock: AnyObject, Sendable {
    func release()
}

/// The file system operations that the log and the data directory need. Paths are separated by "/".
package protocol FileSystem: Sendable {
    func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File
    /// Names in a directory, sorted.
    func list(_ directory: String) throws(FileError) -> [String]
    func exists(_ path: String) -> Bool
    /// Creates a directory and its missing parents with mode 0700, and makes them durable. An existing directory is
    /// left as it is.
    func createDirectory(_ path: String) throws(FileError)
    func rename(_ old: String, to new: String) throws(FileError)
    func removeFile(_ path: String) throws(FileError)
    /// Removes a directory and everything in it.
    func removeTree(_ path: String) throws(FileError)
    /// Makes creations, renames and removals in the directory durable.
    func synchronizeDirectory(_ path: String) throws(FileError)
    /// Takes an exclusive advisory lock; nil if somebody else holds it.
    func lock(_ path: String) throws(FileError) -> (any FileLock)?
}

extension FileSystem {
    /// The bytes of a small file; nil if it does not exist.
    package func contents(of path: String) throws(FileError) -> [UInt8]? {
        guard exists(path) else { return nil }
        let file = try open(path, .read)
        defer { file.close() }
        return try file.readBytes(file.size(), at: 0)
    }

    /// Creates or replaces a small file, atomically and durably.
    /// - Parameter contents: gets the path of the new file, which is still empty.
    package func replace(_ name: String, in directory: String, with contents: (String) -> [UInt8]) throws(FileError) {
        let new = "\(directory)/\(name).new"
        // An interrupted write may have left this file.
        if exists(new) { try removeFile(new) }
        let file = try open(new, .create)
        defer { file.close() }
        let written: Result<Void, FileError> = contents(new).withUnsafeBytes { bytes in
            Result { () throws(FileError) in try file.write(bytes, at: 0) }
        }
        try written.get()
        try file.synchronize()
        try rename(new, to: "\(directory)/\(name)")
        try synchronizeDirectory(directory)
    }
}
