//! Tests the gate for log versions by running a node with an older release for some seconds.
//!
//! The older release is the current code, limited to the log version that the quorum began with. So
//! it stands for any release that is supported but cannot read the newest version. It refuses a
//! directory that has a higher version.

use crate::checkers::Violation;
use crate::clients::change::OperatorChange;
use crate::faults::voters::node_id_to_index;
use crate::rng::Rng;
use crate::world::node::{DiskLossState, Node};
use crate::world::queue::{MS, S};
use crate::world::setup::{log_dir, node_index_to_id};
use crate::world::{FaultFollowUp, World};
use quorate_format::LoggedVoters;
use quorate_storage::read_log_version;

/// The log version that supports only a static voter set.
pub(crate) const LOG_VERSION_STATIC_VOTERS: u8 = 0;
/// The log version that stores the voter set in the log.
const LOG_VERSION_DYNAMIC_VOTERS: u8 = 1;

impl World {
    /// Restarts a node with the oldest release that could have written its log, and may request a
    /// format upgrade right afterwards. Returns false if the fault must be postponed.
    pub(crate) fn downgrade_node(&mut self, node: usize, rng: &mut Rng) -> bool {
        // A state machine needs a higher log version from the start.
        if self.application.is_some() {
            return true;
        }
        // An empty directory has no log version, so the release would start, but get no records.
        let is_usual = |other: &Node| {
            other.emulated_log_version.is_none() && other.disk_loss_state == DiskLossState::Nothing
        };
        // The log version that the quorum begins with is known only after the first commit.
        let has_commit = (self.nodes[node].running_state.as_ref())
            .is_some_and(|running| running.member.replica.raft().known_committed_offset().0 > 0);
        let is_ready = has_commit && self.nodes[node].is_up();
        if !is_ready || !self.nodes_without_stray_process().iter().all(is_usual) {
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

    /// Restarts a downgraded node with the current release.
    pub(crate) fn install_new_release(&mut self, node: usize) {
        if self.nodes[node].emulated_log_version.take().is_some() {
            self.trace
                .record_event(self.now, node, "gets this release", 0, 0);
            self.crash(node);
            self.schedule_node_start(node, 20 * MS, 100 * MS);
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
