import EtcdAPI
import EtcdErrors
import HTTP2
import RaftCore
import RaftRuntime
import Testing

@testable import EtcdServices

@Suite struct CallGateTests {
    private func gate(leader: NodeID?) -> CallGate {
        let learners = LearnerGate(isVoter: { true }, status: { NodeStatus(id: NodeID(1)) })
        return CallGate(learners: learners, lacksLeader: { leader == nil })
    }

    @Test func `who wants a leader is told that there is none`() {
        let alone = gate(leader: nil)
        #expect(alone.refusal(isVersionText: true, needsLeader: true) == GRPCStatus(EtcdError.noLeader))
        #expect(alone.refusal(isVersionText: true, needsLeader: false) == nil)
        #expect(gate(leader: NodeID(2)).refusal(isVersionText: true, needsLeader: true) == nil)
    }

    @Test func `a client's version is text, and that is looked at first`() {
        let expected = GRPCStatus(.invalidArgument, "etcdserver: invalid client api version")
        for needsLeader in [false, true] {
            #expect(gate(leader: nil).refusal(isVersionText: false, needsLeader: needsLeader) == expected)
        }
    }
}
