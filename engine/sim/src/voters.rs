//! Voters that change while everything else goes wrong. Each quorum begins with fixed voters. Then
//! an operator moves them into the log, and from time to time adds one, removes one, or names those
//! that he wants. He does not change voters while a disk is lost, except to replace it.
//!
//! The simulator knows the voters of every log, so that it takes no disk that a quorum would need.

use crate::node::Loss;
use crate::plan::Phase;
use crate::queue::{MS, Nanos, S};
use crate::setup::{endpoint, id_of};
use crate::voter_sets::{Set, Wish};
use crate::world::{Event, World};
use quorate_raft::{NodeId, Offset, ReplicaKey, Voter, VoterChange, VoterChangeError};

/// The operator looks after so long again.
const INTERVALS: [Nanos; 4] = [200 * MS, 800 * MS, 2 * S, 4 * S];

impl World {
    /// The sets that may still count: of each log the last committed one, and all after it.
    fn sets_that_may_count(&self) -> Vec<&Set> {
        let committed = self.checkers.committed.log().end();
        let mut sets = Vec::new();
        for log in &self.checkers.logs[..self.scenario.nodes()] {
            let entries = log.appended().entries().iter().rev();
            for entry in entries.filter(|entry| entry.is_control) {
                if let Some(set) = self.voters.by_content.get(&entry.content) {
                    sets.push(set);
                    if entry.end <= committed {
                        break;
                    }
                }
            }
        }
        sets
    }

    /// Whether the log of a node names voters.
    pub(crate) fn has_voters_in_log(&self, node: usize) -> bool {
        let mut entries = self.checkers.logs[node].flushed().entries().iter();
        entries.any(|entry| entry.is_control && self.voters.by_content.contains_key(&entry.content))
    }

    /// Whether any log names voters.
    pub(crate) fn are_voters_moving(&self) -> bool {
        !self.sets_that_may_count().is_empty()
    }

    /// Whether every set that may count has a majority without the disk of `node`, and none is a
    /// step on the way to another one.
    pub(crate) fn can_do_without(&self, node: usize) -> bool {
        let is_there = |key: &&ReplicaKey| {
            let place = usize::try_from(key.id).expect("a node") - 1;
            place != node && self.nodes[place].claim.replica == **key
        };
        let has_majority = |voters: &[ReplicaKey]| {
            let there = voters.iter().filter(is_there).count();
            there > voters.len() / 2
        };
        // The core of a node may be a step ahead of its log.
        let running = self
            .own_nodes()
            .iter()
            .filter_map(|node| node.running.as_ref());
        let mut cores = running.map(|running| running.member.replica.raft());
        let cores_can = cores.all(|raft| {
            let voters = raft.voters().voters().iter().map(|voter| voter.key);
            !raft.has_voters_in_log() || has_majority(&voters.collect::<Vec<_>>())
        });
        let sets = self.sets_that_may_count();
        cores_can
            && sets
                .iter()
                .all(|set| has_majority(&set.voters) && !set.is_step)
    }

    /// Whether a set that may count has a voter with this disk.
    pub(crate) fn is_some_voter(&self, key: ReplicaKey) -> bool {
        let sets = self.sets_that_may_count();
        sets.iter().any(|set| set.voters.contains(&key))
    }

    /// Whether the leader has no step to take, and the last one is committed.
    pub(crate) fn are_voters_settled(&self) -> bool {
        let running = self
            .leader()
            .and_then(|leader| self.nodes[leader].running.as_ref());
        running.is_some_and(|running| {
            let raft = running.member.replica.raft();
            raft.voters_record().is_none_or(|record| {
                record.reassignment.is_none() && raft.high_watermark() > Some(record.offset)
            })
        })
    }

