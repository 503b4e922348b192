//! Sends the operator's requests through the leader's client service, as `quorate quorum` does.
//! `faults/voters.rs` and `faults/policies.rs` choose the changes.

use crate::clients::change::{Change, refusal_in};
use crate::faults::releases::FIXED_VOTERS_ONLY;
use crate::world::World;
use crate::world::node::{Input, Running};
use crate::world::service::OPERATOR;
use crate::world::setup::origin;
use quorate_wire::ApiResponse;

impl World {
    /// Sends a change to the leader, if there is one, and abandons earlier requests of the same
    /// kind.
    pub(crate) fn request_change(&mut self, change: Change) {
        let Some(leader) = self.leader() else {
            return;
        };
        if self.nodes[leader].older_release == Some(FIXED_VOTERS_ONLY) {
            // This release does not support these requests.
            return;
        }
        let running = self.nodes[leader].running.as_mut().expect("it leads");
        let earlier = running.changes.iter();
        let earlier =
            earlier.filter(|(_, other)| other.changes_voters() == change.changes_voters());
        let earlier: Vec<u64> = earlier.map(|(number, _)| *number).collect();
        self.trace
            .print_line(self.now, leader, format_args!("is asked: {change:?}"));
        self.last_request_id += 1;
        running.changes.insert(self.last_request_id, change);
        for number in earlier {
            let lane = OPERATOR;
            self.deliver(leader, Input::HangUp { lane, number });
        }
        self.deliver(leader, Input::Change(self.last_request_id));
    }

    /// Delivers an operator's request to a node's client service.
    pub(crate) fn deliver_change(&mut self, node: usize, running: &mut Running, number: u64) {
        let (api, request) = running.changes[&number].request();
        let now = self.nodes[node].clocks(self.now);
        let origin = origin(number, api, 0, now);
        let member = &mut running.member;
        member.on_client_request(now, OPERATOR, origin, request);
    }

    pub(crate) fn on_change_response(
        &mut self,
        node: usize,
        running: &mut Running,
        number: u64,
        response: &ApiResponse,
    ) {
        let Some(change) = running.changes.remove(&number) else {
            return;
        };
        let refusal = refusal_in(response);
        let outcome = refusal.unwrap_or("done");
        self.trace
            .print_line(self.now, node, format_args!("{change:?}: {outcome}"));
        *match (refusal, change) {
            (Some(_), _) => &mut self.stats.refused_changes,
            (None, Change::Policy(_) | Change::Conditions { .. }) => &mut self.stats.policy_changes,
            (None, _) => &mut self.stats.voter_changes,
        } += 1;
    }
}
