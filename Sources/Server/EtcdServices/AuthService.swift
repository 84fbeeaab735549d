import Digests
import Encodings
import EtcdAPI
import EtcdErrors
import Foundation
package import HTTP2
import MVCC
import NIOCore
package import StoreAccess
import SwiftProtobuf

/// `etcdserverpb.Auth`: users, roles and logins.
package struct AuthService: Sendable {
    package let store: LocalStore

    package init(store: LocalStore) { self.store = store }

    package func register(in methods: inout GRPCMethods) {
        methods.register(.authenticate, .unary { call, message in authenticate(call, message) })
        methods.register(.authStatus, .unary { call, _ in status(call) })
        methods.register(.authUserAdd, .unary { call, message in addUser(call, message) })
        methods.register(.authUserChangePassword, .unary { call, message in changePassword(call, message) })
        methods.register(.authUserGet, .unary { call, message in user(call, message) })
        methods.register(.authRoleGet, .unary { call, message in role(call, message) })
        methods.register(.authUserList, .unary { call, _ in users(call) })
        methods.register(.authRoleList, .unary { call, _ in roles(call) })
        registerChanges(in: &methods)
    }

    // MARK: Logging in

    private func authenticate(_ call: GRPCCall, _ message: ByteBuffer) {
        guard let request: Etcdserverpb_AuthenticateRequest = call.decode(message) else { return }
        let client = store.client(on: call.eventLoop)
        client.authenticate(request.name, password: request.password, as: call.caller) { result in
            call.answer(
                result,
                serializing: { token in
                    var response = Etcdserverpb_AuthenticateResponse()
                    response.header = header
                    response.token = token
                    return response
                })
        }
    }

    // MARK: Passwords

    private func addUser(_ call: GRPCCall, _ message: ByteBuffer) {
        guard let request: Etcdserverpb_AuthUserAddRequest = call.decode(message) else { return }
        let name = Array(request.name.utf8)
        guard !name.isEmpty else {
            if call.isOfRoot(store) { call.finish(GRPCStatus(RequestError.userNameEmpty)) }
            return
        }
        if request.options.noPassword {
            return change(.addUser(User(name: name, hasNoPassword: true)), for: call) {
                (response: inout Etcdserverpb_AuthUserAddResponse, header) in response.header = header
            }
        }
        withHash(of: request.password, for: call) { hash in
            change(.addUser(User(name: name, passwordHash: hash)), for: call) {
                (response: inout Etcdserverpb_AuthUserAddResponse, header) in response.header = header
            }
        }
    }

    private func changePassword(_ call: GRPCCall, _ message: ByteBuffer) {
        guard let request: Etcdserverpb_AuthUserChangePasswordRequest = call.decode(message) else { return }
        func change(to hash: [UInt8]) {
            self.change(.changePassword(Array(request.name.utf8), hash: hash, hasNoPassword: hash.isEmpty), for: call) {
                (response: inout Etcdserverpb_AuthUserChangePasswordResponse, header) in response.header = header
            }
        }
        // A hash that was made elsewhere counts where there is no password.
        guard request.password.isEmpty else { return withHash(of: request.password, for: call, change) }
        if let hash = Base64.decode(request.hashedPassword.utf8) { return change(to: hash) }
        guard call.isOfRoot(store) else { return }
        // etcd's text for a hash that it cannot read.
        call.finish(GRPCStatus(.unknown, "auth: authentication failed, password was given for no password user"))
    }

    /// Hashing takes long on purpose: only for those who may change users.
    private func withHash(of password: String, for call: GRPCCall, _ proceed: @escaping ([UInt8]) -> Void) {
        guard call.isOfRoot(store) else { return }
        let least = store.security.passwordLengthMin
        guard password.count >= least else {
            return call.finish(
                GRPCStatus(.invalidArgument, "martlet: password is too short: it needs \(least) characters or more"))
        }
        guard password.utf8.count <= PasswordHash.passwordBytesMax else {
            return call.finish(GRPCStatus(.unknown, "bcrypt: password length exceeds 72 bytes"))
        }
        store.client(on: call.eventLoop).hash(password) { result in
            switch result {
            case .success(let hash): proceed(hash)
            case .failure(let error): call.finish(GRPCStatus(error))
            }
        }
    }

    // MARK: Reading

    private func status(_ call: GRPCCall) {
        read(for: call) { view throws(StoreError) in
            let all = try view.allOfAuthorization()
            var response = Etcdserverpb_AuthStatusResponse()
            response.header = header
            response.enabled = all.isEnabled
            response.authRevision = all.revision
            return response
        }
    }

    private func users(_ call: GRPCCall) {
        read(for: call) { view throws(StoreError) in
            var response = Etcdserverpb_AuthUserListResponse()
            response.header = header
            response.users = Self.texts(try view.allOfAuthorization().users.keys)
            return response
        }
    }

    private func roles(_ call: GRPCCall) {
        read(for: call) { view throws(StoreError) in
            var response = Etcdserverpb_AuthRoleListResponse()
            response.header = header
            response.roles = Self.texts(try view.allOfAuthorization().roles.keys)
            return response
        }
    }

    private func user(_ call: GRPCCall, _ message: ByteBuffer) {
        guard let request: Etcdserverpb_AuthUserGetRequest = call.decode(message) else { return }
        read(for: call) { view throws(StoreError) in
            var response = Etcdserverpb_AuthUserGetResponse()
            response.header = header
            response.roles = Self.texts(try view.user(Array(request.name.utf8)).roles)
            return response
        }
    }

    private func role(_ call: GRPCCall, _ message: ByteBuffer) {
        guard let request: Etcdserverpb_AuthRoleGetRequest = call.decode(message) else { return }
        read(for: call) { view throws(StoreError) in
            let role = try view.role(Array(request.role.utf8))
            var response = Etcdserverpb_AuthRoleGetResponse()
            response.header = header
            // It needs no permissions, and people want to see that it has all.
            let permissions = role.name == Authorization.root ? [Permission.everything] : role.permissions
            response.perm = permissions.map { Authpb_Permission($0) }
            return response
        }
    }

    private func read<Response: SwiftProtobuf.Message>(
        for call: GRPCCall, _ response: @escaping (StoreView) throws(StoreError) -> Response
    ) {
        store.client(on: call.eventLoop).read(as: call.caller) { result in
            guard !call.isCancelled else { return }
            call.answer(
                result.flatMap { view in Swift.Result { () throws(StoreError) in try response(view) } },
                serializing: { $0 })
        }
    }

    private var header: Etcdserverpb_ResponseHeader { store.header(store.ownView.revision) }

    private static func texts(_ names: some Sequence<[UInt8]>) -> [String] {
        names.sorted(by: precedes).map { String(decoding: $0, as: UTF8.self) }
    }
}

