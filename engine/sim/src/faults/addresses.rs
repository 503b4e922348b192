//! Nodes that move to other addresses, or advertise an address that nobody reaches.
//!
//! Each node also has a name that always leads to it. Bootstrap servers are such names, so they are
//! right after every move. A start reads the current addresses of fixed voters.

use crate::checkers::Violation;
use crate::rng::Rng;
use crate::world::node::Node;
use crate::world::queue::{MS, S};
use crate::world::setup::{NAMES_HOST, id_of};
use crate::world::{Sequel, World};
use quorate_format::LoggedVoters;
use quorate_raft::Endpoint;

/// A move adds this to the port. The remainder is the id of the node.
const PORTS_PER_MOVE: u16 = 100;
/// No packet reaches this host.
const WRONG_HOST: &str = "nowhere";

/// What happens to a connection to an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// It reaches the host of the node.
    Node,
    Refused,
    Silence,
}

impl World {
    /// The node that an address was given to, or the stray that has taken its place.
    pub(crate) fn place_of(&self, endpoint: &Endpoint) -> usize {
        let node = usize::from(endpoint.port % PORTS_PER_MOVE) - 1;
        let stray = self.scenario.nodes();
        let is_taken = self.nodes[stray].running.is_some()
            && self.nodes[stray].address == self.nodes[node].address;
        if is_taken { stray } else { node }
    }

    /// Whether `endpoint` leads to `node`. Half of the other addresses refuse connections.
    pub(crate) fn reach(&self, node: usize, endpoint: &Endpoint) -> Reach {
        if *endpoint == self.nodes[node].address || &*endpoint.host == NAMES_HOST {
            return Reach::Node;
        }
        match (endpoint.port / PORTS_PER_MOVE + endpoint.port) % 2 {
            0 => Reach::Refused,
            _ => Reach::Silence,
        }
    }

    /// A node reads its configuration before a start.
    pub(crate) fn read_addresses(&mut self, node: usize) {
        let nodes = self.own_nodes().iter();
        let addresses: Vec<Endpoint> = nodes.map(|node| node.address.clone()).collect();
        let place = &mut self.nodes[node];
        place.claim.has_names = place.claim.voters.is_empty() || self.stats.moves > 0;
        place.claim.addresses = addresses;
        place.claim.endpoint = place.address.clone();
        if place.advertises_wrongly {
            place.claim.endpoint.host = WRONG_HOST.into();
        }
    }

    /// One node, some or all restart at new addresses. Every other node restarts too if its
    /// configuration needs the new ones.
    pub(crate) fn move_nodes(&mut self, first: usize, rng: &mut Rng) -> bool {
        // Nobody can find a node that has moved and names a wrong address.
        let is_out = |node: &Node| node.outage.is_some() || node.advertises_wrongly;
        let has_outage = self.own_nodes().iter().any(is_out);
        if has_outage || self.is_stray_lasting() || self.scenario.has_nameless_processes() {
            return false;
        }
        self.stop_stray();
        self.stats.moves += 1;
        let per_mille = rng.pick(&[0, 500, 1000]);
        for node in 0..self.scenario.nodes() {
            let moves = node == first || rng.chance(per_mille);
            let is_right = self.nodes[node].claim.has_names && self.knows_logged_voters(node);
            if moves {
                self.nodes[node].address.port += PORTS_PER_MOVE;
                let port = u64::from(self.nodes[node].address.port);
                self.trace
                    .note(self.now, node, "moves to port {a}", port, 0);
            }
            if moves || !is_right {
                self.crash_and_restart(node, rng);
            }
        }
        self.later(rng.between(100 * MS, 2 * S), Sequel::Lull);
        true
    }

    /// Whether a node will never count the voters of its configuration again.
    fn knows_logged_voters(&self, node: usize) -> bool {
        self.nodes[node].claim.voters.is_empty()
            || self.voters.are_logged && self.has_voters_in_log(node)
    }

    /// A node restarts with a mistake in its advertised address. It listens where it did.
    pub(crate) fn advertise_wrongly(&mut self, node: usize, rng: &mut Rng) -> bool {
        let has_mistake = self.own_nodes().iter().any(|node| node.advertises_wrongly);
        let is_checked = self.voters.are_logged && !self.scenario.has_nameless_processes();
        if has_mistake || !self.nodes[node].is_up() || !is_checked || !self.is_listed(node) {
            return false;
        }
        self.stats.wrong_addresses += 1;
        self.trace
            .note(self.now, node, "gets a wrong advertised address", 0, 0);
        self.nodes[node].advertises_wrongly = true;
        self.crash(node);
        self.start_later(node, 20 * MS, 100 * MS);
        self.later(rng.between(500 * MS, 3 * S), Sequel::Lull);
        true
    }

    /// Whether no node can have an earlier address of `node` in its log.
    fn is_listed(&self, node: usize) -> bool {
        let address = &self.nodes[node].address;
        let knows_it = |other: &Node| {
            other.running.as_ref().is_some_and(|running| {
                let listed = running.member.replica.raft().voters().get(id_of(node));
                listed.is_none_or(|voter| voter.endpoint == *address)
            })
        };
        address.port < PORTS_PER_MOVE || self.own_nodes().iter().all(knows_it)
    }

    /// The operator corrects wrong advertised addresses, and restarts their nodes.
    pub(crate) fn correct_addresses(&mut self) {
        for node in 0..self.scenario.nodes() {
            if std::mem::take(&mut self.nodes[node].advertises_wrongly) {
                self.crash(node);
                self.start_later(node, 20 * MS, 100 * MS);
            }
        }
    }
}

/// An address that nobody has reached must not enter the log.
pub(crate) fn check_addresses(node: usize, set: &LoggedVoters) -> Result<(), Violation> {
    let wrong = set.voters.iter().find(|voter| {
        let mut listeners = voter.listeners.iter();
        listeners.any(|listener| &*listener.endpoint.host == WRONG_HOST)
    });
    wrong.map_or(Ok(()), |voter| {
        Err(Violation::UnreachableAddress {
            node: id_of(node),
            voter: voter.key.id,
        })
    })
}
