//! How the quorum is, for clients of a node that does not lead: it passes the question on to the
//! leader, as Kafka's brokers do (DescribeQuorum). Kafka's tools ask one node and no other.

use super::{Answer, ClientService, Requester};
use crate::now::Now;
use crate::replica::Replica;
use crate::work::for_leader::LeaderQuestion;
use quorate_raft::Role;
use quorate_wire::ApiResponse;
use quorate_wire::describe_quorum::{
    DescribeQuorumPartitionResponse, DescribeQuorumRequest, DescribeQuorumResponse,
};

/// Clients that wait for the leader's word at a time. Further ones are told that this node does not
/// lead.
const WAITING_MAX: usize = 64;

/// Those who wait.
#[derive(Default)]
pub(super) struct Waiting {
    /// For the next question to the leader.
    requesters: Vec<(Requester, DescribeQuorumRequest)>,
    /// For its response to the one under way. Who comes later is not told what was true before.
    asked: Vec<(Requester, DescribeQuorumRequest)>,
    is_asking: bool,
}

impl Waiting {
    /// Nobody waits for a response who is gone.
    pub(super) fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        for waiting in [&mut self.requesters, &mut self.asked] {
            waiting.retain(|(requester, _)| !is_gone(*requester));
        }
    }
}

impl ClientService {
    /// Whether a client has to wait for the leader's word.
    pub(super) fn must_ask_leader(&self, replica: &Replica) -> bool {
        let leader = replica.raft().leader_info();
        replica.raft().role() != Role::Leader
            && leader.endpoint.is_some()
            && self.describing.requesters.len() + self.describing.asked.len() < WAITING_MAX
    }

    pub(super) fn wait_for_leader(&mut self, requester: Requester, request: DescribeQuorumRequest) {
        self.describing.requesters.push((requester, request));
    }

    /// The next question to the leader, one at a time. If there is none to ask, who waits is told.
    pub fn next_question(
        &mut self,
        now: Now,
        replica: &Replica,
        responses: &mut Vec<Answer>,
    ) -> Option<LeaderQuestion> {
        if self.describing.requesters.is_empty() || self.describing.is_asking {
            return None;
        }
        self.describing.asked = std::mem::take(&mut self.describing.requesters);
        let leader = replica.raft().leader_info().endpoint;
        let Some(endpoint) = leader.filter(|_| replica.raft().role() != Role::Leader) else {
            self.on_leader_said(now, replica, None, responses);
            return None;
        };
        self.describing.is_asking = true;
        let topic = self.identity.topic_name.clone();
        Some(LeaderQuestion { endpoint, topic })
    }

    /// The leader has responded, or not: all who waited for that are told the same.
    pub fn on_leader_said(
        &mut self,
        now: Now,
        replica: &Replica,
        said: Option<&DescribeQuorumPartitionResponse>,
        responses: &mut Vec<Answer>,
    ) {
        self.describing.is_asking = false;
        for (requester, request) in std::mem::take(&mut self.describing.asked) {
            let describe = || {
                // It may lead by now itself.
                said.cloned()
                    .unwrap_or_else(|| self.describe_partition(now, replica))
            };
            let response: DescribeQuorumResponse =
                self.describe_quorum(replica, &request, describe);
            responses.push(requester.answer(ApiResponse::DescribeQuorum(response)));
        }
    }
}
