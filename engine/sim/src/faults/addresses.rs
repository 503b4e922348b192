//! Faults that move nodes to new addresses or make them advertise an unreachable address.
//!
//! Each node also has a host name that always resolves to it. Bootstrap servers use these names, so
//! they stay valid after a move. With a static voter set, a node reads the current addresses at
//! startup.

use crate::checkers::Violation;
use crate::rng::Rng;
use crate::world::node::Node;
use crate::world::queue::{MS, S};
use crate::world::setup::{STABLE_DNS_HOST_NAME, node_index_to_id};
use crate::world::{FaultFollowUp, World};
use quorate_format::LoggedVoters;
use quorate_raft::Endpoint;

/// The amount by which a node's port increases on each move. The port modulo this value is the node
/// id.
const PORT_STEP_PER_ADDRESS_CHANGE: u16 = 100;
/// An unreachable host name.
const UNREACHABLE_HOST: &str = "nowhere";

/// The outcome of connecting to an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectOutcome {
    /// The connection reaches the node's host.
    Node,
    Refused,
    Silence,
}

impl World {
    /// Returns the index of the node that `endpoint` was assigned to, or of the stray process that
    /// has taken over its address.
    pub(crate) fn node_index_by_endpoint(&self, endpoint: &Endpoint) -> usize {
        let node = usize::from(endpoint.port % PORT_STEP_PER_ADDRESS_CHANGE) - 1;
        let stray = self.scenario.nodes();
        let is_taken = self.nodes[stray].running_state.is_some()
            && self.nodes[stray].address == self.nodes[node].address;
        if is_taken { stray } else { node }
    }

    /// Returns the outcome of connecting to `node` at `endpoint`. Half of the wrong addresses
    /// refuse connections, and the rest never respond.
    pub(crate) fn connect_outcome(&self, node: usize, endpoint: &Endpoint) -> ConnectOutcome {
        if *endpoint == self.nodes[node].address || &*endpoint.host == STABLE_DNS_HOST_NAME {
            return ConnectOutcome::Node;
        }
        match (endpoint.port / PORT_STEP_PER_ADDRESS_CHANGE + endpoint.port) % 2 {
            0 => ConnectOutcome::Refused,
            _ => ConnectOutcome::Silence,
        }
    }

    /// Updates a node's configuration with the current addresses before it starts.
    pub(crate) fn refresh_configured_addresses(&mut self, node: usize) {
        let nodes = self.nodes_without_stray_process().iter();
        let addresses: Vec<Endpoint> = nodes.map(|node| node.address.clone()).collect();
        let place = &mut self.nodes[node];
        place.node_config.uses_dns_bootstrap_servers =
            place.node_config.voters.is_empty() || self.stats.moves > 0;
        place.node_config.addresses = addresses;
        place.node_config.endpoint = place.address.clone();
        if place.advertises_wrong_address {
            place.node_config.endpoint.host = UNREACHABLE_HOST.into();
        }
    }

    /// Restarts one, some or all nodes at new addresses, and restarts any other node whose
    /// configuration needs updating. Returns false if the fault must be postponed.
    pub(crate) fn restart_nodes_at_new_addresses(&mut self, first: usize, rng: &mut Rng) -> bool {
        // A node that has moved and also advertises a wrong address could not be found.
        let is_out = |node: &Node| node.outage.is_some() || node.advertises_wrong_address;
        let has_outage = self.nodes_without_stray_process().iter().any(is_out);
        if has_outage || self.is_stray_process_long_lived() || self.scenario.ignores_process_ids() {
            return false;
        }
        self.stop_stray_process();
        self.stats.moves += 1;
        let per_mille = rng.pick(&[0, 500, 1000]);
        for node in 0..self.scenario.nodes() {
            let moves = node == first || rng.chance(per_mille);
            let is_right = self.nodes[node].node_config.uses_dns_bootstrap_servers
                && self.uses_voter_set_from_log(node);
            if moves {
                self.nodes[node].address.port += PORT_STEP_PER_ADDRESS_CHANGE;
                let port = u64::from(self.nodes[node].address.port);
                self.trace
                    .record_event(self.now, node, "moves to port {a}", port, 0);
            }
            if moves || !is_right {
                self.crash_and_restart(node, rng);
            }
        }
        self.schedule_fault_follow_up(rng.between(100 * MS, 2 * S), FaultFollowUp::QuietPeriod);
        true
    }

    /// Returns whether a node has permanently stopped using the voter set from its configuration.
    fn uses_voter_set_from_log(&self, node: usize) -> bool {
        self.nodes[node].node_config.voters.is_empty()
            || self.voter_sets.has_voters_in_log && self.has_voters_in_log(node)
    }

    /// Restarts a node with a wrong advertised address but the same listen address. Returns false
    /// if the fault must be postponed.
    pub(crate) fn advertise_wrong_address(&mut self, node: usize, rng: &mut Rng) -> bool {
        let has_mistake = self
            .nodes_without_stray_process()
            .iter()
            .any(|node| node.advertises_wrong_address);
        let is_checked = self.voter_sets.has_voters_in_log && !self.scenario.ignores_process_ids();
        if has_mistake
            || !self.nodes[node].is_up()
            || !is_checked
            || !self.is_address_current_everywhere(node)
        {
            return false;
        }
        self.stats.wrong_addresses += 1;
        self.trace
            .record_event(self.now, node, "gets a wrong advertised address", 0, 0);
        self.nodes[node].advertises_wrong_address = true;
        self.crash(node);
        self.schedule_node_start(node, 20 * MS, 100 * MS);
        self.schedule_fault_follow_up(rng.between(500 * MS, 3 * S), FaultFollowUp::QuietPeriod);
        true
    }

    /// Returns whether it is certain that no node's voter set has an outdated address for `node`.
    fn is_address_current_everywhere(&self, node: usize) -> bool {
        let address = &self.nodes[node].address;
        let knows_it = |other: &Node| {
            other.running_state.as_ref().is_some_and(|running| {
                let listed = running
                    .member
                    .replica
                    .raft()
                    .voters()
                    .get(node_index_to_id(node));
                listed.is_none_or(|voter| voter.endpoint == *address)
            })
        };
        address.port < PORT_STEP_PER_ADDRESS_CHANGE
            || self.nodes_without_stray_process().iter().all(knows_it)
    }

    /// Corrects all wrong advertised addresses and restarts the affected nodes.
    pub(crate) fn fix_advertised_addresses(&mut self) {
        for node in 0..self.scenario.nodes() {
            if std::mem::take(&mut self.nodes[node].advertises_wrong_address) {
                self.crash(node);
                self.schedule_node_start(node, 20 * MS, 100 * MS);
            }
        }
    }
}

/// Checks that a voter set appended by `node` contains no unreachable address.
pub(crate) fn check_voter_addresses_reachable(
    node: usize,
    set: &LoggedVoters,
) -> Result<(), Violation> {
    let wrong = set.voters.iter().find(|voter| {
        let mut listeners = voter.listeners.iter();
        listeners.any(|listener| &*listener.endpoint.host == UNREACHABLE_HOST)
    });
    wrong.map_or(Ok(()), |voter| {
        Err(Violation::UnreachableAddress {
            node: node_index_to_id(node),
            voter: voter.key.id,
        })
    })
}
