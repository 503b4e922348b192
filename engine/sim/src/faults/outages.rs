//! Lasting faults of a single node: its process hangs, or is dead and refuses connections. They
//! only hit a node that no majority depends on, and last until the end of the next quiet period.

use crate::clients::change::OperatorChange;
use crate::faults::plan::Phase;
use crate::faults::voters::node_id_to_index;
use crate::rng::Rng;
use crate::world::node::Outage;
use crate::world::queue::{MS, S};
use crate::world::setup::node_index_to_id;
use crate::world::{FaultFollowUp, World};

impl World {
    /// Hangs or kills a node if a majority remains without it. Returns whether the outage began.
    pub(crate) fn begin_outage(&mut self, node: usize, outage: Outage, rng: &mut Rng) -> bool {
        let is_there = self.nodes[node].is_up() && self.nodes[node].outage.is_none();
        if self.phase != Phase::Faults || !is_there || !self.has_majority_without_node(node) {
            return false;
        }
        self.nodes[node].outage = Some(outage);
        match outage {
            Outage::Hung => {
                self.trace.record_event(self.now, node, "hangs", 0, 0);
                self.stats.hangs += 1;
            }
            Outage::Dead => {
                self.crash(node);
                self.stats.deaths += 1;
            }
        }
        self.schedule_fault_follow_up(rng.between(100 * MS, 3 * S), FaultFollowUp::QuietPeriod);
        true
    }

    /// Resumes all hung nodes and restarts all dead ones.
    pub(crate) fn end_outages(&mut self) {
        for node in 0..self.scenario.nodes() {
            if self.nodes[node].outage.take().is_some() {
                self.trace.record_event(self.now, node, "is back", 0, 0);
                self.schedule_node_wakeup(node, self.now);
                self.schedule_node_start(node, MS, 100 * MS);
            }
        }
    }

    /// Makes a running node temporarily refuse connections from other nodes. Its outgoing
    /// connections and its clients still work. Returns false if the node is not up.
    pub(crate) fn refuse_connections(&mut self, node: usize, rng: &mut Rng) -> bool {
        if !self.nodes[node].is_up() {
            return false;
        }
        self.stats.refusing_ports += 1;
        let duration = self.random_duration(rng);
        self.nodes[node].refuses_connections_until = self.now + duration;
        self.break_connections(node);
        // Followers elect a new leader immediately, and only ListOffsets is guaranteed to notice.
        self.suspend_lease_checks();
        self.lease_checks_resume_at += duration;
        true
    }

    /// Takes a node down, and shortly afterwards requests a voter change that would depend on that
    /// node. Returns false if the fault must be postponed.
    pub(crate) fn fail_node_then_change_voters(&mut self, node: usize, rng: &mut Rng) -> bool {
        let Some(leader) = self.leader().filter(|leader| *leader != node) else {
            return false;
        };
        let voters = self.leader_voter_ids();
        let mut others = voters.iter().map(|id| node_id_to_index(*id));
        let other = others.find(|other| ![leader, node].contains(other));
        let key_of = |node: usize| self.nodes[node].node_config.replica;
        let change = match other {
            _ if !self.voter_sets.has_voters_in_log => OperatorChange::Upgrade,
            _ if rng.chance(300) => {
                OperatorChange::Reassign(vec![node_index_to_id(leader), node_index_to_id(node)])
            }
            Some(other) if voters.contains(&node_index_to_id(node)) => {
                OperatorChange::Remove(key_of(other))
            }
            _ => OperatorChange::Add(key_of(node)),
        };
        let outage = rng.pick(&[Outage::Hung, Outage::Hung, Outage::Dead]);
        if !self.may_change_voters() || !self.begin_outage(node, outage, rng) {
            return false;
        }
        self.stats.changes_after_faults += 1;
        self.schedule_fault_follow_up(rng.below(50 * MS), FaultFollowUp::Change(change));
        true
    }

    /// Requests that `node` be added as a voter, and arranges for the leader to hang after
    /// appending the change. Returns false if the fault must be postponed.
    pub(crate) fn hang_leader_during_voter_change(&mut self, node: usize) -> bool {
        let is_voter = self.leader_voter_ids().contains(&node_index_to_id(node));
        if is_voter || !self.voter_sets.has_voters_in_log || !self.may_change_voters() {
            return false;
        }
        self.hang_leader_on_adding_node = Some(node);
        self.send_operator_request(OperatorChange::Add(self.nodes[node].node_config.replica));
        true
    }

    /// Handles a voter set appended by the leader. If it adds the node chosen by
    /// [`Self::hang_leader_during_voter_change`], the leader hangs before that node receives the
    /// record.
    pub(crate) fn on_voters_written(&mut self, leader: usize) {
        let voters = self.voter_sets.latest_voters(leader);
        let has_joined =
            |node: &mut usize| voters.iter().any(|key| key.id == node_index_to_id(*node));
        if self.phase == Phase::Faults
            && let Some(node) = self.hang_leader_on_adding_node.take_if(has_joined)
        {
            let delay = self.rng.between(MS, 20 * MS);
            self.network.cut_link(leader, node, self.now + delay + 1);
            self.schedule_fault_follow_up(delay, FaultFollowUp::Hang(leader));
        }
    }
}
