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
use crate::world::setup::{NodeConfig, empty_disk, endpoint, id_of, voter_ids};
use crate::world::{Event, World};
use quorate_raft::{DirectoryId, Epoch, ReplicaKey};

/// The operator error that creates a stray process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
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
    pub(crate) fn is_stray(&self, node: usize) -> bool {
        node == self.scenario.nodes()
    }

    /// Returns the legitimate voters and observers, excluding the stray process.
    pub(crate) fn legitimate_nodes(&self) -> &[Node] {
        &self.nodes[..self.scenario.nodes()]
    }

    /// Starts a stray process with a voter's id. Does nothing unless the leader is in contact with
    /// that voter and all voters know its directory id, because the two processes would otherwise
    /// be indistinguishable.
    pub(crate) fn start_stray(&mut self, any: usize, leader: usize, rng: &mut Rng) {
        let mistake = rng.pick(&[Mistake::Configuration, Mistake::Disk, Mistake::Voters]);
        let is_copy = mistake == Mistake::Disk;
        let voter = any % self.scenario.voters;
        // Stop the stray before the real voter can be considered lost.
        let longest_ms = self.scenario.fetch_timeout_ms() / if is_copy { 2 } else { 1 };
        if self.is_stray_lasting() || self.scenario.ignores_process_ids() {
            return;
        }
        self.stop_stray();
        if self.scenario.voters < 2
            || is_copy && voter == leader
            || !self.is_known(voter, leader, longest_ms)
            || is_copy && !self.is_connected(voter, leader)
            || self.is_change_requested()
        {
            return;
        }
        let place = self.scenario.nodes();
        let id = id_of(voter);
        let disk = if is_copy {
            self.nodes[voter].disk.durable_only()
        } else {
            empty_disk()
        };
        disk.limit_room(None);
        let mut voters = voter_ids(&self.scenario);
        if mistake == Mistake::Voters {
            match rng.below(3) {
                0 => voters = vec![id],
                1 => voters.push(id_of(place)),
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
        self.nodes[place].address = endpoint(id_of(place));
        self.nodes[place].disk = disk;
        let flipped = self.nodes[voter].injected_corruption.clone();
        self.nodes[place].injected_corruption = flipped.filter(|_| is_copy);
        self.undo_damage(place);
        let text = format_args!("a stray starts with the id of {id}: {mistake:?}");
        self.trace.print_line(self.now, place, text);
        if self.begin_stray(rng.next_u64()) {
            let at = self.now + rng.between(longest_ms / 4, longest_ms) * MS;
            let incarnation = self.nodes[place].incarnation;
            self.queue.push(at, Event::EndStray(incarnation));
        }
    }

    /// Starts the scenario's misconfigured voter, if any, whose voter list contains only itself. It
    /// listens at the expected address and forms its own quorum, while the other voters continue
    /// without it.
    pub(crate) fn start_lone_voter(&mut self) {
        let Some(voter) = self.scenario.lone_voter() else {
            return;
        };
        let place = self.scenario.nodes();
        self.nodes[place].id = id_of(voter);
        self.nodes[place].node_config = NodeConfig {
            voters: vec![id_of(voter)],
            ..self.nodes[voter].node_config.clone()
        };
        self.nodes[place].address = self.nodes[voter].address.clone();
        let seed = self.rng.next_u64();
        self.begin_stray(seed);
    }

    /// Returns whether a stray process has taken over a node's address and keeps running through
    /// quiet periods.
    pub(crate) fn is_stray_lasting(&self) -> bool {
        let has_faults = matches!(self.phase, Phase::Faults | Phase::Quiet { .. });
        self.has_second_history || self.scenario.lone_voter().is_some() && has_faults
    }

    /// Starts the configured stray process and returns whether it came up.
    pub(crate) fn begin_stray(&mut self, seed: u64) -> bool {
        let place = self.scenario.nodes();
        self.read_addresses(place);
        let nothing = LogCopy::default();
        let committed = self.checkers.committed.log();
        match self.nodes[place].start(self.now, &self.scenario, seed, nothing, committed) {
            Ok(found) => {
                self.checkers.logs[place] = DurableLog::found(id_of(place), found.log);
            }
            // A disk that was copied during a write may be inconsistent.
            Err(StartError::Violation(_) | StartError::Crashed | StartError::DiskFailed(_)) => {
                return false;
            }
        }
        self.stats.strays += 1;
        self.wake(place, self.now);
        true
    }

    /// Returns whether the leader holds a Fetch from the current incarnation of `voter` and tracks
    /// no other incarnation. Only then can it distinguish a copied disk from a restart.
    fn is_connected(&self, voter: usize, leader: usize) -> bool {
        let start = self.nodes[voter].process.start;
        let running = self.nodes[leader].running.as_ref();
        let raft = running.map(|running| running.member.replica.raft());
        raft.is_some_and(|raft| raft.is_connected_to(id_of(voter), start))
            && self.network.has_pending_request(voter, leader)
            && self.nodes[leader].refuses_until <= self.now
    }

    /// Returns whether `voter` is up, has fetched from the leader within `within_ms`, and has a
    /// directory id that all other voters know.
    fn is_known(&self, voter: usize, leader: usize, within_ms: u64) -> bool {
        let directory_id = self.nodes[voter].node_config.replica.directory_id;
        let knows = |node: &Node| {
            let running = node.running.as_ref();
            running.is_some_and(|running| {
                let holders = running.member.replica.raft().holders();
                let known = holders.iter().find(|holder| holder.id == id_of(voter));
                known.is_some_and(|known| known.directory_id == directory_id)
            })
        };
        let voters = self.nodes[..self.scenario.voters].iter().enumerate();
        let all_know = voters
            .filter(|(node, _)| *node != voter)
            .all(|(_, node)| knows(node));
        let now = self.nodes[leader].clocks(self.now).instant;
        let running = self.nodes[leader].running.as_ref();
        let quorum = running.and_then(|running| running.member.replica.raft().describe(now));
        let is_heard = quorum.is_some_and(|quorum| {
            let mut voters = quorum.voters.iter();
            let seen = voters.find(|known| known.replica.id == id_of(voter));
            let seen = seen.and_then(|voter| voter.last_fetch);
            seen.is_some_and(|at| now.ms_since(at) < within_ms)
        });
        all_know && is_heard && self.nodes[voter].is_up() && self.nodes[voter].outage.is_none()
    }

    /// Stops the stray process if it is still in the given incarnation.
    pub(crate) fn end_stray(&mut self, incarnation: u64) {
        if self.nodes[self.scenario.nodes()].incarnation == incarnation {
            self.stop_stray();
        }
    }

    /// Stops the stray process, if one is running.
    pub(crate) fn stop_stray(&mut self) {
        let place = self.scenario.nodes();
        if self.nodes[place].running.is_some() {
            self.trace
                .note(self.now, place, "the stray is stopped", 0, 0);
            self.stop(place);
        }
    }

    /// Returns the node id and directory id that the stray process claims.
    pub(crate) fn stray_replica(&self) -> ReplicaKey {
        self.nodes[self.scenario.nodes()].node_config.replica
    }

    /// Stops the stray process if it runs on a copy of a voter's disk.
    pub(crate) fn end_copy(&mut self) {
        let stray = self.stray_replica();
        let mut own = self.legitimate_nodes().iter();
        if !self.is_stray_lasting() && own.any(|node| node.node_config.replica == stray) {
            self.stop_stray();
        }
    }

    /// Checks a stray process that became leader, which is allowed only in a quorum of its own.
    pub(crate) fn check_stray_leader(&self, node: usize, epoch: Epoch) -> Result<(), Violation> {
        let node_config = &self.nodes[node].node_config;
        let is_alone =
            node_config.voters != voter_ids(&self.scenario) && node_config.voters.len() == 1;
        if is_alone || self.has_second_history {
            return Ok(());
        }
        Err(Violation::StrayLeads {
            voter: node_config.replica.id,
            epoch,
        })
    }
}
