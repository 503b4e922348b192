//! Temporarily downgrades a node to an older release.
//!
//! An older release is modelled as the current code without history ids and without the log version
//! gate. It refuses a directory whose log version it cannot read. The oldest release supports only
//! a static voter set.

use crate::checkers::Violation;
use crate::clients::change::OperatorChange;
use crate::faults::voters::node_id_to_index;
use crate::rng::Rng;
use crate::world::node::{DiskLossState, Node};
use crate::world::queue::{MS, S};
use crate::world::setup::{log_dir, node_index_to_id};
use crate::world::{FaultFollowUp, World};
use quorate_format::LoggedVoters;
use quorate_storage::{Disk, read_history, read_log_version};

/// The log version that supports only a static voter set.
pub(crate) const LOG_VERSION_STATIC_VOTERS: u8 = 0;
/// The log version that stores the voter set in the log.
const LOG_VERSION_DYNAMIC_VOTERS: u8 = 1;

impl World {
    /// Restarts a node with the oldest release that could have written its log, and may request a
    /// format upgrade right afterwards. Returns false if the fault must be postponed.
    pub(crate) fn downgrade_node(&mut self, node: usize, rng: &mut Rng) -> bool {
        // No older release has state machines.
        if self.application.is_some() {
            return true;
        }
        // An older release has no protection against wiped disks.
        let is_usual = |other: &Node| {
            other.emulated_log_version.is_none() && other.disk_loss_state == DiskLossState::Nothing
        };
        if !self.nodes_without_stray_process().iter().all(is_usual) || !self.nodes[node].is_up() {
            return false;
        }
        let version = if self.has_dynamic_voters() {
            LOG_VERSION_DYNAMIC_VOTERS
        } else {
            LOG_VERSION_STATIC_VOTERS
        };
        self.nodes[node].emulated_log_version = Some(version);
        self.crash(node);
        self.schedule_node_start(node, 20 * MS, 100 * MS);
        if version == LOG_VERSION_STATIC_VOTERS && self.may_change_voters() {
            let upgrade = FaultFollowUp::Change(OperatorChange::Upgrade);
            self.schedule_fault_follow_up(rng.below(S), upgrade);
        }
        self.schedule_fault_follow_up(rng.between(2 * S, 8 * S), FaultFollowUp::NewRelease(node));
        true
    }

    /// Cancels a node's downgrade before it starts if the older release cannot read its log
    /// version.
    pub(crate) fn cancel_incompatible_downgrade(&mut self, node: usize) {
        let place = &mut self.nodes[node];
        let Some(readable) = place.emulated_log_version else {
            return;
        };
        let image = place.disk.duplicate();
        image.revive();
        if read_log_version(&image, &log_dir()).is_ok_and(|version| version > readable) {
            place.emulated_log_version = None;
            return;
        }
        let what = "runs an older release, of log version {a}";
        self.trace
            .record_event(self.now, node, what, readable.into(), 0);
        self.stats.older_releases += 1;
    }

    /// Returns whether `node` can safely return to the current release.
    ///
    /// The current release treats the first batch written by an older release as committed, and
    /// then mistakes a voter with an empty log for a wiped one. Unless the node has a stored
    /// history, the operator therefore waits until all voters have seen a commit (docs/upgrade.md).
    pub(crate) fn may_upgrade(&self, node: usize) -> bool {
        let has_commit = |place: usize| {
            let running = self.nodes[place].running_state.as_ref();
            running
                .is_some_and(|running| running.member.replica.raft().known_committed_offset().0 > 0)
        };
        let stored = read_history(&self.nodes[node].disk.durable_only(), &log_dir());
        stored.is_ok_and(|stored| stored != Default::default())
            || self
                .leader_voter_ids()
                .into_iter()
                .map(node_id_to_index)
                .all(has_commit)
    }

    /// Restarts a downgraded node with the current release.
    pub(crate) fn install_new_release(&mut self, node: usize) {
        if self.nodes[node].emulated_log_version.take().is_some() {
            self.trace
                .record_event(self.now, node, "gets this release", 0, 0);
            self.crash(node);
            self.schedule_node_start(node, 20 * MS, 100 * MS);
        }
    }

    /// Deletes `quorate-history` on each observer whose history id differs from the leader's
    /// (docs/repair.md, "Two histories").
    ///
    /// The ids can differ if all voters ran an older release for as long as the first id was in
    /// use, and then generated a new one.
    pub(crate) fn reset_observer_history_ids(&mut self) {
        let Some(leader) = self.leader_raft().filter(|_| self.stats.older_releases > 0) else {
            return;
        };
        let id = leader.history_id().id;
        let voters = self.leader_voter_ids();
        for node in 0..self.scenario.nodes() {
            let running = self.nodes[node].running_state.as_ref();
            let own = running.map_or(0, |running| running.member.replica.raft().history_id().id);
            if id == 0 || own == 0 || own == id || voters.contains(&node_index_to_id(node)) {
                continue;
            }
            self.trace
                .record_event(self.now, node, "loses its history", 0, 0);
            self.crash(node);
            let disk = &self.nodes[node].disk;
            disk.revive();
            let removed = disk.remove(&log_dir().join("quorate-history"));
            let _ = removed.and_then(|()| disk.sync_dir(&log_dir()));
            self.schedule_node_start(node, MS, 20 * MS);
        }
    }

    /// Checks that, when `node` appends a voter set, neither it nor any voter runs a release that
    /// supports only static voters. Such a release would keep using its configured voters.
    pub(crate) fn check_dynamic_voter_support(
        &self,
        node: usize,
        set: &LoggedVoters,
    ) -> Result<(), Violation> {
        let voters = set
            .voters
            .iter()
            .map(|voter| node_id_to_index(voter.key.id));
        let is_too_old = |place: &usize| {
            let other = &self.nodes[*place];
            other.emulated_log_version == Some(LOG_VERSION_STATIC_VOTERS)
                && (*place == node || other.running_state.is_some())
        };
        match voters.chain([node]).find(is_too_old) {
            Some(older) => Err(Violation::FormatTooNew {
                node: node_index_to_id(node),
                older: node_index_to_id(older),
            }),
            None => Ok(()),
        }
    }
}
