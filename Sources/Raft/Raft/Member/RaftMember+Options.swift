import Logging
import RaftCore
import RaftRuntime
import Synchronization

extension RaftMember {
    /// Changes options while the member runs.
    ///
    ///     try await member.changeOptions { options in
    ///         options.snapshotEntries = 50_000
    ///         options.maxPendingRequests = 10_000
    ///     }
    ///
    /// Either all changes apply or none. When it returns, every later request uses the new options, and ``options``
    /// shows them. When it throws, nothing has changed.
    ///
    /// Options about time should be the same on all members, so call this on each of them. No answer is wrong in the
    /// meantime. To avoid unnecessary elections, increase ``RaftOptions/electionTimeout`` on all members before
    /// ``RaftOptions/heartbeatInterval``, and reduce them in the opposite order.
    ///
    /// The new options belong to this object and are not stored. Pass the same ones to the next member that starts with
    /// the directory.
    ///
    /// - Parameter body: changes the current options. It may be called again if another change came in between, so it
    ///   should do nothing else.
    /// - Throws: ``RaftError/optionIsFixed(_:)``, ``RaftError/invalidOptions(_:)``, ``RaftError/notRunning``.
    public func changeOptions(_ body: (inout RaftOptions) -> Void) async throws(RaftError) {
        let running = try requireRunning()
        while true {
            let (old, version) = settings.withLock { ($0.value, $0.version) }
            var new = old
            body(&new)
            if let fixed = new.fixedOption(comparedWith: old) { throw .optionIsFixed(fixed) }
            if let reason = new.inconsistency { throw .invalidOptions(reason) }
            let start = running.node.options
            if let reason = new.nodeOptions(over: start).inconsistency(replacing: old.nodeOptions(over: start)) {
                throw .invalidOptions(reason)
            }
            let isNewest = settings.withLock { settings in
                guard settings.version == version else { return false }
                settings.value = new
                settings.version += 1
                snapshotPolicy.change(entries: new.snapshotEntries, bytes: new.snapshotBytes)
                return true
            }
            guard isNewest else { continue }
            // In a task of its own, which cannot be cancelled: the options must take effect everywhere even if the
            // caller has given up.
            let told = await Task { () -> Result<Void, RaftError> in
                do throws(RaftError) { return .success(try await self.tell(running)) } catch { return .failure(error) }
            }.value
            try told.get()
            logger.info("options changed")
            return
        }
    }

    /// Sends the newest options to the stages. The lock ensures that changes arrive in the order in which they were
    /// made.
    private func tell(_ running: Running) async throws(RaftError) {
        let conclusion: OptionsConclusion
        do throws(RaftError) {
            conclusion = try await optionChanges.ask { ticket in
                settings.withLock {
                    running.node.change($0.value.nodeOptions(over: running.node.options), ticket: ticket)
                }
            }
        } catch {
            throw await explained(error)
        }
        if case .refused(let reason) = conclusion { throw .invalidOptions(reason) }
    }
}

extension FixedOption: CustomStringConvertible {
    public var description: String { "\(rawValue) does not change while a member runs: \(remedy)" }
}

extension RaftOptions {
    /// The first option that differs from the current ones and cannot change while the member runs.
    func fixedOption(comparedWith old: RaftOptions) -> FixedOption? {
        if clusterName != old.clusterName { return .clusterName }
        if readMode != old.readMode { return .readMode }
        if segmentBytes != old.segmentBytes { return .segmentBytes }
        // The core counts a lease in ticks, which are heartbeats. So the lease depends on both times.
        guard readMode == .lease else { return nil }
        if heartbeatInterval != old.heartbeatInterval { return .heartbeatInterval }
        if electionTimeout != old.electionTimeout { return .electionTimeout }
        return nil
    }
}
