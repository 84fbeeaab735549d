internal import ByteCodec

/// What the log's entries ask of users and roles.
package enum AuthorizationCommand: Hashable, Sendable {
    case enable
    case disable
    case addUser(User)
    case deleteUser(Authorization.UserName)
    case changePassword(Authorization.UserName, hash: [UInt8], hasNoPassword: Bool)
    case grantRole(Authorization.RoleName, to: Authorization.UserName)
    case revokeRole(Authorization.RoleName, from: Authorization.UserName)
    case addRole(Authorization.RoleName)
    case deleteRole(Authorization.RoleName)
    case grant(Permission, to: Authorization.RoleName)
    case revoke(key: [UInt8], rangeEnd: [UInt8], from: Authorization.RoleName)
    /// Only where there is none yet.
    case setTokenKey([UInt8])
}

/// What applying such a command came to.
package struct AuthorizationOutcome: Hashable, Sendable {
    /// Nil: it was done.
    package var refusal: RequestError?
    /// The store's revision, which users and roles do not change.
    package var revision: Revision

    package init(refusal: RequestError? = nil, revision: Revision) {
        self.refusal = refusal
        self.revision = revision
    }
}

/// The records of these commands. The bytes are described in `Documentation/formats/state.md`.
///
///     version (1) · tag (1) · fields (a length and bytes each)
package enum AuthorizationCommandCodec {
    package static let version: UInt8 = 1

    /// What a record's second byte says. Values are never reused.
    private enum Tag: UInt8 {
        case enable = 1
        case disable = 2
        case addUser = 3
        case deleteUser = 4
        case changePassword = 5
        case grantRole = 6
        case revokeRole = 7
        case addRole = 8
        case deleteRole = 9
        case grant = 10
        case revoke = 11
        case setTokenKey = 12
    }

    /// The record behind `prefixBytes` bytes of zero.
    package static func encode(_ command: AuthorizationCommand, prefixBytes: Int = 0) -> [UInt8] {
        var writer = ByteWriter(reservingCapacity: prefixBytes + 128)
        for _ in 0..<prefixBytes { writer.write(UInt8(0)) }
        writer.write(version)
        func write(_ tag: Tag, _ fields: [UInt8]...) {
            writer.write(tag.rawValue)
            for field in fields { writer.writeLengthPrefixed(field) }
        }
        switch command {
        case .enable: write(.enable)
        case .disable: write(.disable)
        case .addUser(let user): write(.addUser, AuthorizationRow(user).value)
        case .deleteUser(let name): write(.deleteUser, name)
        case .changePassword(let name, let hash, let hasNone):
            write(.changePassword, name, hash, hasNone ? [1] : [])
        case .grantRole(let role, let user): write(.grantRole, role, user)
        case .revokeRole(let role, let user): write(.revokeRole, role, user)
        case .addRole(let name): write(.addRole, name)
        case .deleteRole(let name): write(.deleteRole, name)
        case .grant(let permission, let role):
            write(.grant, role, [permission.kind.rawValue], permission.key, permission.rangeEnd)
        case .revoke(let key, let rangeEnd, let role): write(.revoke, role, key, rangeEnd)
        case .setTokenKey(let key): write(.setTokenKey, key)
        }
        return writer.finish()
    }

    /// What a record says. A record that ``encode(_:prefixBytes:)`` did not write is an error that stops the member.
    package static func decode(_ bytes: UnsafeRawBufferPointer) throws(StateError) -> AuthorizationCommand {
        guard bytes.count >= 2 else { throw .undecodableCommand("a record about users of \(bytes.count) bytes") }
        guard bytes[0] == version else { throw .unknownCommandVersion(bytes[0]) }
        guard let tag = Tag(rawValue: bytes[1]) else { throw .unknownCommand(tag: bytes[1]) }
        do throws(DecodingError) {
            var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes[2...]))
            let command = try read(tag, &reader)
            try reader.expectEnd()
            return command
        } catch {
            throw .undecodableCommand("\(tag) record: \(error)")
        }
    }

    private static func read(_ tag: Tag, _ reader: inout ByteReader) throws(DecodingError) -> AuthorizationCommand {
        func next() throws(DecodingError) -> [UInt8] { try reader.readLengthPrefixedArray() }
        switch tag {
        case .enable: return .enable
        case .disable: return .disable
        case .addUser: return .addUser(try AuthorizationRow.user(try next()))
        case .deleteUser: return .deleteUser(try next())
        case .changePassword: return .changePassword(try next(), hash: try next(), hasNoPassword: try next() == [1])
        case .grantRole: return .grantRole(try next(), to: try next())
        case .revokeRole: return .revokeRole(try next(), from: try next())
        case .addRole: return .addRole(try next())
        case .deleteRole: return .deleteRole(try next())
        case .grant:
            let role = try next()
            guard let kind = try next().first.flatMap(Permission.Kind.init(rawValue:)) else {
                throw .invalid("a permission of an unknown kind")
            }
            return .grant(Permission(kind, key: try next(), rangeEnd: try next()), to: role)
        case .revoke:
            let role = try next()
            return .revoke(key: try next(), rangeEnd: try next(), from: role)
        case .setTokenKey: return .setTokenKey(try next())
        }
    }
}
