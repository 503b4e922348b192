//! Feeds the key index from the snapshot and the log, and looks up keys.

use super::derived::{KeyIndex, REPLAY_BYTES_PER_ITERATION, SliceToScan};
use super::{PendingRead, Replica};
use crate::now::Now;
use crate::work::Work;
use crate::work::batch_check::{BatchCheck, BatchJobId, KeyValidationRules};
use crate::work::batch_keys::{BatchKeys, KeyHash};
use quorate_format::{BatchError, BatchHeader, ConditionSupport};
use quorate_raft::Offset;
use quorate_storage::SnapshotRead;

/// The state of a key as of log offset `as_of_offset`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyState {
    /// The offset of the key's latest record, or `None` if the key does not exist.
    pub latest_record_offset: Option<Offset>,
    pub as_of_offset: Offset,
}

/// Key index statistics, for monitoring.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyIndexStats {
    pub key_count: usize,
    pub keys_max: i64,
    pub memory_bytes: usize,
    /// The number of log offsets that are not indexed yet.
    pub lag: i64,
}

impl Replica {
    pub(crate) fn key_validation_rules(&self) -> KeyValidationRules {
        let keys = &self.derived.key_indexer;
        KeyValidationRules {
            requires_record_keys: self.requires_record_keys(),
            record_filter: self.state_machine.record_filter,
            should_index_keys: keys.index.is_some(),
            hasher: keys.hasher,
        }
    }

    /// Returns the key index if it is up to date with the log, and has no key that an earlier
    /// leader has removed.
    pub(super) fn up_to_date_key_index(&self) -> Option<&KeyIndex> {
        let index = self.derived.key_indexer.index.as_ref();
        index.filter(|index| {
            index.indexed_end_offset() == self.raft.log_end_offset()
                && !self.is_retention_behind_leader()
        })
    }

    /// Looks up a key's latest state. The result's `as_of_offset` is the high watermark if that
    /// state is known to be committed, and the log end offset otherwise.
    pub(crate) fn key_state(&self, key: Option<KeyHash>) -> Option<KeyState> {
        let index = self.up_to_date_key_index()?;
        let committed = self.raft.high_watermark()?;
        self.derived_state()?;
        let latest_record_offset = key.and_then(|key| index.get(key));
        let is_committed = match latest_record_offset {
            Some(offset) => offset < committed,
            None => key.is_none() || index.tombstones_end_offset() <= committed,
        };
        let as_of_offset = if is_committed {
            committed
        } else {
            index.indexed_end_offset()
        };
        Some(KeyState {
            latest_record_offset,
            as_of_offset,
        })
    }

    /// Returns the next slice at or after `from` that a list of `prefix` has to read, if the key
    /// index can tell. It skips only other keys, keyless records, and values that committed records
    /// have overwritten.
    pub(crate) fn next_slice_to_scan(
        &self,
        from: Offset,
        prefix: &[u8],
        bytes_max: usize,
    ) -> Option<SliceToScan> {
        let index = self.derived.key_indexer.index.as_ref()?;
        let may_skip = from >= self.earliest_offset()
            && index.may_skip_log_ranges(self.raft.high_watermark()?);
        may_skip.then(|| index.next_slice_to_scan(from, prefix, bytes_max))
    }

    /// Returns key index statistics, or `None` if key conditions are disabled.
    #[doc(hidden)]
    #[must_use]
    pub fn key_index_stats(&self) -> Option<KeyIndexStats> {
        let index = self.derived.key_indexer.index.as_ref()?;
        Some(KeyIndexStats {
            key_count: index.key_count(),
            keys_max: self.condition_settings().live_keys_max,
            memory_bytes: index.memory_bytes(),
            lag: self.raft.log_end_offset().0 - index.indexed_end_offset().0,
        })
    }

    pub(crate) fn next_key_hash_job(&mut self) -> Option<BatchCheck> {
        self.derived.key_indexer.next_hash_job()
    }

    pub(crate) fn on_keys_hashed(
        &mut self,
        id: BatchJobId,
        header: &BatchHeader,
        keys: Result<BatchKeys, BatchError>,
    ) {
        self.derived.key_indexer.on_keys_hashed(id, header, keys);
    }

    /// Passes the log version to the Raft core, and creates or drops the key index to match the
    /// condition settings.
    pub(super) fn apply_condition_settings(&mut self) {
        let Some(state) = self.derived.replay.up_to_date_state() else {
            return;
        };
        self.raft
            .set_required_log_version(state.required_log_version());
        if self.supported_conditions() != ConditionSupport::On {
            return self.derived.key_indexer.clear();
        }
        // Retention left over from an earlier `cleanup.policy=delete` may still remove records.
        let earliest = self.earliest_offset();
        let keys = &mut self.derived.key_indexer;
        if keys.index.is_none() || keys.index_start_offset != earliest {
            keys.start_index_build(earliest);
        }
    }

    /// Advances the key index by one step, starting a disk read if needed.
    pub(super) fn advance_key_index(&mut self, now: Now) {
        self.apply_condition_settings();
        let keys = &mut self.derived.key_indexer;
        let Some(index) = &mut keys.index else { return };
        index.trim_undo_log(self.raft.high_watermark().unwrap_or_default());
        let end = self.raft.log_end_offset();
        let Some(mut next) = keys.advance_index(now.instant, end) else {
            return;
        };
        let snapshot = self.snapshots.newest();
        if let Some(snapshot) = snapshot.filter(|info| {
            info.readable_from.is_some() && next < info.id.offset && info.id.offset <= end
        }) {
            if snapshot.tombstones_kept_from_offset > next.max(keys.tombstones_needed_from) {
                next = keys.index_start_offset;
                keys.start_index_build(next);
            }
            let below = snapshot.id.offset;
            let hidden = if snapshot.may_have_duplicate_keys() {
                next
            } else {
                below
            };
            keys.tombstones_needed_from = keys
                .tombstones_needed_from
                .min(hidden.max(snapshot.tombstones_kept_from_offset));
            let read = SnapshotRead::records(
                self.segment_index.dir(),
                snapshot,
                next,
                below,
                REPLAY_BYTES_PER_ITERATION,
            );
            let id = self.register_pending_read(PendingRead::SnapshotKeys);
            self.derived
                .key_indexer
                .on_disk_read_started(id, Some(below));
            return self.emit_work(Work::ReadSnapshot(id, read));
        }
        keys.tombstones_needed_from = Offset(0);
        if let Some(batches) = self.log_tail.read(next, REPLAY_BYTES_PER_ITERATION, end) {
            keys.on_batches_read(now.instant, batches);
        } else if self.may_read_segment_files()
            && let Some(plan) = self
                .segment_index
                .plan(next, REPLAY_BYTES_PER_ITERATION, end)
        {
            let id = self.start_disk_read(plan, PendingRead::Keys);
            self.derived.key_indexer.on_disk_read_started(id, None);
        }
    }
}