// MARK: - Changes that need no password

extension AuthService {
    private func registerChanges(in methods: inout GRPCMethods) {
        register(.authEnable, in: &methods) { (_: Etcdserverpb_AuthEnableRequest) in
            .enable
        } answer: {
            (response: inout Etcdserverpb_AuthEnableResponse, header) in
            response.header = header
        }
        register(.authDisable, in: &methods) { (_: Etcdserverpb_AuthDisableRequest) in
            .disable
        } answer: {
            (response: inout Etcdserverpb_AuthDisableResponse, header) in
            response.header = header
        }
        register(.authUserDelete, in: &methods) { (request: Etcdserverpb_AuthUserDeleteRequest) in
            .deleteUser(Array(request.name.utf8))
        } answer: { (response: inout Etcdserverpb_AuthUserDeleteResponse, header) in
            response.header = header
        }
        register(.authUserGrantRole, in: &methods) { (request: Etcdserverpb_AuthUserGrantRoleRequest) in
            .grantRole(Array(request.role.utf8), to: Array(request.user.utf8))
        } answer: { (response: inout Etcdserverpb_AuthUserGrantRoleResponse, header) in
            response.header = header
        }
        register(.authUserRevokeRole, in: &methods) { (request: Etcdserverpb_AuthUserRevokeRoleRequest) in
            .revokeRole(Array(request.role.utf8), from: Array(request.name.utf8))
        } answer: { (response: inout Etcdserverpb_AuthUserRevokeRoleResponse, header) in
            response.header = header
        }
        register(.authRoleAdd, in: &methods) { (request: Etcdserverpb_AuthRoleAddRequest) in
            .addRole(Array(request.name.utf8))
        } answer: { (response: inout Etcdserverpb_AuthRoleAddResponse, header) in
            response.header = header
        }
        register(.authRoleDelete, in: &methods) { (request: Etcdserverpb_AuthRoleDeleteRequest) in
            .deleteRole(Array(request.role.utf8))
        } answer: { (response: inout Etcdserverpb_AuthRoleDeleteResponse, header) in
            response.header = header
        }
        register(.authRoleGrantPermission, in: &methods) {
            (request: Etcdserverpb_AuthRoleGrantPermissionRequest) throws(RequestError) in
            guard request.hasPerm else { throw .permissionNotGiven }
            // etcd keeps kinds that it does not know.
            guard let kind = UInt8(exactly: request.perm.permType.rawValue).flatMap(Permission.Kind.init(rawValue:))
            else { throw .invalidAuthManagement }
            return .grant(
                Permission(kind, key: Array(request.perm.key), rangeEnd: Array(request.perm.rangeEnd)),
                to: Array(request.name.utf8))
        } answer: { (response: inout Etcdserverpb_AuthRoleGrantPermissionResponse, header) in
            response.header = header
        }
        register(.authRoleRevokePermission, in: &methods) {
            (request: Etcdserverpb_AuthRoleRevokePermissionRequest) in
            .revoke(key: Array(request.key), rangeEnd: Array(request.rangeEnd), from: Array(request.role.utf8))
        } answer: { (response: inout Etcdserverpb_AuthRoleRevokePermissionResponse, header) in
            response.header = header
        }
    }

