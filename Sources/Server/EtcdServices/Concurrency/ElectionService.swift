package import EtcdAPI
import EtcdErrors
import Foundation
package import HTTP2
package import MVCC
import NIOCore
package import StoreAccess

/// `v3electionpb.Election`, on any member.
package struct ElectionService: Sendable {
    package let store: LocalStore

    package init(store: LocalStore) {
        self.store = store
    }

    private static let missingLeader = GRPCStatus(.unknown, "\"leader\" field must be provided")

    package func register(in methods: inout GRPCMethods) {
        methods.register(.electionCampaign, .unary { call, message in campaign(call, message) })
        methods.register(.electionProclaim, .unary { call, message in proclaim(call, message) })
        methods.register(.electionLeader, .unary { call, message in leader(call, message) })
        methods.register(.electionResign, .unary { call, message in resign(call, message) })
        methods.register(
            .electionObserve,
            .streaming { call in LeaderObserver(call, store) })
    }

    private func campaign(_ call: GRPCCall, _ message: ByteBuffer) {
        guard let request: V3electionpb_CampaignRequest = call.decode(message) else { return }
        let waiter = QueueWaiter(
            call, store, QueuePrefix(name: request.name), .election(Array(request.value)),
            lease: LeaseID(request.lease), requestBytes: message.readableBytes)
        waiter.begin { won in
            var response = V3electionpb_CampaignResponse()
            response.header = store.header(won.revision)
            response.leader.name = request.name
            response.leader.key = Data(won.key)
            response.leader.rev = won.created.rawValue
            response.leader.lease = won.lease.rawValue
            call.reply(serializing: response)
        }
    }

    private func proclaim(_ call: GRPCCall, _ message: ByteBuffer) {
        guard let request: V3electionpb_ProclaimRequest = call.decode(message) else { return }
        guard request.hasLeader else { return call.finish(Self.missingLeader) }
        guard !request.leader.key.isEmpty else { return call.finish(GRPCStatus(ofLock: .refused(.keyNotProvided))) }
        // No key was ever created at zero: etcd would create one now.
        guard request.leader.rev > 0 else { return call.finish(.notLeader) }
        // Without a lease the key keeps its own. (etcd would put it under a new one that nobody renews.)
        let lease = LeaseID(request.leader.lease)
        let put = PutOperation(
            key: Array(request.leader.key), value: Array(request.value), lease: lease, ignoreLease: lease == .none)
        change(request.leader, .put(put), requestBytes: message.readableBytes, for: call) { answer in
            guard answer.succeeded else { return call.finish(.notLeader) }
            var response = V3electionpb_ProclaimResponse()
            response.header = store.header(answer.revision ?? Revision(0))
            call.reply(serializing: response)
        }
    }

    private func resign(_ call: GRPCCall, _ message: ByteBuffer) {
        guard let request: V3electionpb_ResignRequest = call.decode(message) else { return }
        guard request.hasLeader else { return call.finish(Self.missingLeader) }
        let delete = DeleteOperation(KeyRange(key: Array(request.leader.key)))
        // Who does not lead has nothing to resign from: that is no error.
        change(request.leader, .delete(delete), requestBytes: 0, for: call) { answer in
            var response = V3electionpb_ResignResponse()
            response.header = store.header(answer.revision ?? Revision(0))
            call.reply(serializing: response)
        }
    }

    private func change(
        _ leader: V3electionpb_LeaderKey, _ operation: MVCC.Operation, requestBytes: Int, for call: GRPCCall,
        _ done: @escaping (TransactionAnswer) -> Void
    ) {
        let guarded = Transaction(ifCreated: Array(leader.key), at: Revision(leader.rev), then: [operation])
        store.client(on: call.eventLoop).transaction(guarded, size: requestBytes, as: call.caller) { result in
            switch result {
            case .failure(let error): call.finish(GRPCStatus(ofLock: error))
            case .success(let answer): done(answer)
            }
        }
    }

    private func leader(_ call: GRPCCall, _ message: ByteBuffer) {
        guard let request: V3electionpb_LeaderRequest = call.decode(message) else { return }
        store.client(on: call.eventLoop).read(as: call.caller) { result in
            do throws(StoreError) {
                let view = try result.get()
                guard let first = try view.range(QueuePrefix(name: request.name).first).keyValues.first else {
                    return call.finish(.noElectionLeader)
                }
                call.reply(serializing: V3electionpb_LeaderResponse(store.header(view.revision), first))
            } catch {
                call.finish(GRPCStatus(ofLock: error))
            }
        }
    }
}

extension V3electionpb_LeaderResponse {
    package init(_ header: Etcdserverpb_ResponseHeader, _ pair: KeyValue) {
        self.init()
        self.header = header
        kv.key = Data(pair.key)
        kv.createRevision = pair.createRevision.rawValue
        kv.modRevision = pair.modRevision.rawValue
        kv.version = pair.version
        kv.value = Data(pair.value)
        kv.lease = pair.lease.rawValue
    }
}
