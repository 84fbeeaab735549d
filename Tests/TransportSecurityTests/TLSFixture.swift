import Certificates
import Foundation
import Logging
import NIOCore
import NIOPosix
import Synchronization
import TestSupport

@testable import TransportSecurity

/// A port that answers over TLS with whom the client's certificate names, and what it logs.
final class TLSFixture: Sendable {
    let log = LogLines()
    let server: TLSServer
    private let channel: any Channel

    var port: Int { channel.localAddress?.port ?? 0 }

    init(_ settings: TLSSettings, mayBePlain: Bool = false) async throws {
        let server = try TLSServer(settings, endpoint: "client", logger: log.logger)
        self.server = server
        channel = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try server.accept(channel, mayBePlain: mayBePlain)
                    try channel.pipeline.syncOperations.addHandler(NameHandler())
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
    }

    func stop() async throws { try await channel.close() }

    /// What the server answers, or why there is no answer.
    func ask(_ settings: TLSSettings, host: String? = nil, speaksHTTP2: Bool = false) async throws -> String {
        let client = try TLSClient(settings)
        let answer = MultiThreadedEventLoopGroup.singleton.any().makePromise(of: String.self)
        let connection = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try client.secure(channel, host: host, speaksHTTP2: speaksHTTP2)
                    try channel.pipeline.syncOperations.addHandler(AnswerHandler(answer))
                }
            }
            .connect(host: "127.0.0.1", port: port).get()
        defer { connection.close(promise: nil) }
        return try await answer.futureResult.get()
    }
}

private final class NameHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let subject = RemoteClient(context.channel).certificate
        let answer = subject.map { "certificate of \($0.commonName)" } ?? "no certificate"
        context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: answer + "\n")), promise: nil)
    }
}

private final class AnswerHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let answer: EventLoopPromise<String>

    init(_ answer: EventLoopPromise<String>) { self.answer = answer }

    func channelActive(context: ChannelHandlerContext) {
        context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: "Who am I?")), promise: nil)
        context.fireChannelActive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        answer.succeed(String(String(buffer: unwrapInboundIn(data)).dropLast()))
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { answer.succeed("\(error)") }

    func channelInactive(context: ChannelHandlerContext) { answer.succeed("closed") }
}

/// Lines of a log, as one text each.
final class LogLines: LogHandler, Sendable {
    private let kept = Mutex<[String]>([])

    var logger: Logger { Logger(label: "test") { _ in self } }

    var all: [String] { kept.withLock { $0 } }

    /// Waits for one that has the words.
    func line(with words: String) async throws -> String? {
        for _ in 0..<200 {
            if let line = all.last(where: { $0.contains(words) }) { return line }
            try await Task.sleep(for: .milliseconds(10))
        }
        return nil
    }

    func log(event: LogEvent) {
        let metadata = (event.metadata ?? [:]).map { "\($0.key)=\($0.value)" }.sorted().joined(separator: " ")
        kept.withLock { $0.append("\(event.level) \(event.message) \(metadata)") }
    }

    subscript(metadataKey _: String) -> Logger.Metadata.Value? {
        get { nil }
        set {}
    }
    var metadata: Logger.Metadata {
        get { [:] }
        set {}
    }
    var logLevel: Logger.Level {
        get { .debug }
        set {}
    }
}
