import APISupport
import ClusterChanges
import Encodings
import Foundation
package import HTTPServer
import MartletClient
package import NIOCore
package import RaftCore
import RaftRuntime
package import Replica
package import StoreAccess

/// The admin calls of Riot (the later ones are ``RiotAdminRoutes``), and what Martlet adds: all members at
/// a glance, a replacement, a snapshot. `Documentation/joining.md` has what is different from the source.
package struct AdminRoutes: Sendable {
    package let joins: JoinService
    /// For how long a member has not answered; nil while it does.
    package let silence: @Sendable (NodeID) -> TimeAmount?

    package init(joins: JoinService, silence: @escaping @Sendable (NodeID) -> TimeAmount?) {
        self.joins = joins
        self.silence = silence
    }

    package var store: LocalStore { joins.changes.store }

    package func register(in router: inout HTTPRouter) {
        question("/admin/status", in: &router) { _ in AdminAnswer(results: .text(role)) }
        question("/admin/peer", in: &router) { view in
            AdminAnswer(results: .list(view.members.flatMap(\.peerURLs).map(Self.hostAndPort)))
        }
        question("/admin/leader", in: &router) { view in
            leader(in: view)?.peerURLs.first.map { AdminAnswer(results: .text(Self.hostAndPort($0))) } ?? .noLeader
        }
        question("/admin/lrpc", in: &router) { view in
            leader(in: view)?.clientURLs.first.map { AdminAnswer(results: .text(Self.hostAndPort($0))) } ?? .noLeader
        }
        router.on(["POST"], "/admin/join", store.only(.root, refusal: AdminAnswer.refusal) { join($0, $1, $2) })
        router.on(["DELETE"], "/admin/remove", store.only(.root, refusal: AdminAnswer.refusal) { remove($0, $1, $2) })
        let members = store.only(.users, refusal: JoinRoutes.refusal) { _, _, respond in respond(.json(report)) }
        router.on(["GET"], MembersReport.path, members)
        let replace = store.only(.root, refusal: JoinRoutes.refusal) { request, eventLoop, respond in
            JoinRoutes.answer(request, ReplaceQuestion.self, respond) { question, respond in
                joins.asked(by: request.caller).replace(question, on: eventLoop, respond)
            }
        }
        router.on(["POST"], "/admin/replace", replace)
        router.on(["GET"], "/admin/snapshot") { [store] request, answer in
            AdminSnapshot(answer, store, as: request.caller)
        }
        router.on(["GET", "HEAD", "POST", "PUT", "DELETE", "PATCH"], below: "/admin/") { request, _, respond in
            let answer = AdminAnswer(
                results: .text("unknown command \(request.path)"), code: .unknownCommand, status: 404)
            respond(answer.response(since: .now()))
        }
        RiotAdminRoutes(admin: self).register(in: &router)
    }

    // MARK: Questions

    private func question(
        _ path: String, in router: inout HTTPRouter, _ answer: @escaping @Sendable (ClusterView) -> AdminAnswer
    ) {
        let handler = store.only(.users, refusal: AdminAnswer.refusal) { [store] _, _, respond in
            let began = NIODeadline.now()
            respond(answer(store.cluster).response(since: began))
        }
        router.on(["GET"], path, handler)
    }

    package var role: String {
        let status = store.status
        if status.isLearner || status.isJoining { return "Learner" }
        return switch status.role {
        case .leader: "Leader"
        case .follower: "Follower"
        case .candidate, .preCandidate: "Candidate"
        }
    }

    package func leader(in view: ClusterView) -> Member? {
        guard let leader = store.status.leader else { return nil }
        return view.members.first { $0.id == leader }
    }

    static func hostAndPort(_ url: String) -> String {
        url.firstRange(of: "://").map { String(url[$0.upperBound...]) } ?? url
    }

    var report: MembersReport {
        let view = store.cluster
        return MembersReport(
            view, asked: store.memberID, leader: store.status.leader, silence: silence)
    }

    // MARK: Changes

    /// `{"ip": "127.0.0.1", "port": "12003"}`; Riot's configuration has its ports as numbers, so a number is taken too.
    private struct Place: Decodable {
        var url: String

        private enum Key: String, CodingKey { case ip, port }

        init(from decoder: any Decoder) throws {
            let values = try decoder.container(keyedBy: Key.self)
            let ip = try values.decode(String.self, forKey: .ip)
            let port: String
            if let number = try? values.decode(Int.self, forKey: .port) {
                port = String(number)
            } else {
                port = try values.decode(String.self, forKey: .port)
            }
            url = "http://" + (ip.contains(":") ? "[\(ip)]" : ip) + ":" + port
        }
    }

    private func place(in request: HTTPRequest) throws(JoinRefusal) -> String {
        do {
            return try JSONDecoder().decode(Place.self, from: Data(request.body.readableBytesView)).url
        } catch {
            throw JoinRefusal(.badRequest, #"the body has to be {"ip": "address", "port": "port"}"#)
        }
    }

    private func join(
        _ request: HTTPRequest, _ eventLoop: any EventLoop, _ respond: @escaping @Sendable (HTTPResponse) -> Void
    ) {
        let began = NIODeadline.now()
        let url: String
        do throws(JoinRefusal) {
            url = try place(in: request)
        } catch {
            return respond(AdminAnswer(error).response(since: began))
        }
        joins.asked(by: request.caller).join(JoinQuestion(name: "", peerURLs: [url]), by: .another, on: eventLoop) {
            result in
            switch result {
            case .success(let answer):
                respond(AdminAnswer(results: .text(answer.memberID)).response(since: began))
            case .failure(let refusal): respond(AdminAnswer(refusal).response(since: began))
            }
        }
    }

    private func remove(
        _ request: HTTPRequest, _ eventLoop: any EventLoop, _ respond: @escaping @Sendable (HTTPResponse) -> Void
    ) {
        let began = NIODeadline.now()
        remove(request, on: eventLoop) { result in
            switch result {
            case .success(let id): respond(AdminAnswer(results: .text(hex(id.rawValue))).response(since: began))
            case .failure(let refusal): respond(AdminAnswer(refusal).response(since: began))
            }
        }
    }

    /// Removes the member at the place that the request's body names.
    func remove(
        _ request: HTTPRequest, on eventLoop: any EventLoop,
        _ done: @escaping @Sendable (Swift.Result<NodeID, JoinRefusal>) -> Void
    ) {
        let member: Member
        do throws(JoinRefusal) {
            let url = try place(in: request)
            let members = store.cluster.members
            guard let found = members.first(where: { $0.peerURLs.contains(url) }) else {
                throw JoinRefusal(
                    .unknownMember,
                    "no member is at \(Self.hostAndPort(url)); the members are \(JoinPlace.list(members))")
            }
            member = found
        } catch {
            return done(.failure(error))
        }
        joins.asked(by: request.caller).remove(member.id, on: eventLoop) { result in done(result.map { member.id }) }
    }
}