    /// The operator changes the voters, if he may.
    pub(crate) fn operate_voters(&mut self) {
        if self.phase != Phase::Faults {
            return self.end_reassignment();
        }
        let pause = self.rng.pick(&INTERVALS);
        self.queue.push(self.now + pause, Event::Voters);
        let Some(leader) = self.leader().filter(|_| self.is_calm_for_voters()) else {
            return;
        };
        let now = self.nodes[leader].clocks(self.now);
        let Some(running) = &mut self.nodes[leader].running else {
            return;
        };
        let replica = &mut running.member.replica;
        if !replica.raft().has_voters_in_log() {
            let written = replica.upgrade_voters(now);
            return self.on_voters_asked(leader, "moves its voters into the log", written);
        }
        let current: Vec<ReplicaKey> = replica
            .raft()
            .voters()
            .voters()
            .iter()
            .map(|voter| voter.key)
            .collect();
        let any = self.rng.index(self.scenario.nodes());
        let key = self.nodes[any].claim.replica;
        let voter = Voter {
            key,
            endpoint: endpoint(key.id),
        };
        let what = self.rng.below(10);
        let mut target: Vec<ReplicaKey> = self
            .own_nodes()
            .iter()
            .map(|node| node.claim.replica)
            .collect();
        let wanted = 1 + self.rng.index(target.len().min(7));
        while target.len() > wanted {
            let dropped = self.rng.index(target.len());
            target.remove(dropped);
        }
        let (text, wish) = match what {
            0..3 if !current.contains(&key) => {
                ("adds a voter", Wish::Change(VoterChange::Add(voter)))
            }
            0..3 => ("removes a voter", Wish::Change(VoterChange::Remove(key))),
            3 => (
                "notes where a voter is",
                Wish::Change(VoterChange::Update(voter)),
            ),
            4 => ("cancels the reassignment", Wish::Cancel),
            5..7 => {
                if let Some((text, written)) = self.change_policy(leader) {
                    self.on_voters_asked(leader, text, written);
                }
                return;
            }
            _ => ("begins a reassignment", Wish::Reassign(target)),
        };
        self.request_voters(leader, text, wish);
    }

    /// Whether no disk is lost, and no stray runs.
    pub(crate) fn is_calm_for_voters(&self) -> bool {
        let mut nodes = self.own_nodes().iter();
        nodes.all(|node| node.loss == Loss::Nothing)
            && self.nodes[self.scenario.nodes()].running.is_none()
    }

    /// Nothing changes any more. A reassignment may wait for a disk that is lost: the second time
    /// that it is cancelled it stops where it is.
    fn end_reassignment(&mut self) {
        if !matches!(self.phase, Phase::Recovering { .. } | Phase::Healed { .. }) {
            return;
        }
        self.queue.push(self.now + S, Event::Voters);
        let Some(leader) = self.leader().filter(|_| !self.are_voters_settled()) else {
            return;
        };
        self.request_voters(leader, "cancels what does not end", Wish::Cancel);
    }

    pub(crate) fn on_voters_asked(
        &mut self,
        leader: usize,
        what: &'static str,
        written: Result<Offset, VoterChangeError>,
    ) {
        self.wake(leader, self.now);
        match written {
            Ok(offset) => {
                self.stats.voter_changes += 1;
                self.trace
                    .say(self.now, leader, format_args!("{what} at {offset}"));
            }
            Err(error) => {
                self.stats.refused_voter_changes += 1;
                self.trace
                    .say(self.now, leader, format_args!("{what}: not now, {error:?}"));
            }
        }
    }

    /// Asks the leader to put a new disk in the place of the one that `node` has lost.
    pub(crate) fn ask_to_replace(&mut self, node: usize) {
        let new = self.nodes[node].claim.replica;
        let Some(leader) = self.leader() else {
            return;
        };
        let Some(running) = &self.nodes[leader].running else {
            return;
        };
        let raft = running.member.replica.raft();
        let is_moving = raft
            .voters_record()
            .is_none_or(|record| record.reassignment.is_some());
        let voters = raft.voters().voters().iter().map(|voter| voter.key);
        let replaced = |key: ReplicaKey| if key.id == new.id { new } else { key };
        let target: Vec<ReplicaKey> = voters.map(replaced).collect();
        if !is_moving {
            self.request_voters(leader, "replaces a lost disk", Wish::Reassign(target));
        }
    }

    /// The ids of the voters, as the leader has them.
    pub(crate) fn voters_of_leader(&self) -> Vec<NodeId> {
        let running = self
            .leader()
            .and_then(|leader| self.nodes[leader].running.as_ref());
        let Some(running) = running else {
            return (0..self.scenario.voters).map(id_of).collect();
        };
        let voters = running.member.replica.raft().voters().voters().iter();
        voters.map(|voter| voter.key.id).collect()
    }
}
