//! Lasting faults of one node: its process hangs, or is dead so that its port refuses connections.
//! They take only a node that no majority needs, and they last until the end of the next lull.

use crate::clients::change::Change;
use crate::faults::plan::Phase;
use crate::faults::voters::place_of_id;
use crate::rng::Rng;
use crate::world::node::Outage;
use crate::world::queue::{MS, S};
use crate::world::setup::id_of;
use crate::world::{Sequel, World};

impl World {
    /// Takes a node out, if the others can do without it. Returns whether it did.
    pub(crate) fn begin_outage(&mut self, node: usize, outage: Outage, rng: &mut Rng) -> bool {
        let is_there = self.nodes[node].is_up() && self.nodes[node].outage.is_none();
        if self.phase != Phase::Faults || !is_there || !self.can_do_without(node) {
            return false;
        }
        self.nodes[node].outage = Some(outage);
        match outage {
            Outage::Hung => {
                self.trace.note(self.now, node, "hangs", 0, 0);
                self.stats.hangs += 1;
            }
            Outage::Dead => {
                self.crash(node);
                self.stats.deaths += 1;
            }
        }
        self.later(rng.between(100 * MS, 3 * S), Sequel::Lull);
        true
    }

    /// All nodes take part again.
    pub(crate) fn end_outages(&mut self) {
        for node in 0..self.scenario.nodes() {
            if self.nodes[node].outage.take().is_some() {
                self.trace.note(self.now, node, "is back", 0, 0);
                self.wake(node, self.now);
                self.start_later(node, MS, 100 * MS);
            }
        }
    }

    /// The port of a running node refuses other nodes for a while. The node itself still reaches
    /// them, and clients reach it.
    pub(crate) fn refuse_connections(&mut self, node: usize, rng: &mut Rng) -> bool {
        if !self.nodes[node].is_up() {
            return false;
        }
        self.stats.refusing_ports += 1;
        let duration = self.some_time(rng);
        self.nodes[node].refuses_until = self.now + duration;
        self.break_connections(node);
        // Followers elect another leader at once, and only ListOffsets promises to notice that.
        self.break_leases();
        self.leases_hold_from += duration;
        true
    }

    /// A node fails. A moment later the operator asks for voters that need this node.
    pub(crate) fn change_after_fault(&mut self, node: usize, rng: &mut Rng) -> bool {
        let Some(leader) = self.leader().filter(|leader| *leader != node) else {
            return false;
        };
        let voters = self.voters_of_leader();
        let mut others = voters.iter().map(|id| place_of_id(*id));
        let other = others.find(|other| ![leader, node].contains(other));
        let key_of = |node: usize| self.nodes[node].claim.replica;
        let change = match other {
            _ if !self.voters.are_logged => Change::Upgrade,
            _ if rng.chance(300) => Change::Reassign(vec![id_of(leader), id_of(node)]),
            Some(other) if voters.contains(&id_of(node)) => Change::Remove(key_of(other)),
            _ => Change::Add(key_of(node)),
        };
        let outage = rng.pick(&[Outage::Hung, Outage::Hung, Outage::Dead]);
        if !self.may_change_voters() || !self.begin_outage(node, outage, rng) {
            return false;
        }
        self.stats.changes_after_faults += 1;
        self.later(rng.below(50 * MS), Sequel::Change(change));
        true
    }

    /// The operator adds a voter, and the leader is to hang when it has written that.
    pub(crate) fn hang_at_change(&mut self, node: usize) -> bool {
        let is_voter = self.voters_of_leader().contains(&id_of(node));
        if is_voter || !self.voters.are_logged || !self.may_change_voters() {
            return false;
        }
        self.joining = Some(node);
        self.ask(Change::Add(self.nodes[node].claim.replica));
        true
    }

    /// A leader appends a set of voters. If it has the awaited voter, that one does not receive the
    /// record before the leader hangs.
    pub(crate) fn on_voters_written(&mut self, leader: usize) {
        let voters = self.voters.of(leader);
        let has_joined = |node: &mut usize| voters.iter().any(|key| key.id == id_of(*node));
        if self.phase == Phase::Faults
            && let Some(node) = self.joining.take_if(has_joined)
        {
            let delay = self.rng.between(MS, 20 * MS);
            self.network.cut(leader, node, self.now + delay + 1);
            self.later(delay, Sequel::Hang(leader));
        }
    }
}
