//! Appends the records of users and rules. No limit for data counts them, so a removal is never
//! refused because clients have filled the log.

use super::Replica;
use crate::now::Now;
use quorate_format::{access_batch, filler_batch};
use quorate_raft::{Offset, Role};
use quorate_security::is_in_use;
use quorate_storage::DerivedState;

impl Replica {
    /// Appends a record for each of these encoded edits, or a filler if there are none. Returns the
    /// end of the log, or `None` if this replica takes no appends.
    pub(crate) fn append_access(&mut self, now: Now, records: &[Vec<u8>]) -> Option<Offset> {
        let records = records.iter().filter(|edits| !edits.is_empty());
        let mut batches: Vec<_> = records.map(|it| access_batch(it, now.wall_ms)).collect();
        if batches.is_empty() {
            batches.push(filler_batch(now.wall_ms));
        }
        for batch in &batches {
            self.append_as_leader(now, &batch[..], 1).ok()?;
        }
        self.obey_condition_settings();
        Some(self.raft.log_end_offset())
    }

    /// Whether this replica leads a new log of `quorate start` that has neither data nor users.
    pub(crate) fn may_begin_with_access(&self) -> bool {
        let is_blank = |log: &DerivedState| {
            log.data_end <= Offset(0) && !log.access.as_deref().is_some_and(is_in_use)
        };
        self.first_conditions.is_some()
            && self.raft.role() == Role::Leader
            && self.raft.is_founder()
            && self.raft.has_voters_in_log()
            && self.derived_state().is_some_and(is_blank)
    }
}
