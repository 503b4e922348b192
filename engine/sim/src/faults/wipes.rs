//! A fault that wipes a node's disk, repeats its original format command and restarts it
//! immediately.
//!
//! With a static voter set the node returns with a new directory id, and with
//! `--initial-controllers` it keeps the old one. If the command names no other voter, the node
//! starts a second log history at its old address. That process is modelled as a stray, so the
//! checkers accept nothing from it.

use crate::checkers::Violation;
use crate::faults::voters::node_id_to_index;
use crate::rng::Rng;
use crate::scenario::FirstCommand;
use crate::world::node::{DiskLossState, Node};
use crate::world::queue::{MS, S};
use crate::world::setup::{NodeConfig, formatted_disk, log_dir, node_index_to_id};
use crate::world::{FaultFollowUp, World};
use quorate_raft::DirectoryId;
use quorate_storage::{read_history, read_voter_holders};

impl World {
    /// Schedules a wipe of one of the initial voters. Also cuts `lagging` off from the leader, to
    /// create an outdated candidate that the wiped voter could elect. Returns false if the fault
    /// must be postponed.
    pub(crate) fn schedule_disk_wipe(&mut self, lagging: usize, rng: &mut Rng) -> bool {
        let node = node_id_to_index(rng.pick(&self.voter_sets.initial_voters).id);
        if !self.may_wipe(node) {
            return false;
        }
        if let Some(leader) = self.leader().filter(|_| lagging != node) {
            let until = self.now + 3 * self.scenario.fetch_timeout_ms() * MS;
            self.network.cut_link(leader, lagging, until);
        }
        self.schedule_fault_follow_up(rng.below(300 * MS), FaultFollowUp::Wipe(node));
        true
    }

    /// Returns whether the quorum can tolerate a wipe of `node`. A node can reject a wiped voter
    /// only if it has seen that voter before, and a foreign history only if it has its own history
    /// id.
    fn may_wipe(&self, node: usize) -> bool {
        let has_history = |other: &Node| {
            let stored = read_history(&other.disk.durable_only(), &log_dir());
            other.disk_loss_state == DiskLossState::Nothing
                && other.emulated_log_version.is_none()
                && stored.is_ok_and(|stored| stored.history_id.id != 0)
        };
        self.nodes[self.scenario.nodes()].running_state.is_none()
            && !self.scenario.ignores_process_ids()
            && self.nodes[node].outage.is_none()
            && self.nodes[node].is_up()
            && self.has_majority_without_node(node)
            && self.nodes_without_stray_process().iter().all(has_history)
            && self.is_known_to_all_voters(node)
    }

    /// Returns whether all other voters have persisted the identity of `node`. Always true for an
    /// observer, or if process identities are disabled.
    pub(crate) fn is_known_to_all_voters(&self, node: usize) -> bool {
        let voters = self.leader_voter_ids();
        let mut others = voters.iter().map(|id| node_id_to_index(*id));
        self.scenario.ignores_process_ids()
            || !voters.contains(&node_index_to_id(node))
            || others.all(|other| other == node || self.has_stored_peer_identity(other, node))
    }

    /// Returns whether `other` has persisted the directory id and the current start id of `node`.
    fn has_stored_peer_identity(&self, other: usize, node: usize) -> bool {
        let disk = &self.nodes[other].disk;
        let own = self.nodes[other].node_config.replica;
        let holders = read_voter_holders(&disk.durable_only(), &log_dir(), own.directory_id);
        let process = &self.nodes[node].process_identity;
        let held = (process.replica.directory_id, process.start);
        let mut holders = holders.unwrap_or_default().into_iter();
        holders.any(|holder| (holder.directory_id, holder.start) == held)
    }

    pub(crate) fn wipe_disk(&mut self, node: usize, rng: &mut Rng) -> Result<(), Violation> {
        if !self.may_wipe(node) {
            return Ok(());
        }
        self.destroy_disk(node);
        let command = self.scenario.effective_format_mode();
        let text = format_args!("is formatted again: {command:?}");
        self.trace.print_line(self.now, node, text);
        let mut node_config = NodeConfig::new(
            &self.scenario,
            node_index_to_id(node),
            self.nodes[node].replacement_disk_count + 1,
        );
        match command {
            FirstCommand::FixedVoters => self.stats.wipes_fixed += 1,
            FirstCommand::Start => self.stats.wipes_start += 1,
            FirstCommand::Standalone => self.stats.wipes_standalone += 1,
            FirstCommand::InitialControllers => {
                self.stats.wipes_initial += 1;
                node_config = NodeConfig::new(&self.scenario, node_index_to_id(node), 0);
            }
        }
        self.schedule_fault_follow_up(rng.between(S, 5 * S), FaultFollowUp::QuietPeriod);
        if self.voter_sets.initial_voters.len() == 1 {
            self.start_split_brain_quorum(node, node_config, rng);
            return Ok(());
        }
        let disk = formatted_disk(&self.scenario, &node_config);
        self.install_disk_and_start(node, node_config, disk)
    }

    fn start_split_brain_quorum(
        &mut self,
        node: usize,
        mut node_config: NodeConfig,
        rng: &mut Rng,
    ) {
        if self.scenario.effective_format_mode() != FirstCommand::InitialControllers {
            node_config.replica.directory_id =
                DirectoryId(std::array::from_fn(|_| rng.next_u64() as u8));
        }
        let place = self.scenario.nodes();
        self.nodes[place].id = node_index_to_id(node);
        self.nodes[place].address = self.nodes[node].address.clone();
        self.nodes[place].disk = formatted_disk(&self.scenario, &node_config);
        self.make_disk_ids_unique(&self.nodes[place].disk);
        self.nodes[place].injected_corruption = None;
        self.nodes[place].node_config = node_config;
        self.has_split_brain_quorum = self.launch_stray_process(rng.next_u64());
        // A restarted node must be able to identify its history from its disk alone.
        for other in 0..self.scenario.nodes() {
            if rng.chance(500) {
                self.crash_and_restart(other, rng);
            }
        }
    }

    /// Stops the wiped node that has formed its own quorum. The operator reformats it correctly
    /// later.
    pub(crate) fn stop_split_brain_quorum(&mut self) {
        if std::mem::take(&mut self.has_split_brain_quorum) {
            self.stop_stray_process();
        }
    }
}
