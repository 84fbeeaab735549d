import Digests
import Encodings
import Foundation
package import MVCC
import Synchronization

/// Tokens that every member of the cluster can read, also after a restart, and that nobody has to keep: who it is,
/// since when, and a signature (`--auth-token simple`).
///
/// The signature covers the user's password hash too, so that a new password voids his old tokens; disabling users
/// voids all of them, because the key to sign with goes.
///
///     Base64 of: seconds since 1970 (8, big-endian) · signature (32) · name
package final class SimpleTokens: TokenScheme {
    private let ttl: UInt64
    private static let signatureBytes = 32
    /// The tokens in use on this member, by their signatures. A token that is used regularly outlives its first TTL
    /// only through its session, so sessions must not depend on an event loop or on a revision of users and roles.
    private let sessions = Mutex<[ArraySlice<UInt8>: TokenSession]>([:])
    private static let sessionsMax = 100_000

    /// - Parameter ttl: in seconds. Each use on a member starts it anew there.
    package init(ttl: UInt64) { self.ttl = ttl }

    package func token(for user: User, in authorization: Authorization) throws(RequestError) -> String {
        let time = Self.bytes(of: UInt64(Date().timeIntervalSince1970))
        return Base64.text(time + Self.signature(time, user, authorization) + user.name, .forURLs, isPadded: false)
    }

    package func user(
        of token: String, in authorization: Authorization
    ) -> (name: Authorization.UserName, session: TokenSession)? {
        guard !authorization.tokenKey.isEmpty, let bytes = Self.decode(token) else { return nil }
        let time = Array(bytes[..<8])
        let name = Array(bytes[(8 + Self.signatureBytes)...])
        guard let user = authorization.users[name],
            HMAC.areEqual(Array(bytes[8..<(8 + Self.signatureBytes)]), Self.signature(time, user, authorization))
        else { return nil }
        let since = time.reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        let now = UInt64(Date().timeIntervalSince1970)
        // Another member's clock may be ahead.
        let age = now > since ? now - since : 0
        return session(of: bytes[8..<(8 + Self.signatureBytes)], age: age).map { (name, $0) }
    }

    /// Its signature depends on replicated state, so only its form can be judged anywhere.
    package func mayBecomeValid(_ token: String) -> Bool { Self.decode(token) != nil }

    private static func decode(_ token: String) -> [UInt8]? {
        Base64.decode(token.utf8, .forURLs).flatMap { $0.count > 8 + signatureBytes ? $0 : nil }
    }

    private func session(of signature: ArraySlice<UInt8>, age: UInt64) -> TokenSession? {
        sessions.withLock { sessions in
            if let session = sessions[signature], session.use() { return session }
            guard age <= ttl else { return nil }
            if sessions.count >= Self.sessionsMax {
                sessions = sessions.filter { !$0.value.isOver }
                if sessions.count >= Self.sessionsMax / 2 { sessions = [:] }
            }
            let session = TokenSession(seconds: ttl, renewal: ttl)
            sessions[signature] = session
            return session
        }
    }

    private static func signature(_ time: [UInt8], _ user: User, _ authorization: Authorization) -> [UInt8] {
        HMAC.sha256(
            time + bytes(of: UInt64(user.passwordHash.count)) + user.passwordHash + user.name,
            key: authorization.tokenKey)
    }

    private static func bytes(of number: UInt64) -> [UInt8] {
        (0..<8).map { UInt8(truncatingIfNeeded: number >> (56 - 8 * $0)) }
    }
}
