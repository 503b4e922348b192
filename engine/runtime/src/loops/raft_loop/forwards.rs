//! Forwards client requests and the status page's quorum query to the leader.

use super::RaftLoop;
use super::speed::SPEED_PROBE_IDS;
use quorate_raft::Role;
use quorate_replica::Now;
use quorate_replica::client_service::Forward;
use quorate_state::driver::Agent;
use quorate_wire::describe_quorum::DescribeQuorumRequest;

/// The forwarding id reserved for the status page's query.
const STATUS_PAGE_FORWARD_ID: u64 = 0;

impl RaftLoop {
    pub(super) fn forward_to_leader(&mut self, now: Now, forward: Forward) {
        let id = (forward.id, now.instant.plus_ms(forward.timeout_ms()));
        self.peers.forward(
            &mut self.ring,
            now.instant,
            forward.leader,
            id,
            forward.request,
        );
    }

    pub(super) fn request_leader_quorum_view(&mut self, now: Now) {
        let raft = self.quorum_member.replica.raft();
        if self.telemetry.take_leader_view_request() && raft.role() == Role::Follower {
            let request =
                DescribeQuorumRequest::for_topic(&self.raft_service.identity().topic_name);
            if let Some(forward) = Forward::new(
                STATUS_PAGE_FORWARD_ID,
                raft.leader_for_clients(),
                request.into(),
            ) {
                self.forward_to_leader(now, forward);
            }
        }
    }

    pub(super) fn handle_forwarded_responses(&mut self, now: Now) {
        let mut responses = self.peers.take_forwarded_responses();
        for (id, response) in responses.drain(..) {
            if SPEED_PROBE_IDS.contains(&id) {
                self.on_speed_probe_outcome(now, id, response.as_ref());
                continue;
            }
            self.quorum_member.replica.request_full_iteration();
            match &mut self.state_machine {
                Some(state) if Agent::owns_request_id(id) => {
                    state
                        .driver
                        .on_response(now, &mut self.quorum_member.replica, id, response)
                }
                _ if id == STATUS_PAGE_FORWARD_ID => {
                    self.telemetry.on_leader_quorum_view(now.instant, response)
                }
                _ => self.quorum_member.on_forwarded(id, response),
            }
        }
        self.peers.recycle_forwarded_responses(responses);
    }
}
