//! The cleanup policies that the log has had.

use quorate_format::CleanupPolicy;
use quorate_raft::Offset;
use quorate_storage::LoggedSet;

/// Each with the offset of its record, ascending.
#[derive(Debug, Default)]
pub(crate) struct Policies(Vec<(Offset, CleanupPolicy)>);

impl Policies {
    /// The newest one, committed or not, if the log has any.
    pub(crate) fn newest(&self) -> Option<CleanupPolicy> {
        self.0.last().map(|(_, policy)| *policy)
    }

    /// What counts before `end`.
    pub(crate) fn before(&self, end: Offset) -> CleanupPolicy {
        let count = self.0.partition_point(|(offset, _)| *offset < end);
        let newest = count.checked_sub(1).map(|at| self.0[at].1);
        newest.unwrap_or_default()
    }
    /// `cleanup.policy` has had its present value at least since this offset.
    pub(crate) fn cleanup_since(&self) -> Offset {
        let present = self.newest().unwrap_or_default().cleanup;
        // The first one may be a snapshot's. After a start, those right after it are not known.
        let unsure = usize::from(self.0.len() > 1);
        let newest_first = self.0.iter().skip(unsure).rev();
        let same = newest_first.take_while(|(_, policy)| policy.cleanup == present);
        same.last().map_or(Offset(i64::MAX), |(offset, _)| *offset)
    }
    pub(crate) fn note(&mut self, set: &LoggedSet) {
        if let Some(policy) = set.voters.policy
            && self.0.last().is_none_or(|(at, _)| *at < set.offset)
        {
            self.0.push((set.offset, policy));
        }
    }

    /// The log was cut to `end`.
    pub(super) fn on_truncate(&mut self, end: Offset) {
        self.0.retain(|(offset, _)| *offset < end);
    }
}
