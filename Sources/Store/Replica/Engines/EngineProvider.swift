import MVCC
package import StorageEngine

/// Manages a member's engine, and replaces it with a received snapshot.
package protocol EngineProvider: AnyObject, Sendable {
    /// Opens the current engine, or creates an empty one. It also removes the remains of an interrupted installation.
    func openCurrent() throws -> any StorageEngine
    /// Creates an empty engine beside the current one, for an arriving snapshot.
    func makeStaging() throws -> StagedEngine
    /// Replaces the current engine with a staged one, atomically and durably, and opens it.
    func install(_ staged: StagedEngine) throws -> any StorageEngine
    /// Removes a staged engine that is not needed.
    func discard(_ staged: StagedEngine)
    /// Tells the operator about the progress of a conversion.
    func report(_ event: EngineMove.Event)
}

extension EngineProvider {
    package func report(_ event: EngineMove.Event) {}

    /// Copies a state of an older format to a staged engine; nil if it has the current format.
    func migrated(_ old: any StorageEngine) throws -> StagedEngine? {
        guard try State.needsMigration(old) else { return nil }
        let staged = try makeStaging()
        do {
            report(.migrationBegan)
            var copied = EngineMove.Rows()
            try State.migrate(from: old, to: staged.engine) { changes, bytes in
                let isNews = bytes / EngineMove.bytesPerEvent > copied.bytes / EngineMove.bytesPerEvent
                (copied.count, copied.bytes) = (UInt64(changes), bytes)
                if isNews { report(.copied(copied)) }
            }
            report(.migrationEnded(copied))
            return staged
        } catch {
            discard(staged)
            throw error
        }
    }
}

/// An engine that is being filled, with the provider's name for it.
package struct StagedEngine: Sendable {
    package var name: String
    package var engine: any StorageEngine

    package init(name: String, engine: any StorageEngine) {
        self.name = name
        self.engine = engine
    }
}
