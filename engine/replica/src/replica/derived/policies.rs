//! Tracks the history of the log's cleanup policy.

use quorate_format::{Cleanup, CleanupPolicy};
use quorate_raft::Offset;
use quorate_storage::LoggedSet;

/// The log's cleanup policies with the offsets of their records, in ascending order.
#[derive(Debug, Default)]
pub(crate) struct CleanupPolicyHistory(Vec<(Offset, CleanupPolicy)>);

impl CleanupPolicyHistory {
    /// Returns the latest policy in the log, whether committed or not.
    pub(crate) fn newest(&self) -> Option<CleanupPolicy> {
        self.0.last().map(|(_, policy)| *policy)
    }

    /// Returns the last policy set below offset `end`, or the default.
    pub(crate) fn policy_before_offset(&self, end: Offset) -> CleanupPolicy {
        let count = self.0.partition_point(|(offset, _)| *offset < end);
        let newest = count.checked_sub(1).map(|at| self.0[at].1);
        newest.unwrap_or_default()
    }

    /// Returns whether any of the known policies enables retention.
    pub(crate) fn any_enables_retention(&self) -> bool {
        self.0
            .iter()
            .any(|(_, policy)| policy.cleanup == Cleanup::Delete)
    }

    /// Returns an offset since which `cleanup.policy` is known to have had its current value.
    pub(crate) fn cleanup_mode_start_offset(&self) -> Offset {
        let present = self.newest().unwrap_or_default().cleanup;
        // The first entry may come from a snapshot. After a restart, the policies right after it
        // are unknown.
        let unsure = usize::from(self.0.len() > 1);
        let newest_first = self.0.iter().skip(unsure).rev();
        let same = newest_first.take_while(|(_, policy)| policy.cleanup == present);
        same.last().map_or(Offset(i64::MAX), |(offset, _)| *offset)
    }
    pub(crate) fn apply_voter_set(&mut self, set: &LoggedSet) {
        if let Some(policy) = set.voters.policy
            && self.0.last().is_none_or(|(at, _)| *at < set.offset)
        {
            self.0.push((set.offset, policy));
        }
    }

    /// Drops the policies that were removed by truncating the log to `end`.
    pub(super) fn on_truncate(&mut self, end: Offset) {
        self.0.retain(|(offset, _)| *offset < end);
    }
}
