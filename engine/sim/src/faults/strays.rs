//! Stray processes, which use a voter's id while the real voter is running. They model a copied
//! configuration, a copied disk or a wrong voter list, and must have no effect on the quorum.
//!
//! There is at most one stray at a time. It occupies an extra slot at the end of `World::nodes`.
//! The simulator avoids the cases in which a stray would be legitimate or undetectable:
//!
//! - A stray stops before the real voter can be considered lost, because it could then rightfully
//!   replace that voter.
//! - A stray on a copied disk stops before the real voter appears to be gone, and at the next
//!   fault. Otherwise it would be indistinguishable from the restarted voter.
//! - No stray starts while a voter change is pending, because the change may name its id.

use crate::checkers::{DurableLog, LogCopy, Violation};
use crate::faults::plan::Phase;
use crate::rng::Rng;
use crate::world::node::{Node, StartError};
use crate::world::queue::MS;
use crate::world::setup::{NodeConfig, empty_disk, endpoint, node_index_to_id, voter_ids};
use crate::world::{Event, World};
use quorate_raft::{DirectoryId, Epoch, ReplicaKey};

/// The operator error that creates a stray process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OperatorMistake {
    /// A copied configuration with the voter's id, and a new disk.
    Configuration,
    /// A copy of the voter's disk.
    Disk,
    /// A copied configuration with a different voter list, and a new disk.
    Voters,
}

impl World {
    /// Returns whether `node` is the index reserved for the stray process that impersonates a
    /// voter.
    pub(crate) fn is_stray_process(&self, node: usize) -> bool {
        node == self.scenario.nodes()
    }

    /// Returns the legitimate voters and observers, excluding the stray process.
    pub(crate) fn nodes_without_stray_process(&self) -> &[Node] {
        &self.nodes[..self.scenario.nodes()]
    }

    /// Starts a stray process with a voter's id. Does nothing unless the leader is in contact with
    /// that voter and all voters know its directory id, because the two processes would otherwise
    /// be indistinguishable.
    pub(crate) fn inject_stray_voter_process(&mut self, any: usize, leader: usize, rng: &mut Rng) {
        let mistake = rng.pick(&[
            OperatorMistake::Configuration,
            OperatorMistake::Disk,
            OperatorMistake::Voters,
        ]);
        let is_copy = mistake == OperatorMistake::Disk;
        let voter = any % self.scenario.voters;
        // Stop the stray before the real voter can be considered lost.
        let longest_ms = self.scenario.fetch_timeout_ms() / if is_copy { 2 } else { 1 };
        if self.is_stray_process_long_lived() || self.scenario.ignores_process_ids() {
            return;
        }
        self.stop_stray_process();
        if self.scenario.voters < 2
            || is_copy && voter == leader
            || !self.is_voter_live_and_identified(voter, leader, longest_ms)
            || is_copy && !self.is_voter_connected_to_leader(voter, leader)
            || self.has_pending_voter_change()
        {
            return;
        }
        let place = self.scenario.nodes();
        let id = node_index_to_id(voter);
        let disk = if is_copy {
            self.nodes[voter].disk.durable_only()
        } else {
            empty_disk()
        };
        disk.limit_room(None);
        let mut voters = voter_ids(&self.scenario);
        if mistake == OperatorMistake::Voters {
            match rng.below(3) {
                0 => voters = vec![id],
                1 => voters.push(node_index_to_id(place)),
                _ => voters.retain(|other| *other == id || other % 2 == id % 2),
            }
        }
        let directory_id = if is_copy {
            self.nodes[voter].node_config.replica.directory_id
        } else {
            DirectoryId([0xee; 16])
        };
        self.nodes[place].id = id;
        self.nodes[place].node_config = NodeConfig {
            replica: ReplicaKey { id, directory_id },
            voters,
            ..self.nodes[voter].node_config.clone()
        };
        self.nodes[place].address = endpoint(node_index_to_id(place));
        self.nodes[place].disk = disk;
        let flipped = self.nodes[voter].injected_corruption.clone();
        self.nodes[place].injected_corruption = flipped.filter(|_| is_copy);
        self.undo_damage(place);
        let text = format_args!("a stray starts with the id of {id}: {mistake:?}");
        self.trace.print_line(self.now, place, text);
        if self.launch_stray_process(rng.next_u64()) {
            let at = self.now + rng.between(longest_ms / 4, longest_ms) * MS;
            let incarnation = self.nodes[place].incarnation;
            self.event_queue.push(at, Event::EndStray(incarnation));
        }
    }

    /// Starts the scenario's misconfigured voter, if any, whose voter list contains only itself. It
    /// listens at the expected address and forms its own quorum, while the other voters continue
    /// without it.
    pub(crate) fn start_misconfigured_sole_voter(&mut self) {
        let Some(voter) = self.scenario.misconfigured_sole_voter() else {
            return;
        };
        let place = self.scenario.nodes();
        self.nodes[place].id = node_index_to_id(voter);
        self.nodes[place].node_config = NodeConfig {
            voters: vec![node_index_to_id(voter)],
            ..self.nodes[voter].node_config.clone()
        };
        self.nodes[place].address = self.nodes[voter].address.clone();
        let seed = self.rng.next_u64();
        self.launch_stray_process(seed);
    }

