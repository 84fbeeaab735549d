/// Commits applied writes to the engine, at the same time as all other work.
final class FlushStage<Machine: NodeMachine>: Stage {
    typealias Input = any FlushJob

    struct Outlets: Sendable {
        var apply: any Mailbox<ApplyInput<Machine>>
        var consensus: any Mailbox<ConsensusInput<Machine>>
        var published: PublishedState<Machine.View>
        var world: any World
    }

    private let options: NodeOptions
    private let outlets: Outlets
    /// A job that the disk has refused. The apply stage sends no other one meanwhile.
    private var refused: (job: any FlushJob, retryAt: UInt64)?

    init(options: NodeOptions, outlets: Outlets) {
        self.options = options
        self.outlets = outlets
    }

    var wakeAt: UInt64? { refused?.retryAt }

    func process(_ inputs: inout [any FlushJob], now: UInt64) {
        if let refused, now >= refused.retryAt { run(refused.job) }
        for job in inputs { run(job) }
    }

    private func run(_ job: any FlushJob) {
        let isRepeated = refused.take() != nil
        let start = outlets.world.now()
        do {
            try job.run()
            outlets.published.engineCommits.record(outlets.world.now() - start)
            if isRepeated { outlets.consensus.post(.engineFault(nil)) }
            outlets.apply.post(.flushed)
        } catch let fault as DiskFault where options.outlastsDiskFaults {
            if !isRepeated { outlets.consensus.post(.engineFault(fault.description)) }
            // A large job fails only after most of its work, and must not keep a processor busy.
            let end = outlets.world.now()
            refused = (job, end + max(options.diskRetryNanoseconds, 4 * (end - start)))
        } catch {
            outlets.apply.post(.failed(NodeFailure(part: .engine, reason: "\(error)")))
        }
    }
}
