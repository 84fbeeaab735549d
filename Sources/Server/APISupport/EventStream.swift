package import HTTPServer
package import NIOCore
import Replica
package import StoreAccess

/// An answer of the type `text/event-stream` that stays open as long as the client listens.
///
/// It takes one of the places for open streams, and sends the head, the heartbeats and the end. The events come from
/// its user. Use it on its event loop.
package final class EventStream: HTTPStreamReceiver, LongCall, EventReader {
    package let client: StoreClient
    /// Who listens.
    package let caller: Caller
    private let answer: any HTTPStreamAnswer
    private let open: OpenCalls
    private let limits: HTTPAPILimits
    private var hasPlace = false
    private var hasBegun = false
    package private(set) var isOver = false
    private var heartbeat: RepeatedTask?
    private var release: (() -> Void)?
    /// The number of bytes that were written since the client's socket was full.
    private var unreadBytes = 0
    private var drained: (() -> Void)?

    package init(
        _ answer: any HTTPStreamAnswer, open: OpenCalls, _ client: StoreClient, as caller: Caller,
        limits: HTTPAPILimits = HTTPAPILimits()
    ) {
        self.answer = answer
        self.open = open
        self.client = client
        self.caller = caller
        self.limits = limits
    }

    package var eventLoop: any EventLoop { answer.eventLoop }
    package var needsLeader: Bool { false }

    // MARK: The beginning

    /// Takes one of the places for open streams.
    /// - Returns: false if there is none; then the client has already got an error.
    package func enter() -> Bool {
        guard open.enter() else {
            refuse(.tooManyRequests)
            return false
        }
        hasPlace = true
        return client.watches.add(self, as: caller)
    }

    /// Answers with an error instead of a stream.
    package func refuse(_ error: APIError) { refuse(error.response) }

    package func refuse(_ response: HTTPResponse) {
        guard !isOver else { return }
        letGo()
        answer.respond(response)
    }

    /// - Parameters:
    ///   - revision: the events that follow are later than this.
    ///   - beat: called with each heartbeat.
    ///   - release: called once, when no more events are needed.
    package func begin(at revision: Int64, beat: @escaping () -> Void = {}, release: @escaping () -> Void) {
        hasBegun = true
        self.release = release
        answer.begin(
            status: 200,
            fields: [
                ("content-type", "text/event-stream"), ("cache-control", "no-cache"), ("x-accel-buffering", "no"),
                ("x-content-type-options", "nosniff"),
            ] + RevisionField.fields(revision))
        write(ServerSentEvents.begin(reconnectTime: limits.reconnectTime))
        let held = NIOLoopBound((self, beat), eventLoop: eventLoop)
        heartbeat = eventLoop.scheduleRepeatedTask(
            initialDelay: limits.heartbeatInterval, delay: limits.heartbeatInterval
        ) { _ in
            let (stream, beat) = held.value
            guard stream.answer.isWritable else { return }
            stream.write(ServerSentEvents.heartbeat)
            beat()
        }
    }

    package func write(_ text: ByteBuffer) {
        answer.write(text)
        if !answer.isWritable { unreadBytes += text.readableBytes }
    }

    // MARK: The end

    package func end(_ error: StoreError) {
        if hasBegun { finish() } else { refuse(APIError(ofWait: error)) }
    }

    package func finish() {
        guard !isOver else { return }
        letGo()
        answer.end()
    }

    private func letGo() {
        guard !isOver else { return }
        isOver = true
        if hasPlace { open.leave() }
        client.watches.remove(self)
        heartbeat?.cancel()
        heartbeat = nil
        drained = nil
        let release = self.release
        self.release = nil
        release?()
    }

    // MARK: From the client

    package func onBody(_ part: ByteBuffer) {}
    package func onBodyEnd() {}
    package func onCancel() { letGo() }

    package func onWritable() {
        unreadBytes = 0
        let body = drained
        drained = nil
        body?()
    }

    // MARK: The reader

    /// The number of waiting bytes, without those in the socket's queue. For the queue, only its state is known: full
    /// or not.
    package var pendingBytes: Int {
        answer.isWritable ? 0 : max(unreadBytes, client.watches.options.limits.drainedBytes + 1)
    }

    package func whenPendingBytes(atMost bytes: Int, _ body: @escaping () -> Void) {
        if answer.isWritable { body() } else { drained = body }
    }
}

extension HTTPRequest {
    /// The last event that a browser has received, which it sends when it reconnects to the same address.
    package func lastEventID() throws(APIError) -> Int64? {
        guard let last = field("last-event-id"), !last.isEmpty else { return nil }
        guard let revision = QueryItems.number(last.utf8), revision < .max else {
            throw .badRequest("Last-Event-ID is the id of an event: a revision")
        }
        return revision
    }
}