    /// A method whose request is one command, and whose answer is a header.
    private func register<Request: SwiftProtobuf.Message, Response: SwiftProtobuf.Message>(
        _ method: EtcdMethod, in methods: inout GRPCMethods,
        _ command: @escaping @Sendable (Request) throws(RequestError) -> AuthorizationCommand,
        answer: @escaping @Sendable (inout Response, Etcdserverpb_ResponseHeader) -> Void
    ) {
        methods.register(
            method,
            .unary { call, message in
                guard let request: Request = call.decode(message) else { return }
                do throws(RequestError) {
                    change(try command(request), for: call, answer)
                } catch {
                    call.finish(GRPCStatus(error))
                }
            })
    }

    private func change<Response: SwiftProtobuf.Message>(
        _ command: AuthorizationCommand, for call: GRPCCall,
        _ answer: @escaping (inout Response, Etcdserverpb_ResponseHeader) -> Void
    ) {
        store.client(on: call.eventLoop).change(command, as: call.caller) { result in
            call.answer(
                result,
                serializing: { revision in
                    var response = Response()
                    answer(&response, store.header(revision))
                    return response
                })
        }
    }
}

extension Permission {
    fileprivate static let everything = Permission(.readWrite, key: [], rangeEnd: [0])
}

extension Authpb_Permission {
    fileprivate init(_ permission: Permission) {
        self.init()
        permType = TypeEnum(rawValue: Int(permission.kind.rawValue)) ?? .read
        key = Data(permission.key)
        rangeEnd = Data(permission.rangeEnd)
    }
}
