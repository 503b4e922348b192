//! Membership changes concurrent with other faults. The operator moves a static voter set into the
//! log, and then periodically adds, removes or reassigns voters.
//!
//! The simulator tracks the voter sets in every log, so that no lasting fault hits a node that a
//! majority depends on. The operator does not use this knowledge, so it is up to the leader to
//! reject a harmful change.

use crate::clients::change::OperatorChange;
use crate::faults::plan::Phase;
use crate::scenario::FirstCommand;
use crate::world::node::{DiskLossState, Node};
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::{log_dir, node_index_to_id, voter_ids};
use crate::world::voter_sets::AppendedVoterSet;
use crate::world::{Event, World};
use quorate_raft::{NodeId, Raft, ReplicaKey, Role};
use quorate_storage::read_history;

/// The possible delays between the operator's changes.
const OPERATOR_CHANGE_INTERVALS: [Nanos; 4] = [200 * MS, 800 * MS, 2 * S, 4 * S];

/// Converts a node id to its index in `World::nodes`.
pub(crate) fn node_id_to_index(id: NodeId) -> usize {
    usize::try_from(id).expect("a node") - 1
}

impl World {
    /// Returns the voter sets that are or may become effective: the last committed set in each log
    /// and all later ones.
    pub(crate) fn possibly_effective_voter_sets(&self) -> Vec<&AppendedVoterSet> {
        let committed = self.checkers.committed_log.log().end();
        let nodes = 0..self.scenario.nodes();
        let sets = nodes.flat_map(|node| self.voter_sets.possibly_effective_sets(node, committed));
        sets.collect()
    }

    /// Returns whether a node's flushed log contains a voter set.
    pub(crate) fn has_voters_in_log(&self, node: usize) -> bool {
        let mut entries = self.checkers.durability_by_node[node]
            .flushed()
            .entries()
            .iter();
        entries.any(|entry| {
            entry.is_control
                && self
                    .voter_sets
                    .sets_by_content_hash
                    .contains_key(&entry.content)
        })
    }

    /// Returns whether membership is dynamic, because a log contains a voter set or the quorum was
    /// formatted with one.
    pub(crate) fn has_dynamic_voters(&self) -> bool {
        self.voter_sets.has_voters_in_log || !self.possibly_effective_voter_sets().is_empty()
    }

    /// Returns whether every potentially effective voter set keeps a healthy majority without
    /// `node`. Returns false while another node is changing the voters, because that node cannot
    /// anticipate the fault.
    pub(crate) fn has_majority_without_node(&self, node: usize) -> bool {
        let is_sound =
            |key: &&ReplicaKey| node_id_to_index(key.id) != node && self.is_voter_usable(key);
        let has_majority =
            |voters: &[ReplicaKey]| voters.iter().filter(is_sound).count() > voters.len() / 2;
        // A node's Raft core may already use a voter set that its log does not show yet.
        let core_can = |(place, other): (usize, &Node)| {
            let Some(running) = &other.running_state else {
                return true;
            };
            let raft = running.member.replica.raft();
            let is_changing = running
                .pending_operator_changes
                .values()
                .any(OperatorChange::changes_voters)
                || raft.role() == Role::Leader && is_reassigning(raft);
            (place == node || !is_changing)
                && (!raft.has_voters_in_log() || has_majority(&voter_keys(raft)))
        };
        let has_first = !self.voter_sets.has_voters_in_log || self.is_nothing_committed();
        let sets = self.possibly_effective_voter_sets();
        self.nodes_without_stray_process()
            .iter()
            .enumerate()
            .all(core_can)
            && sets.iter().all(|set| has_majority(&set.voters))
            && (!has_first || has_majority(&self.voter_sets.initial_voters))
    }

    /// Returns whether a voter is free of the lasting faults that keep it out of a majority.
    pub(crate) fn is_voter_usable(&self, key: &ReplicaKey) -> bool {
        let place = node_id_to_index(key.id);
        let node = &self.nodes[place];
        key.matches(node.node_config.replica)
            && node.outage.is_none()
            && node.disk_loss_state == DiskLossState::Nothing
            && !node.is_damaged()
            && self.scenario.misconfigured_sole_voter() != Some(place)
    }

    /// Returns whether `key` is in any voter set that is or may become effective.
    pub(crate) fn is_in_any_voter_set(&self, key: ReplicaKey) -> bool {
        let sets = self.possibly_effective_voter_sets();
        sets.iter().any(|set| set.voters.contains(&key))
            || self.is_nothing_committed() && self.voter_sets.initial_voters.contains(&key)
    }

    pub(crate) fn is_nothing_committed(&self) -> bool {
        self.checkers.committed_log.log().end().0 == 0
    }

    /// Returns the Raft core of the leader with the highest epoch.
    pub(crate) fn leader_raft(&self) -> Option<&Raft> {
        let running = self.nodes[self.leader()?].running_state.as_ref();
        running.map(|running| running.member.replica.raft())
    }

    /// Returns whether any node has a pending request to change the voters.
    pub(crate) fn has_pending_voter_change(&self) -> bool {
        let running = self
            .nodes_without_stray_process()
            .iter()
            .flat_map(|node| &node.running_state);
        let mut changes = running.flat_map(|running| running.pending_operator_changes.values());
        changes.any(OperatorChange::changes_voters)
    }

    /// Returns whether there is a leader whose latest voter set is committed, with no voter change
    /// or reassignment pending.
    pub(crate) fn is_voter_set_stable(&self) -> bool {
        !self.has_pending_voter_change()
            && self.leader_raft().is_some_and(|raft| {
                raft.voters_record().is_none_or(|record| {
                    record.reassignment.is_none() && raft.high_watermark() > Some(record.offset)
                })
            })
    }

