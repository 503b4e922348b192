//! Sends the operator's requests through the leader's client service, as `quorate quorum` does.
//! `faults/voters.rs` and `faults/policies.rs` choose the changes.

use crate::clients::change::{OperatorChange, rejection_message};
use crate::faults::releases::LOG_VERSION_STATIC_VOTERS;
use crate::world::World;
use crate::world::node::{Input, RunningNode};
use crate::world::service::OPERATOR_CONNECTION_LANE;
use crate::world::setup::client_request_origin;
use quorate_wire::ApiResponse;

impl World {
    /// Sends a change to the leader, if there is one, and abandons earlier requests of the same
    /// kind.
    pub(crate) fn send_operator_request(&mut self, change: OperatorChange) {
        let Some(leader) = self.leader() else {
            return;
        };
        if self.nodes[leader].emulated_log_version == Some(LOG_VERSION_STATIC_VOTERS) {
            // A release with only static voters does not support these requests.
            return;
        }
        let running = self.nodes[leader].running_state.as_mut().expect("it leads");
        let earlier = running.pending_operator_changes.iter();
        let earlier =
            earlier.filter(|(_, other)| other.changes_voters() == change.changes_voters());
        let earlier: Vec<u64> = earlier.map(|(number, _)| *number).collect();
        self.trace
            .print_line(self.now, leader, format_args!("is asked: {change:?}"));
        self.last_request_id += 1;
        running
            .pending_operator_changes
            .insert(self.last_request_id, change);
        for number in earlier {
            let lane = OPERATOR_CONNECTION_LANE;
            self.deliver_input(leader, Input::HangUp { lane, number });
        }
        self.deliver_input(leader, Input::Change(self.last_request_id));
    }

    /// Delivers an operator's request to a node's client service.
    pub(crate) fn deliver_operator_request(
        &mut self,
        node: usize,
        running: &mut RunningNode,
        number: u64,
    ) {
        let (api, request) = running.pending_operator_changes[&number].to_request();
        let now = self.nodes[node].clocks(self.now);
        let origin = client_request_origin(number, api, 0, now);
        let member = &mut running.member;
        member.on_client_request(now, OPERATOR_CONNECTION_LANE, origin, request);
    }

    pub(crate) fn on_operator_response(
        &mut self,
        node: usize,
        running: &mut RunningNode,
        number: u64,
        response: &ApiResponse,
    ) {
        let Some(change) = running.pending_operator_changes.remove(&number) else {
            return;
        };
        let refusal = rejection_message(response);
        let outcome = refusal.unwrap_or("done");
        self.trace
            .print_line(self.now, node, format_args!("{change:?}: {outcome}"));
        *match (refusal, change) {
            (Some(_), _) => &mut self.stats.refused_changes,
            (None, change) if change.changes_voters() => &mut self.stats.voter_changes,
            (None, _) => &mut self.stats.policy_changes,
        } += 1;
    }
}
