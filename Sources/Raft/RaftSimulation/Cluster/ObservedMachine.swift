package import PeerTransport
package import RaftCore
package import RaftRuntime

/// What a member's state machine does next, or has just done.
enum Observation<Result> {
    /// It applies these bytes next.
    case command(UnsafeRawBufferPointer)
    /// It has applied them, with this result.
    case applied(UnsafeRawBufferPointer, Result?, isWhole: Bool)
    /// A configuration is in force from this place on. The context comes from the proposal.
    case configuration(Configuration, context: UnsafeRawBufferPointer)
    /// A snapshot with this configuration has replaced the state.
    case installed(Configuration)
    /// Everything up to this place is durable in the state.
    case flushed
}

/// A member's state machine, with an observer.
package final class ObservedMachine<Base: NodeMachine>: NodeMachine {
    package typealias Result = Base.Result
    package typealias View = Base.View
    package typealias Staged = Base.Staged
    typealias Observer = (LogPlace, Observation<Base.Result>) -> Void

    private let base: Base
    private let observe: Observer

    init(_ base: Base, observe: @escaping Observer) {
        self.base = base
        self.observe = observe
    }

    package var applied: LogPlace { base.applied }
    package var origin: LogPlace { base.origin }
    package var configuration: Configuration { base.configuration }
    package var view: View { get throws { try base.view } }
    package func expect(_ entries: ArraySlice<Entry>) { base.expect(entries) }
    package func didPublish(_ view: View) { base.didPublish(view) }
    package var unflushedBytes: Int { base.unflushedBytes }

    package func apply(_ command: UnsafeRawBufferPointer, at place: LogPlace, isAwaited: Bool) throws -> Result {
        observe(place, .command(command))
        // For every other entry, all members compute the complete result, so that the results can be compared (etcd
        // issue 18667).
        let isWhole = isAwaited || place.index.rawValue % 2 == 0
        let result = try base.apply(command, at: place, isAwaited: isWhole)
        observe(place, .applied(command, result, isWhole: isWhole))
        return result
    }

    package func apply(_ configuration: Configuration, context: [UInt8], at place: LogPlace) throws -> Result {
        context.withUnsafeBytes { observe(place, .configuration(configuration, context: $0)) }
        return try base.apply(configuration, context: context, at: place)
    }

    package func objection(to change: ConfigurationChange, context: [UInt8]) -> Result? {
        base.objection(to: change, context: context)
    }

    package static func accepts(_ command: UnsafeRawBufferPointer) -> Bool { Base.accepts(command) }
    package static func isQuick(_ command: UnsafeRawBufferPointer) -> Bool { Base.isQuick(command) }

    package func skip(at place: LogPlace) throws {
        let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
        observe(place, .command(nothing))
        try base.skip(at: place)
        observe(place, .applied(nothing, nil, isWhole: true))
    }

    package var stamp: (any LeaderStamp)? { base.stamp }
    package func begin(now: @escaping @Sendable () -> UInt64) { base.begin(now: now) }
    package func proposals(leading term: Term?) -> MachineProposals { base.proposals(leading: term) }

    package func beginFlush() throws -> (any FlushJob)? {
        guard let job = try base.beginFlush() else { return nil }
        return ObservedFlush(job: job, observer: OneThread(self))
    }

    fileprivate func flushed(_ place: LogPlace) { observe(place, .flushed) }

    package func endFlush() throws { try base.endFlush() }
    package func doHousekeeping() throws -> Bool { try base.doHousekeeping() }
    package func makeSnapshotSource() throws -> any SnapshotSource { try base.makeSnapshotSource() }

    package func install(_ staged: Staged) throws {
        try base.install(staged)
        observe(base.applied, .installed(base.configuration))
    }

    private struct ObservedFlush: FlushJob {
        let job: any FlushJob
        let observer: OneThread<ObservedMachine<Base>>

        var applied: LogPlace { job.applied }

        func run() throws {
            try job.run()
            observer.value.flushed(job.applied)
        }
    }
}
