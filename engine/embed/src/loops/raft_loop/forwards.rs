//! Forwards client requests and the status page's quorum query to the leader.

use super::RaftLoop;
use quorate_raft::Role;
use quorate_replica::Now;
use quorate_replica::client_service::Forward;
use quorate_state::driver::Agent;
use quorate_wire::describe_quorum::DescribeQuorumRequest;

/// The forwarding id reserved for the status page's query.
const PAGE_ID: u64 = 0;

impl RaftLoop {
    pub(super) fn forward(&mut self, now: Now, forward: Forward) {
        let id = (forward.id, now.instant.plus_ms(forward.timeout_ms()));
        self.peers.forward(
            &mut self.ring,
            now.instant,
            forward.leader,
            id,
            forward.request,
        );
    }

    pub(super) fn ask_leader_for_page(&mut self, now: Now) {
        let raft = self.member.replica.raft();
        if self.observer.wants_leader_view() && raft.role() == Role::Follower {
            let request = DescribeQuorumRequest::of(&self.raft_service.identity().topic_name);
            if let Some(forward) = Forward::new(PAGE_ID, raft.leader_info(), request.into()) {
                self.forward(now, forward);
            }
        }
    }

    pub(super) fn take_forwarded(&mut self, now: Now) {
        for (id, response) in self.peers.take_forwarded() {
            match &mut self.state {
                Some(state) if Agent::has_sent(id) => {
                    state
                        .agent
                        .on_response(now, &mut self.member.replica, id, response)
                }
                _ if id == PAGE_ID => self.observer.on_leader_view(now.instant, response),
                _ => self.member.on_forwarded(id, response),
            }
        }
    }
}
