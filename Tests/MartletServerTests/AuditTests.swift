import Digests
import Encodings
import Foundation
import MartletConfiguration
import StoreAccess
import Testing

@testable import MartletServer

@Suite final class AuditTests {
    private let path = NSTemporaryDirectory() + "martlet-audit-\(UUID().uuidString)"
    private let ada = ServerWithUsers.ada

    deinit { unlink(path) }

    private func lines() throws -> [String] {
        try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n").map(String.init)
    }

    @Test func `changes and refusals are recorded with who asked, and without secrets`() async throws {
        let member = try await ServerWithUsers { $0.audit.path = path }
        let put = #"{"key":"\#(Base64.text(Array("app/a".utf8)))","value":"\#(Base64.text(Array("planted".utf8)))"}"#
        #expect(try await member.status("POST", "/v3/kv/put", as: ada, body: put) == 200)
        let key = try SecretFile.read(member.folder + "/audit.key", flag: "")
        let hash = hex(bytes: HMAC.sha256(Array("planted".utf8), key: key))
        let line = try #require(try lines().last)
        #expect(line.contains(#""user":"ada","address":"127.0.0.1:"#))
        #expect(line.hasSuffix(#""action":"put","key":"app/a","value_hmac":"\#(hash)","result":"ok","revision":2}"#))

        let history = try await member.ask("GET", "/key/app/a?history", as: ada)
        #expect(history.body.contains(#"{"revision":2,"type":"put","user":"ada","value":"planted""#))
        #expect(try lines().last == line)

        #expect(try await member.status("GET", "/key/other?history", as: ada) == 403)
        #expect(try lines().last?.contains(#""action":"history","key":"other","result":"refused""#) == true)
        for secret in ["planted", "root's", "secret", "$2b$"] { #expect(try !lines().joined().contains(secret)) }
    }

    @Test(arguments: AuditOptions.FailureMode.allCases)
    func `a full disk has the effect that the operator chose, and costs no line`(
        mode: AuditOptions.FailureMode
    ) async throws {
        let member = try await ServerWithUsers { ($0.audit.path, $0.audit.onFailure) = (path, mode) }
        let audit = try #require(member.server.store.security.audit)
        #expect(try await member.status("GET", "/key/app/a", as: ada) == 404)
        unlink(path)
        symlink("/dev/full", path)
        audit.reopen()
        for key in ["a", "b"] {
            #expect(try await member.status("PUT", "/key/app/\(key)", as: ada) == (mode == .stop ? 503 : 200))
        }
        #expect(try await member.ask("GET", "/metrics").body.contains("martlet_audit_failing 1"))
        unlink(path)
        audit.reopen()
        #expect(try lines().count == (mode == .stop ? 1 : 2))
        #expect(try await member.status("GET", "/key/app/b", as: ada) == (mode == .stop ? 404 : 200))
    }

    @Test func `a user over a limit is refused at every door, and others are not`() async throws {
        let member = try await ServerWithUsers { $0.userLimits = try ClientLimits(parsing: "ada:bytes=10") }
        let value = String(repeating: "x", count: 10_000)
        #expect(try await member.status("PUT", "/key/app/a", as: ServerWithUsers.root, body: value) == 200)
        #expect(try await member.status("GET", "/key/app/a", as: ada) == 200)
        for (method, target) in [("GET", "/key/app/a"), ("POST", "/v3/kv/range"), ("GET", "/service/web")] {
            let answer = try await member.ask(method, target, as: ada)
            #expect(answer.status == 429)
            #expect(answer.body.contains("user ada has reached the limit of 10 bytes a second"))
        }
        #expect(try await member.status("GET", "/health", as: ada) == 200)
        #expect(try await member.status("GET", "/key/app/a", as: ServerWithUsers.root) == 200)
    }
}
