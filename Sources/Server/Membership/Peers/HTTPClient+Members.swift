import Encodings
import Foundation
package import HTTPClient
package import MartletConfiguration
package import NIOCore
import NIOPosix
import ServerProcess
import SocketSupport
import Synchronization
package import TransportSecurity

/// Questions to other members, and to those who want to be one. `security` is for URLs that ask for TLS.
extension HTTPClient {
    private static func limits(_ timeout: TimeAmount) -> Limits {
        // Whoever is there takes a connection soon, an answer may take longer; a list of thousands of members fits.
        Limits(dialTimeout: .seconds(4), timeout: timeout, bodyBytesMax: 1 << 20)
    }

    package static func ask(
        _ url: ServerURL, _ request: Request, timeout: TimeAmount, by security: TLSClient?, on eventLoop: any EventLoop
    ) -> EventLoopFuture<Answer> {
        if url.isSecure, security == nil {
            return eventLoop.makeFailedFuture(Failure.unreachable("it asks for TLS, for which nothing is set up here"))
        }
        let place = HostAndPort(host: url.socketPath == nil ? url.host : "localhost", port: url.port)
        let server = Server(place, socketPath: url.socketPath, security: url.isSecure ? security : nil)
        return send(request, to: server, limits: limits(timeout), on: eventLoop)
    }

    /// Whether anybody takes connections there.
    static func touch(_ url: ServerURL, timeout: TimeAmount, on eventLoop: any EventLoop) -> EventLoopFuture<Void> {
        ClientBootstrap(group: eventLoop).connectTimeout(timeout)
            .dial(host: url.host, port: url.port, socketPath: url.socketPath, on: eventLoop)
            .flatMapError { eventLoop.makeFailedFuture(Failure.unreachable(SocketFailure.text($0))) }
            .map { $0.close(promise: nil) }
    }

    /// Blocks, until there is an answer, the time is up, or this process is told to stop; not to be called on an event
    /// loop.
    package static func ask(
        _ url: ServerURL, _ request: Request, timeout: TimeAmount, by security: TLSClient?
    ) throws(Failure) -> Answer {
        let result = Mutex<Result<Answer, any Error>?>(nil)
        let arrived = DispatchSemaphore(value: 0)
        // An event loop that stays: connecting may go on for a moment after the time is up.
        ask(url, request, timeout: timeout, by: security, on: MultiThreadedEventLoopGroup.singleton.next())
            .whenComplete { answer in
                result.withLock { $0 = answer }
                arrived.signal()
            }
        while arrived.wait(timeout: .now() + .milliseconds(100)) == .timedOut {
            if StopSignals.isDue { throw .other("this process is told to stop") }
        }
        do {
            guard let answer = try result.withLock({ $0 })?.get() else { throw Failure.closed }
            return answer
        } catch {
            throw Failure(error)
        }
    }
}
