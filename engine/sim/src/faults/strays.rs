//! Strays: processes that run with a voter's id beside the voter itself. Somebody copied a
//! configuration, a disk, or wrote another list of voters. They must change nothing.
//!
//! A stray lives so shortly that its voter cannot be taken for lost: it would take its place by
//! right. A copy of a disk ends before its voter seems to be gone, and with the next fault: then
//! nobody could tell it from its voter after a restart. No stray starts while a change of the
//! voters waits: that may name its id.

use crate::checkers::{DurableLog, LogCopy, Violation};
use crate::faults::plan::Phase;
use crate::rng::Rng;
use crate::world::node::{Node, StartError};
use crate::world::queue::MS;
use crate::world::setup::{Claim, empty_disk, endpoint, id_of, voter_ids};
use crate::world::{Event, World};
use quorate_raft::{DirectoryId, Epoch, ReplicaKey};

/// What somebody did by mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    /// A copied configuration with the voter's id, and a new disk.
    Configuration,
    /// A copy of the voter's disk.
    Disk,
    /// The same as the first, with another list of voters.
    Voters,
}

impl World {
    /// Whether this is the place of a stray.
    pub(crate) fn is_stray(&self, node: usize) -> bool {
        node == self.scenario.nodes()
    }

    /// All nodes but the stray.
    pub(crate) fn own_nodes(&self) -> &[Node] {
        &self.nodes[..self.scenario.nodes()]
    }

    /// Starts a stray with the id of a voter, if its leader hears that voter and all voters know
    /// its directory: before that nobody can tell who is who.
    pub(crate) fn start_stray(&mut self, any: usize, leader: usize, rng: &mut Rng) {
        let mistake = rng.pick(&[Mistake::Configuration, Mistake::Disk, Mistake::Voters]);
        let is_copy = mistake == Mistake::Disk;
        let voter = any % self.scenario.voters;
        // Its voter is not silent for longer than a fetch timeout until the stray ends.
        let longest_ms = self.scenario.fetch_timeout_ms() / if is_copy { 2 } else { 1 };
        if self.is_stray_lasting() || self.scenario.has_nameless_processes() {
            return;
        }
        self.stop_stray();
        if self.scenario.voters < 2
            || is_copy && voter == leader
            || !self.is_known(voter, leader, longest_ms)
            || is_copy && !self.is_connected(voter, leader)
            || self.is_change_asked()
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
            self.nodes[voter].claim.replica.directory_id
        } else {
            DirectoryId([0xee; 16])
        };
        self.nodes[place].id = id;
        self.nodes[place].claim = Claim {
            replica: ReplicaKey { id, directory_id },
            voters,
            ..self.nodes[voter].claim.clone()
        };
        self.nodes[place].address = endpoint(id_of(place));
        self.nodes[place].disk = disk;
        let flipped = self.nodes[voter].flipped.clone();
        self.nodes[place].flipped = flipped.filter(|_| is_copy);
        self.undo_damage(place);
        let text = format_args!("a stray starts with the id of {id}: {mistake:?}");
        self.trace.say(self.now, place, text);
        if self.begin_stray(rng.next_u64()) {
            let at = self.now + rng.between(longest_ms / 4, longest_ms) * MS;
            let life = self.nodes[place].life;
            self.queue.push(at, Event::EndStray(life));
        }
    }

    /// Starts the lone voter of the scenario: its list has no voter but itself, and the others
    /// reach it where they expect it. It forms a quorum of its own, and theirs goes on without it.
    pub(crate) fn start_lone_voter(&mut self) {
        let Some(voter) = self.scenario.lone_voter() else {
            return;
        };
        let place = self.scenario.nodes();
        self.nodes[place].id = id_of(voter);
        self.nodes[place].claim = Claim {
            voters: vec![id_of(voter)],
            ..self.nodes[voter].claim.clone()
        };
        self.nodes[place].address = self.nodes[voter].address.clone();
        let seed = self.rng.next_u64();
        self.begin_stray(seed);
    }

    /// Whether the stray has taken the address of a node, and stays through a lull.
    pub(crate) fn is_stray_lasting(&self) -> bool {
        let has_faults = matches!(self.phase, Phase::Faults | Phase::Lull { .. });
        self.has_second_history || self.scenario.lone_voter().is_some() && has_faults
    }

    /// Whether the stray runs now.
    pub(crate) fn begin_stray(&mut self, seed: u64) -> bool {
        let place = self.scenario.nodes();
        self.read_addresses(place);
        let nothing = LogCopy::default();
        let committed = self.checkers.committed.log();
        match self.nodes[place].start(self.now, &self.scenario, seed, nothing, committed) {
            Ok(found) => {
                self.checkers.logs[place] = DurableLog::found(id_of(place), found.log);
            }
            // A copy that was made while the voter wrote need not be whole.
            Err(StartError::Violation(_) | StartError::Crashed | StartError::DiskFailed(_)) => {
                return false;
            }
        }
        self.stats.strays += 1;
        self.wake(place, self.now);
        true
    }

    /// Whether the leader holds a Fetch of this start of `voter`, and has no other start in mind.
    /// Otherwise nothing tells a copy from a restart.
    fn is_connected(&self, voter: usize, leader: usize) -> bool {
        let start = self.nodes[voter].process.start;
        let running = self.nodes[leader].running.as_ref();
        let raft = running.map(|running| running.member.replica.raft());
        raft.is_some_and(|raft| raft.is_connected_to(id_of(voter), start))
            && self.network.is_taken(voter, leader)
            && self.nodes[leader].refuses_until <= self.now
    }

    /// Whether the leader heard `voter` a moment ago, and every voter knows its directory.
    fn is_known(&self, voter: usize, leader: usize, within_ms: u64) -> bool {
        let directory_id = self.nodes[voter].claim.replica.directory_id;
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

    /// The stray of this life has had its time.
    pub(crate) fn end_stray(&mut self, life: u64) {
        if self.nodes[self.scenario.nodes()].life == life {
            self.stop_stray();
        }
    }

    /// Ends a stray, if there is one.
    pub(crate) fn stop_stray(&mut self) {
        let place = self.scenario.nodes();
        if self.nodes[place].running.is_some() {
            self.trace
                .note(self.now, place, "the stray is stopped", 0, 0);
            self.stop(place);
        }
    }

    /// The id and the directory that the stray claims.
    pub(crate) fn stray_replica(&self) -> ReplicaKey {
        self.nodes[self.scenario.nodes()].claim.replica
    }

    /// Ends a stray that runs on a copy of a voter's disk.
    pub(crate) fn end_copy(&mut self) {
        let stray = self.stray_replica();
        let mut own = self.own_nodes().iter();
        if !self.is_stray_lasting() && own.any(|node| node.claim.replica == stray) {
            self.stop_stray();
        }
    }

    /// A stray may lead a quorum of its own, and no other.
    pub(crate) fn check_stray_leader(&self, node: usize, epoch: Epoch) -> Result<(), Violation> {
        let claim = &self.nodes[node].claim;
        let is_alone = claim.voters != voter_ids(&self.scenario) && claim.voters.len() == 1;
        if is_alone || self.has_second_history {
            return Ok(());
        }
        Err(Violation::StrayLeads {
            voter: claim.replica.id,
            epoch,
        })
    }
}
