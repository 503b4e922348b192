//! Appends the records of users and rules. No limit for data counts them, so a removal is never
//! refused because clients have filled the log.

use super::Replica;
use crate::now::Now;
use quorate_format::{access_batch, access_edits_in, filler_batch};
use quorate_raft::{Generation, Offset, Role};
use quorate_security::is_in_use;
use quorate_storage::{AccessTables, DerivedState, StampedBatch};
use std::sync::Arc;

/// The tables at an end of the log, in one of its generations.
pub(crate) type AccessVersion = (Generation, Offset, Option<Arc<AccessTables>>);

impl Replica {
    /// A control batch was appended.
    pub(super) fn note_access(&mut self, batch: &StampedBatch) {
        if access_edits_in(&batch.bytes).is_some()
            && let Some(log) = self.derived_state()
        {
            let tables = log.access.clone().filter(|tables| is_in_use(tables));
            (self.access_versions).push((self.raft.generation(), batch.end_offset, tables));
        }
    }

    /// Appends a record with these encoded edits, or a filler if there are none. Returns the end of
    /// the log, or `None` if this replica takes no appends.
    pub(crate) fn append_access(&mut self, now: Now, edits: &[u8]) -> Option<Offset> {
        let batch = match edits {
            [] => filler_batch(now.wall_ms),
            edits => access_batch(edits, now.wall_ms),
        };
        self.append_as_leader(now, &batch[..], 1).ok()?;
        self.obey_condition_settings();
        Some(self.raft.log_end_offset())
    }

    /// Whether this replica leads a new log of `quorate start` that still lacks its users: it has
    /// no data yet, or an earlier leader has begun the import.
    pub(crate) fn may_begin_with_access(&self) -> bool {
        let is_blank = |log: &DerivedState| match &log.access {
            Some(tables) => !is_in_use(tables),
            None => log.data_end <= Offset(0),
        };
        self.first_conditions.is_some()
            && self.raft.role() == Role::Leader
            && self.raft.is_founder()
            && self.raft.has_voters_in_log()
            && self.derived_state().is_some_and(is_blank)
    }
}
