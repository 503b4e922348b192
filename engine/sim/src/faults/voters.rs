//! Membership changes concurrent with other faults. The operator moves a static voter set into the
//! log, and then periodically adds, removes or reassigns voters.
//!
//! The simulator tracks the voter sets in every log, so that no lasting fault hits a node that a
//! majority depends on. The operator does not use this knowledge, so it is up to the leader to
//! reject a harmful change.

use crate::clients::change::Change;
use crate::faults::plan::Phase;
use crate::scenario::FirstCommand;
use crate::world::node::{Loss, Node};
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::{id_of, voter_ids};
use crate::world::voter_sets::Set;
use crate::world::{Event, World};
use quorate_raft::{NodeId, Raft, ReplicaKey, Role};

/// The possible delays between the operator's changes.
const INTERVALS: [Nanos; 4] = [200 * MS, 800 * MS, 2 * S, 4 * S];

/// Converts a node id to its index in `World::nodes`.
pub(crate) fn index_of_id(id: NodeId) -> usize {
    usize::try_from(id).expect("a node") - 1
}

impl World {
    /// Returns the voter sets that are or may become effective: the last committed set in each log
    /// and all later ones.
    fn sets_that_may_count(&self) -> Vec<&Set> {
        let committed = self.checkers.committed.log().end();
        let nodes = 0..self.scenario.nodes();
        let sets = nodes.flat_map(|node| self.voters.newest_of(node, committed));
        sets.collect()
    }

    /// Returns whether a node's flushed log contains a voter set.
    pub(crate) fn has_voters_in_log(&self, node: usize) -> bool {
        let mut entries = self.checkers.logs[node].flushed().entries().iter();
        entries.any(|entry| entry.is_control && self.voters.by_content.contains_key(&entry.content))
    }

    /// Returns whether membership is dynamic, because a log contains a voter set or the quorum was
    /// formatted with one.
    pub(crate) fn has_dynamic_voters(&self) -> bool {
        self.voters.are_logged || !self.sets_that_may_count().is_empty()
    }

    /// Returns whether every potentially effective voter set keeps a healthy majority without
    /// `node`. Returns false while another node is changing the voters, because that node cannot
    /// anticipate the fault.
    pub(crate) fn has_majority_without(&self, node: usize) -> bool {
        let is_sound = |key: &&ReplicaKey| {
            let place = index_of_id(key.id);
            let other = &self.nodes[place];
            place != node
                && key.matches(other.node_config.replica)
                && other.outage.is_none()
                && other.loss == Loss::Nothing
                && !other.is_damaged()
                && self.scenario.lone_voter() != Some(place)
        };
        let has_majority =
            |voters: &[ReplicaKey]| voters.iter().filter(is_sound).count() > voters.len() / 2;
        // A node's Raft core may already use a voter set that its log does not show yet.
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
        self.legitimate_nodes().iter().enumerate().all(core_can)
            && sets.iter().all(|set| has_majority(&set.voters))
            && (!has_first || has_majority(&self.voters.first))
    }

    /// Returns whether `key` is in any voter set that is or may become effective.
    pub(crate) fn is_some_voter(&self, key: ReplicaKey) -> bool {
        let sets = self.sets_that_may_count();
        sets.iter().any(|set| set.voters.contains(&key))
            || self.is_nothing_committed() && self.voters.first.contains(&key)
    }

    fn is_nothing_committed(&self) -> bool {
        self.checkers.committed.log().end().0 == 0
    }

    /// Returns the Raft core of the leader with the highest epoch.
    pub(crate) fn leading_core(&self) -> Option<&Raft> {
        let running = self.nodes[self.leader()?].running.as_ref();
        running.map(|running| running.member.replica.raft())
    }

    /// Returns whether any node has a pending request to change the voters.
    pub(crate) fn is_change_requested(&self) -> bool {
        let running = self
            .legitimate_nodes()
            .iter()
            .flat_map(|node| &node.running);
        let mut changes = running.flat_map(|running| running.changes.values());
        changes.any(Change::changes_voters)
    }

    /// Returns whether there is a leader whose latest voter set is committed, with no voter change
    /// or reassignment pending.
    pub(crate) fn are_voters_settled(&self) -> bool {
        !self.is_change_requested()
            && self.leading_core().is_some_and(|raft| {
                raft.voters_record().is_none_or(|record| {
                    record.reassignment.is_none() && raft.high_watermark() > Some(record.offset)
                })
            })
    }

    /// Requests a random voter or cleanup policy change if one is allowed now, and schedules the
    /// next attempt.
    pub(crate) fn request_random_change(&mut self) {
        if !matches!(self.phase, Phase::Faults | Phase::Quiet { .. }) {
            return self.end_reassignment();
        }
        let pause = self.rng.pick(&INTERVALS);
        self.queue.push(self.now + pause, Event::Voters);
        if self.may_change_voters()
            && let Some(change) = self.some_change()
        {
            self.request_change(change);
        }
    }

    /// Returns whether the operator may change the voters now. Changes wait while a disk is lost, a
    /// snapshot is damaged or a stray process is running.
    pub(crate) fn may_change_voters(&self) -> bool {
        let mut nodes = self.legitimate_nodes().iter();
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
        let key = self.nodes[any].node_config.replica;
        Some(match self.rng.below(10) {
            0..3 if current.contains(&key) => Change::Remove(key),
            0..3 => Change::Add(key),
            3 => Change::Cancel,
            4..7 => Change::Policy(self.some_policy()),
            _ => {
                let mut target: Vec<NodeId> = (0..self.scenario.nodes()).map(id_of).collect();
                // Prefer larger sets, because only they can tolerate a lasting fault.
                let sizes = [0, 1].map(|_| 1 + self.rng.index(target.len().min(7)));
                while target.len() > sizes[0].max(sizes[1]) {
                    target.remove(self.rng.index(target.len()));
                }
                Change::Reassign(target)
            }
        })
    }

    /// Periodically cancels a reassignment that waits for a lost disk, once fault injection is
    /// over. A second cancellation stops the reassignment at its current voter set.
    fn end_reassignment(&mut self) {
        if !matches!(self.phase, Phase::Recovering { .. } | Phase::Healed { .. }) {
            return;
        }
        self.queue.push(self.now + S, Event::Voters);
        self.cancel_if_stuck();
    }

    fn cancel_if_stuck(&mut self) {
        let record = self.leading_core().and_then(Raft::voters_record);
        let reassignment = record.and_then(|record| record.reassignment.as_ref());
        let is_lost =
            |key: &ReplicaKey| self.nodes[index_of_id(key.id)].node_config.replica != *key;
        if reassignment.is_some_and(|known| known.target.iter().any(is_lost)) {
            self.request_change(Change::Cancel);
        }
    }

    /// Requests a reassignment that replaces a voter's lost directory with its new one. If a change
    /// is still pending, only cancels a reassignment that cannot finish.
    pub(crate) fn ask_to_replace(&mut self) {
        if self.are_voters_settled() {
            self.request_change(Change::Reassign(self.voters_of_leader()));
        } else {
            self.cancel_if_stuck();
        }
    }

    /// Returns the ids in the leader's voter set, or the initial voters if there is no leader.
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
