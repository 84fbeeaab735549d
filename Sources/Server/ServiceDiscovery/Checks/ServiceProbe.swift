import Encodings
import HTTP2
import HTTPClient
import MVCC
import NIOCore
import NIOPosix
import SocketSupport
import TransportSecurity

/// One check of one instance. Whatever is at the other end, there is an outcome in time, and no more of its bytes are
/// read than an answer may have.
enum ServiceProbe {
    enum Outcome: Hashable, Sendable {
        case passed
        case failed(String)
    }

    static func run(
        _ check: ServiceCheck, host: String, port: UInt16, on eventLoop: any EventLoop
    ) -> EventLoopFuture<Outcome> {
        let timeout = TimeAmount.milliseconds(check.timeoutMilliseconds)
        let outcome = eventLoop.makePromise(of: Outcome.self)
        let late = Outcome.failed("no answer within \(JSONReading.text(milliseconds: check.timeoutMilliseconds))")
        let timer = eventLoop.scheduleTask(in: timeout) { outcome.succeed(late) }
        outcome.futureResult.whenComplete { _ in timer.cancel() }
        let place = HostAndPort(host: host, port: Int(port))
        let security = check.tls.map { $0 == .verify ? TLSClient.trustingSystem : .trustingAnybody }
        switch check.kind {
        case .tcp: connect(place, timeout, eventLoop, outcome)
        case .http(let path): askHTTP(path, place, security, timeout, eventLoop, outcome)
        case .grpc(let service): askGRPC(service, place, security, timeout, eventLoop, outcome)
        }
        return outcome.futureResult
    }

    private static func connect(
        _ place: HostAndPort, _ timeout: TimeAmount, _ eventLoop: any EventLoop, _ outcome: EventLoopPromise<Outcome>
    ) {
        let connecting = ClientBootstrap(group: eventLoop)
            .connectTimeout(timeout)
            .dial(host: place.host, port: place.port, on: eventLoop)
        connecting.whenSuccess { channel in
            outcome.succeed(.passed)
            channel.close(promise: nil)
        }
        connecting.whenFailure { outcome.succeed(.failed(SocketFailure.text($0))) }
    }

    // MARK: HTTP

    private static func askHTTP(
        _ path: String, _ place: HostAndPort, _ security: TLSClient?, _ timeout: TimeAmount,
        _ eventLoop: any EventLoop, _ outcome: EventLoopPromise<Outcome>
    ) {
        let limits = HTTPClient.Limits(dialTimeout: timeout, timeout: timeout, bodyBytesMax: nil)
        let request = HTTPClient.Request(target: path, accept: "*/*", userAgent: "martlet-check")
        HTTPClient.send(request, to: .init(place, security: security), limits: limits, on: eventLoop).whenComplete {
            result in
            switch result {
            case .success(let answer) where (200..<300).contains(answer.status): outcome.succeed(.passed)
            case .success(let answer): outcome.succeed(.failed("HTTP status \(answer.status)"))
            case .failure(HTTPClient.Failure.closed):
                outcome.succeed(.failed("the connection was closed without an answer"))
            case .failure(let error): outcome.succeed(.failed("\(error)"))
            }
        }
    }

    // MARK: gRPC

    private static func askGRPC(
        _ service: String, _ place: HostAndPort, _ security: TLSClient?, _ timeout: TimeAmount,
        _ eventLoop: any EventLoop, _ outcome: EventLoopPromise<Outcome>
    ) {
        var options = GRPCClientConnection.Options()
        options.security = security
        options.connectTimeout = timeout
        options.messageBytesMax = DiscoveryLimits.checkAnswerBytesMax
        let connecting = GRPCClientConnection.connect(
            host: place.host, port: place.port, on: eventLoop, options: options)
        connecting.whenFailure { outcome.succeed(.failed(SocketFailure.text($0))) }
        connecting.whenSuccess { connection in
            connection.unary("/grpc.health.v1.Health/Check", request(of: service), timeout: timeout) { result in
                switch result {
                case .success(let message): outcome.succeed(judge(message))
                case .failure(let status): outcome.succeed(.failed("gRPC status \(status.code): \(status.message)"))
                }
            }
        }
        outcome.futureResult.whenComplete { _ in connecting.whenSuccess { $0.close() } }
    }

    /// HealthCheckRequest: field 1, the service.
    private static func request(of service: String) -> ByteBuffer {
        guard !service.isEmpty else { return ByteBuffer() }
        // At most 255 bytes: two of a varint.
        let count = service.utf8.count
        let length: [UInt8] = count < 0x80 ? [UInt8(count)] : [UInt8(count & 0x7f | 0x80), UInt8(count >> 7)]
        return ByteBuffer(bytes: [0x0a] + length + Array(service.utf8))
    }

    /// HealthCheckResponse: field 1, the status, of which 1 is SERVING. Nothing else is known in it.
    private static func judge(_ message: ByteBuffer) -> Outcome {
        let bytes = Array(message.readableBytesView)
        if bytes == [0x08, 0x01] { return .passed }
        let names: [[UInt8]: String] = [[]: "UNKNOWN", [0x08, 0x00]: "UNKNOWN", [0x08, 0x02]: "NOT_SERVING"]
        return .failed("the health service answers \(names[bytes] ?? "something else than SERVING")")
    }
}
