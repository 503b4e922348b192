//! Appends user and ACL records. They are exempt from the log quota, so that access can be revoked
//! even after clients have filled the log.

use super::Replica;
use crate::now::Now;
use quorate_format::{access_edits_in_batch, build_access_edits_batch, no_op_batch};
use quorate_raft::{Generation, Offset, Role};
use quorate_security::{access_tables_percent, is_import_complete};
use quorate_storage::{AccessTables, DerivedState, StampedBatch};
use std::sync::Arc;

/// A version of the access tables, with the log generation and end offset that it belongs to.
pub(crate) type AccessTablesVersion = (Generation, Offset, Option<Arc<AccessTables>>);

impl Replica {
    /// Returns how much of the log's space for users and ACL rules is used, in percent.
    #[must_use]
    pub fn access_tables_percent(&self) -> usize {
        let tables = self
            .derived_state()
            .and_then(|log| log.access_tables.as_deref());
        tables.map_or(0, access_tables_percent)
    }

    /// Queues the new access tables for the client service if `batch` changes users or ACL rules.
    pub(super) fn queue_access_tables(&mut self, batch: &StampedBatch) {
        if access_edits_in_batch(&batch.bytes).is_some()
            && let Some(log) = self.derived_state()
        {
            let tables = log
                .access_tables
                .clone()
                .filter(|tables| is_import_complete(tables));
            (self.queued_access_tables).push((self.raft.generation(), batch.end_offset, tables));
        }
    }

    /// Appends an access record with the encoded `edits`, or a no-op record if they are empty.
    /// Returns the new log end offset, or `None` if this replica cannot append.
    pub(crate) fn append_access_record(&mut self, now: Now, edits: &[u8]) -> Option<Offset> {
        let batch = match edits {
            [] => no_op_batch(now.wall_ms),
            edits => build_access_edits_batch(edits, now.wall_ms),
        };
        self.append_as_leader(now, &batch[..], 1).ok()?;
        self.apply_condition_settings();
        Some(self.raft.log_end_offset())
    }

    /// Returns whether this leader should import users and ACL rules automatically. That applies to
    /// a new `quorate start` log that has no data yet or has an unfinished import.
    pub(crate) fn should_auto_import_access(&self) -> bool {
        let is_blank = |log: &DerivedState| match &log.access_tables {
            Some(tables) => !is_import_complete(tables),
            None => log.data_end <= Offset(0),
        };
        // The voters of `quorate dev` are formatted, so they do not bootstrap.
        let is_established_trial =
            self.has_voters_of_this_release && self.raft.high_watermark().is_some();
        self.initial_condition_settings.is_some()
            && self.raft.role() == Role::Leader
            && (self.raft.took_part_in_bootstrap() || is_established_trial)
            && self.raft.has_voters_in_log()
            && self.derived_state().is_some_and(is_blank)
    }
}