    /// Requests a random voter or cleanup policy change if one is allowed now, and schedules the
    /// next attempt.
    pub(crate) fn request_random_change(&mut self) {
        if !matches!(self.phase, Phase::Faults | Phase::Quiet { .. }) {
            return self.poll_stuck_reassignment();
        }
        let pause = self.rng.pick(&OPERATOR_CHANGE_INTERVALS);
        self.event_queue.push(self.now + pause, Event::Voters);
        if self.may_change_voters()
            && let Some(change) = self.random_operator_change()
        {
            self.send_operator_request(change);
        }
    }

    /// Returns whether the operator may change the voters now. Changes wait while a disk is lost, a
    /// snapshot is damaged or a stray process is running.
    pub(crate) fn may_change_voters(&self) -> bool {
        let mut nodes = self.nodes_without_stray_process().iter();
        self.phase == Phase::Faults
            && self.scenario.voters_change_at().is_some()
            && nodes.all(|node| {
                node.disk_loss_state == DiskLossState::Nothing && !node.has_damaged_snapshot()
            })
            && self.nodes[self.scenario.nodes()].running_state.is_none()
            && !self.has_history_id_that_only_a_stopped_node_knows()
    }

    /// Returns whether a leader has crashed after it stored the first history id, and before any
    /// other node learned it. If that voter were removed, the others would generate a second id,
    /// and the operator would have to reset the first one (docs/repair.md).
    fn has_history_id_that_only_a_stopped_node_knows(&self) -> bool {
        let nodes = self.nodes_without_stray_process();
        let knows_id = |node: &Node| {
            let running = node.running_state.as_ref();
            running.is_some_and(|running| running.member.replica.raft().history_id().id != 0)
        };
        let has_stored_id = |node: &Node| {
            let stored = read_history(&node.disk.durable_only(), &log_dir());
            node.running_state.is_none() && stored.is_ok_and(|stored| stored.history_id.id != 0)
        };
        !nodes.iter().any(knows_id) && nodes.iter().any(has_stored_id)
    }

    fn random_operator_change(&mut self) -> Option<OperatorChange> {
        let raft = self.leader_raft()?;
        if !raft.has_voters_in_log() {
            return Some(OperatorChange::Upgrade);
        }
        let current = voter_keys(raft);
        let is_new = self.scenario.effective_format_mode() == FirstCommand::Standalone;
        if is_new && self.stats.voter_changes == 0 && self.scenario.voters > 1 {
            return Some(OperatorChange::Reassign(voter_ids(&self.scenario)));
        }
        let any = self.rng.index(self.scenario.nodes());
        let key = self.nodes[any].node_config.replica;
        Some(match self.rng.below(10) {
            0..3 if current.contains(&key) => OperatorChange::Remove(key),
            0..3 => OperatorChange::Add(key),
            3 => OperatorChange::Cancel,
            4..7 => OperatorChange::Policy(self.random_cleanup_policy()),
            _ => {
                let mut target: Vec<NodeId> =
                    (0..self.scenario.nodes()).map(node_index_to_id).collect();
                // Prefer larger sets, because only they can tolerate a lasting fault.
                let sizes = [0, 1].map(|_| 1 + self.rng.index(target.len().min(7)));
                while target.len() > sizes[0].max(sizes[1]) {
                    target.remove(self.rng.index(target.len()));
                }
                OperatorChange::Reassign(target)
            }
        })
    }

    /// Periodically cancels a reassignment that waits for a lost disk, once fault injection is
    /// over. A second cancellation stops the reassignment at its current voter set.
    fn poll_stuck_reassignment(&mut self) {
        if !matches!(self.phase, Phase::Recovering { .. } | Phase::Healed { .. }) {
            return;
        }
        self.event_queue.push(self.now + S, Event::Voters);
        self.cancel_stuck_reassignment();
    }

    fn cancel_stuck_reassignment(&mut self) {
        let record = self.leader_raft().and_then(Raft::voters_record);
        let reassignment = record.and_then(|record| record.reassignment.as_ref());
        let is_lost =
            |key: &ReplicaKey| self.nodes[node_id_to_index(key.id)].node_config.replica != *key;
        if reassignment.is_some_and(|known| known.target.iter().any(is_lost)) {
            self.send_operator_request(OperatorChange::Cancel);
        }
    }

    /// Requests a reassignment that replaces a voter's lost directory with its new one. If a change
    /// is still pending, only cancels a reassignment that cannot finish.
    pub(crate) fn request_lost_voter_replacement(&mut self) {
        if self.is_voter_set_stable() {
            self.send_operator_request(OperatorChange::Reassign(self.leader_voter_ids()));
        } else {
            self.cancel_stuck_reassignment();
        }
    }

    /// Returns the ids in the leader's voter set, or the initial voters if there is no leader.
    pub(crate) fn leader_voter_ids(&self) -> Vec<NodeId> {
        let keys = self.leader_raft().map(voter_keys);
        let keys = keys.unwrap_or_else(|| self.voter_sets.initial_voters.clone());
        keys.iter().map(|key| key.id).collect()
    }
}

fn voter_keys(raft: &Raft) -> Vec<ReplicaKey> {
    let voters = raft.voters().voters().iter();
    voters.map(|voter| voter.key).collect()
}

fn is_reassigning(raft: &Raft) -> bool {
    let record = raft.voters_record();
    record.is_some_and(|record| record.reassignment.is_some())
}
