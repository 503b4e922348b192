//! Voters that change while everything else goes wrong. An operator moves fixed voters into the
//! log, and from time to time adds one, removes one, or names a new set.
//!
//! The simulator knows the voters of every log, so that no lasting fault takes a node that a
//! majority needs. The operator has no such knowledge: the leader must refuse a harmful change.

use crate::clients::change::Change;
use crate::faults::plan::Phase;
use crate::scenario::FirstCommand;
use crate::world::node::{Loss, Node};
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::{id_of, voter_ids};
use crate::world::voter_sets::Set;
use crate::world::{Event, World};
use quorate_raft::{NodeId, Raft, ReplicaKey, Role};

/// The operator looks after so long again.
const INTERVALS: [Nanos; 4] = [200 * MS, 800 * MS, 2 * S, 4 * S];

/// The index of the node with this id.
pub(crate) fn place_of_id(id: NodeId) -> usize {
    usize::try_from(id).expect("a node") - 1
}

impl World {
    /// The sets that may still count: of each log the last committed one, and all after it.
    fn sets_that_may_count(&self) -> Vec<&Set> {
        let committed = self.checkers.committed.log().end();
        let nodes = 0..self.scenario.nodes();
        let sets = nodes.flat_map(|node| self.voters.newest_of(node, committed));
        sets.collect()
    }

    /// Whether the log of a node names voters.
    pub(crate) fn has_voters_in_log(&self, node: usize) -> bool {
        let mut entries = self.checkers.logs[node].flushed().entries().iter();
        entries.any(|entry| entry.is_control && self.voters.by_content.contains_key(&entry.content))
    }

    /// Whether any log names voters, or the quorum was formatted with them.
    pub(crate) fn are_voters_moving(&self) -> bool {
        self.voters.are_logged || !self.sets_that_may_count().is_empty()
    }

    /// Whether the voters have a majority without `node` and without the nodes that are out
    /// already. No other node may be about to change them: it cannot foresee a fault.
    pub(crate) fn can_do_without(&self, node: usize) -> bool {
        let is_sound = |key: &&ReplicaKey| {
            let place = place_of_id(key.id);
            let other = &self.nodes[place];
            place != node
                && key.matches(other.claim.replica)
                && other.outage.is_none()
                && other.loss == Loss::Nothing
                && !other.is_damaged()
                && self.scenario.lone_voter() != Some(place)
        };
        let has_majority =
            |voters: &[ReplicaKey]| voters.iter().filter(is_sound).count() > voters.len() / 2;
        // The core of a node may be a step ahead of its log.
        let core_can = |(place, other): (usize, &Node)| {
            let Some(running) = &other.running else {
                return true;
            };
            let raft = running.member.replica.raft();
            let is_changing = running.changes.values().any(Change::changes_voters)
                || raft.role() == Role::Leader && is_reassigning(raft);
            (place == node || !is_changing)
                && (!raft.has_voters_in_log() || has_majority(&keys_of(raft)))
        };
        let has_first = !self.voters.are_logged || self.is_nothing_committed();
        let sets = self.sets_that_may_count();
        self.own_nodes().iter().enumerate().all(core_can)
            && sets.iter().all(|set| has_majority(&set.voters))
            && (!has_first || has_majority(&self.voters.first))
    }

    /// Whether a set that may count has a voter with this disk.
    pub(crate) fn is_some_voter(&self, key: ReplicaKey) -> bool {
        let sets = self.sets_that_may_count();
        sets.iter().any(|set| set.voters.contains(&key))
            || self.is_nothing_committed() && self.voters.first.contains(&key)
    }

    fn is_nothing_committed(&self) -> bool {
        self.checkers.committed.log().end().0 == 0
    }

    /// The core of the newest leader.
    pub(crate) fn leading_core(&self) -> Option<&Raft> {
        let running = self.nodes[self.leader()?].running.as_ref();
        running.map(|running| running.member.replica.raft())
    }

    /// Whether a node has a request to change the voters.
    pub(crate) fn is_change_asked(&self) -> bool {
        let running = self.own_nodes().iter().flat_map(|node| &node.running);
        let mut changes = running.flat_map(|running| running.changes.values());
        changes.any(Change::changes_voters)
    }

