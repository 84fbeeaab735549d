package import Logging
package import PeerTransportNIO
package import RaftCore

extension Logger {
    /// Logs an event of consensus.
    /// - Parameter name: returns the name of a member.
    package func log(_ event: TraceEvent, name: (NodeID) -> String) {
        func names(_ ids: [NodeID]) -> String { ids.map(name).joined(separator: ",") }
        switch event {
        case .becameFollower(let term, _):
            // The leader is logged when it is known, which may be later.
            info("became follower", metadata: ["term": "\(term.rawValue)"])
        case .becamePreCandidate(let term):
            info("asks whether it could win an election", metadata: ["term": "\(term.rawValue)"])
        case .becameCandidate(let term): info("became candidate", metadata: ["term": "\(term.rawValue)"])
        case .becameLeader(let term): info("became leader", metadata: ["term": "\(term.rawValue)"])
        case .steppedDownWithoutQuorum(let term):
            warning(
                "stepped down as leader: the quorum did not answer for an election timeout",
                metadata: ["term": "\(term.rawValue)"])
        case .configurationChanged(let configuration):
            info(
                "configuration changed",
                metadata: [
                    "voters": "\(names(configuration.voters))", "learners": "\(names(configuration.learners))",
                ])
        case .configurationRefused(let reason):
            warning("a configuration change was refused", metadata: ["reason": "\(reason)"])
        case .messageIgnored(let from, let term, let reason):
            debug(
                "a message was ignored",
                metadata: ["from": "\(name(from))", "term": "\(term.rawValue)", "reason": "\(reason)"])
        }
    }

    /// A function that logs the messages of the TCP transport.
    package var ofTransport: PeerTransportLog {
        { level, message, fields in
            log(
                level: Logger.Level(level), "\(message)",
                metadata: Logger.Metadata(fields.map { ($0.0, "\($0.1)") }, uniquingKeysWith: { first, _ in first }))
        }
    }
}

extension Logger.Level {
    fileprivate init(_ level: PeerTransportLogLevel) {
        self =
            switch level {
            case .debug: .debug
            case .info: .info
            case .warning: .warning
            case .error: .error
            }
    }
}

extension RaftNode.RecoveryReport {
    /// Logs a warning about a write that was interrupted, for example by a power failure.
    package func warnOfTornTail(_ logger: Logger) {
        guard tornTailBytes > 0 else { return }
        logger.warning(
            "cut an incomplete write from the log's end",
            metadata: [
                "bytes": "\(tornTailBytes)", "segment": "\(tornTailSegment)", "offset": "\(tornTailOffset)",
            ])
    }
}
