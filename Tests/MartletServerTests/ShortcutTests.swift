import Encodings
import MartletConfiguration
import Testing

/// Kubernetes' transaction takes a shortcut through the checks. A second comparison makes it take the general way.
@Suite struct ShortcutTests {
    private func transaction(key: String, valueBytes: Int, lease: Int, comparisons: Int) -> String {
        let (key, value) = (Base64.text(Array(key.utf8)), Base64.text(Array(repeating: 1, count: valueBytes)))
        let compare = Array(repeating: #"{"key":"\#(key)","target":"MOD","mod_revision":0}"#, count: comparisons)
        return #"{"compare":[\#(compare.joined(separator: ","))],"#
            + #""success":[{"request_put":{"key":"\#(key)","value":"\#(value)","lease":\#(lease)}}],"#
            + #""failure":[{"request_range":{"key":"\#(key)"}}]}"#
    }

    @Test func `the shortcut refuses what the general way refuses, in the same words`() async throws {
        let member = try await ServerWithUsers()
        let ada = ServerWithUsers.ada
        let cases: [(key: String, valueBytes: Int, lease: Int, login: String?, refusal: String)] = [
            ("", 1, 0, ada, "key is not provided"), ("other", 1, 0, ada, "permission denied"),
            ("app/a", 1, 0, nil, "user name is empty"), ("app/a", 1, 7, ada, "lease not found"),
            ("app/a", 1_600_000, 0, ada, "request is too large"),
        ]
        for (key, valueBytes, lease, login, refusal) in cases {
            for comparisons in [1, 2] {
                let body = transaction(key: key, valueBytes: valueBytes, lease: lease, comparisons: comparisons)
                let answer = try await member.ask("POST", "/v3/kv/txn", as: login, body: body)
                #expect(answer.body.contains(refusal), "with \(comparisons) comparisons")
            }
        }
        let body = transaction(key: "app/a", valueBytes: 1, lease: 0, comparisons: 1)
        let (first, second) = (
            try await member.ask("POST", "/v3/kv/txn", as: ada, body: body).body,
            try await member.ask("POST", "/v3/kv/txn", as: ada, body: body).body
        )
        #expect(first.hasSuffix(#""succeeded":true,"responses":[{"response_put":{"header":{"revision":"2"}}}]}"#))
        #expect(second.contains("response_range") && !second.contains("succeeded"))
    }
}