    /// Whether the leader has no request to carry out and no step to take, and the last step is
    /// committed.
    pub(crate) fn are_voters_settled(&self) -> bool {
        !self.is_change_asked()
            && self.leading_core().is_some_and(|raft| {
                raft.voters_record().is_none_or(|record| {
                    record.reassignment.is_none() && raft.high_watermark() > Some(record.offset)
                })
            })
    }

    /// The operator changes the voters or the policy.
    pub(crate) fn operate_voters(&mut self) {
        if !matches!(self.phase, Phase::Faults | Phase::Lull { .. }) {
            return self.end_reassignment();
        }
        let pause = self.rng.pick(&INTERVALS);
        self.queue.push(self.now + pause, Event::Voters);
        if self.may_change_voters()
            && let Some(change) = self.some_change()
        {
            self.ask(change);
        }
    }

    /// The operator waits for the end of a lost disk, a damaged snapshot and a stray.
    pub(crate) fn may_change_voters(&self) -> bool {
        let mut nodes = self.own_nodes().iter();
        self.phase == Phase::Faults
            && self.scenario.voters_change_at().is_some()
            && nodes.all(|node| node.loss == Loss::Nothing && !node.has_damaged_snapshot())
            && self.nodes[self.scenario.nodes()].running.is_none()
    }

    fn some_change(&mut self) -> Option<Change> {
        let raft = self.leading_core()?;
        if !raft.has_voters_in_log() {
            return Some(Change::Upgrade);
        }
        let current = keys_of(raft);
        let is_new = self.scenario.first_command() == FirstCommand::Standalone;
        if is_new && self.stats.voter_changes == 0 && self.scenario.voters > 1 {
            return Some(Change::Reassign(voter_ids(&self.scenario)));
        }
        let any = self.rng.index(self.scenario.nodes());
        let key = self.nodes[any].claim.replica;
        Some(match self.rng.below(10) {
            0..3 if current.contains(&key) => Change::Remove(key),
            0..3 => Change::Add(key),
            3 => Change::Cancel,
            4..7 => Change::Policy(self.some_policy()),
            _ => {
                let mut target: Vec<NodeId> = (0..self.scenario.nodes()).map(id_of).collect();
                // Larger sets are more likely: only they survive a lasting fault.
                let sizes = [0, 1].map(|_| 1 + self.rng.index(target.len().min(7)));
                while target.len() > sizes[0].max(sizes[1]) {
                    target.remove(self.rng.index(target.len()));
                }
                Change::Reassign(target)
            }
        })
    }

    /// The faults are over. The operator cancels a reassignment only if it waits for a lost disk.
    /// The second cancel stops it where it is.
    fn end_reassignment(&mut self) {
        if !matches!(self.phase, Phase::Recovering { .. } | Phase::Healed { .. }) {
            return;
        }
        self.queue.push(self.now + S, Event::Voters);
        self.cancel_if_hopeless();
    }

    fn cancel_if_hopeless(&mut self) {
        let record = self.leading_core().and_then(Raft::voters_record);
        let reassignment = record.and_then(|record| record.reassignment.as_ref());
        let is_lost = |key: &ReplicaKey| self.nodes[place_of_id(key.id)].claim.replica != *key;
        if reassignment.is_some_and(|known| known.target.iter().any(is_lost)) {
            self.ask(Change::Cancel);
        }
    }

    /// Asks the leader to put a new disk in the place of one that is lost.
    pub(crate) fn ask_to_replace(&mut self) {
        if self.are_voters_settled() {
            self.ask(Change::Reassign(self.voters_of_leader()));
        } else {
            self.cancel_if_hopeless();
        }
    }

    /// The ids of the voters, as the leader has them.
    pub(crate) fn voters_of_leader(&self) -> Vec<NodeId> {
        let keys = self.leading_core().map(keys_of);
        let keys = keys.unwrap_or_else(|| self.voters.first.clone());
        keys.iter().map(|key| key.id).collect()
    }
}

fn keys_of(raft: &Raft) -> Vec<ReplicaKey> {
    let voters = raft.voters().voters().iter();
    voters.map(|voter| voter.key).collect()
}

fn is_reassigning(raft: &Raft) -> bool {
    let record = raft.voters_record();
    record.is_some_and(|record| record.reassignment.is_some())
}