    /// Returns whether a stray process has taken over a node's address and keeps running through
    /// quiet periods.
    pub(crate) fn is_stray_process_long_lived(&self) -> bool {
        let has_faults = matches!(self.phase, Phase::Faults | Phase::Quiet { .. });
        self.has_split_brain_quorum
            || self.scenario.misconfigured_sole_voter().is_some() && has_faults
    }

    /// Starts the configured stray process and returns whether it came up.
    pub(crate) fn launch_stray_process(&mut self, seed: u64) -> bool {
        let place = self.scenario.nodes();
        self.refresh_configured_addresses(place);
        let nothing = LogCopy::default();
        let committed = self.checkers.committed_log.log();
        match self.nodes[place].start(self.now, &self.scenario, seed, nothing, committed) {
            Ok(found) => {
                self.checkers.durability_by_node[place] =
                    DurableLog::found(node_index_to_id(place), found.log);
            }
            // A disk that was copied during a write may be inconsistent.
            Err(StartError::Violation(_) | StartError::Crashed | StartError::DiskFailed(_)) => {
                return false;
            }
        }
        self.stats.strays += 1;
        self.schedule_node_wakeup(place, self.now);
        true
    }

    /// Returns whether the leader holds a Fetch from the current incarnation of `voter` and tracks
    /// no other incarnation. Only then can it distinguish a copied disk from a restart.
    fn is_voter_connected_to_leader(&self, voter: usize, leader: usize) -> bool {
        let start = self.nodes[voter].process_identity.start;
        let running = self.nodes[leader].running_state.as_ref();
        let raft = running.map(|running| running.member.replica.raft());
        raft.is_some_and(|raft| raft.is_connected_to(node_index_to_id(voter), start))
            && self.network.has_pending_request(voter, leader)
            && self.nodes[leader].refuses_connections_until <= self.now
    }

    /// Returns whether `voter` is up, has fetched from the leader within `within_ms`, and has a
    /// directory id that all other voters know.
    fn is_voter_live_and_identified(&self, voter: usize, leader: usize, within_ms: u64) -> bool {
        let directory_id = self.nodes[voter].node_config.replica.directory_id;
        let knows = |node: &Node| {
            let running = node.running_state.as_ref();
            running.is_some_and(|running| {
                let holders = running.member.replica.raft().holders();
                let known = holders
                    .iter()
                    .find(|holder| holder.id == node_index_to_id(voter));
                known.is_some_and(|known| known.directory_id == directory_id)
            })
        };
        let voters = self.nodes[..self.scenario.voters].iter().enumerate();
        let all_know = voters
            .filter(|(node, _)| *node != voter)
            .all(|(_, node)| knows(node));
        let now = self.nodes[leader].clocks(self.now).instant;
        let running = self.nodes[leader].running_state.as_ref();
        let quorum = running.and_then(|running| running.member.replica.raft().describe(now));
        let is_heard = quorum.is_some_and(|quorum| {
            let mut voters = quorum.voters.iter();
            let seen = voters.find(|known| known.replica.id == node_index_to_id(voter));
            let seen = seen.and_then(|voter| voter.last_fetch);
            seen.is_some_and(|at| now.ms_since(at) < within_ms)
        });
        all_know && is_heard && self.nodes[voter].is_up() && self.nodes[voter].outage.is_none()
    }

    /// Stops the stray process if it is still in the given incarnation.
    pub(crate) fn stop_stray_if_same_incarnation(&mut self, incarnation: u64) {
        if self.nodes[self.scenario.nodes()].incarnation == incarnation {
            self.stop_stray_process();
        }
    }

    /// Stops the stray process, if one is running.
    pub(crate) fn stop_stray_process(&mut self) {
        let place = self.scenario.nodes();
        if self.nodes[place].running_state.is_some() {
            self.trace
                .record_event(self.now, place, "the stray is stopped", 0, 0);
            self.stop_node(place);
        }
    }

    /// Returns the node id and directory id that the stray process claims.
    pub(crate) fn stray_process_replica_key(&self) -> ReplicaKey {
        self.nodes[self.scenario.nodes()].node_config.replica
    }

    /// Stops the stray process if it runs on a copy of a voter's disk.
    pub(crate) fn stop_process_on_cloned_disk(&mut self) {
        let stray = self.stray_process_replica_key();
        let mut own = self.nodes_without_stray_process().iter();
        if !self.is_stray_process_long_lived() && own.any(|node| node.node_config.replica == stray)
        {
            self.stop_stray_process();
        }
    }

    /// Checks a stray process that became leader, which is allowed only in a quorum of its own.
    pub(crate) fn check_stray_leader(&self, node: usize, epoch: Epoch) -> Result<(), Violation> {
        let node_config = &self.nodes[node].node_config;
        let is_alone =
            node_config.voters != voter_ids(&self.scenario) && node_config.voters.len() == 1;
        if is_alone || self.has_split_brain_quorum {
            return Ok(());
        }
        Err(Violation::StrayLeads {
            voter: node_config.replica.id,
            epoch,
        })
    }
}
