//! Feeds the key index from the snapshot and the log, and looks up keys.

use super::derived::REPLAY_BYTES_PER_ITERATION;
use super::{ExpiryCounts, PendingRead, Replica};
use crate::key_index::KeyIndex;
use crate::key_index::batch_keys::{BatchKeys, KeyHash};
use crate::now::Now;
use crate::work::Work;
use crate::work::batch_check::{BatchCheck, BatchJobId, KeyValidationRules};
use quorate_format::{BatchError, BatchHeader, ConditionSupport};
use quorate_raft::{Instant, Offset, RestoreGapState};
use quorate_storage::SnapshotRead;

/// The time between two log lines about a long build of the index.
const PROGRESS_INTERVAL_MS: u64 = 10_000;

/// A build of the index that is in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct IndexBuild {
    started_at: Instant,
    next_report_at: Instant,
}

/// The state of a key as of log offset `as_of_offset`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyState {
    /// The offset of the key's latest record, or `None` if the key does not exist.
    pub latest_record_offset: Option<Offset>,
    pub as_of_offset: Offset,
}

/// Key index statistics, for monitoring.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyIndexStats {
    /// The number of keys in the index.
    pub key_count: usize,
    /// The limit on live keys, from the setting `conditions.keys.max`.
    pub keys_max: i64,
    /// The memory that the index uses.
    pub memory_bytes: usize,
    /// The number of log offsets that are not indexed yet.
    pub lag: i64,
    /// The progress in percent while the index is being built or loaded.
    pub build_percent: Option<u64>,
    /// Whether the node is a voter that is still building its index while the leader serves keys.
    pub is_behind_leader: bool,
    /// The number of keys that have a TTL.
    pub expiring_key_count: usize,
    /// The memory that those keys take.
    pub expiring_bytes: u64,
    /// The limit of that memory.
    pub expiring_bytes_max: u64,
    /// The number of overwritten or deleted values that the index has seen.
    pub overwritten_value_count: u64,
    /// The expiries and renewals that this process has handled.
    pub expiry_counts: ExpiryCounts,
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

    /// Returns whether the key index will reach the end of the log only after further iterations,
    /// because it is applying a large batch in steps.
    #[inline]
    pub(crate) fn is_indexing_large_batch(&self) -> bool {
        self.derived.key_indexer.has_large_batch()
    }

    /// Returns whether further batches with many keys must wait for a later iteration.
    #[inline]
    pub(crate) fn is_key_index_busy(&self) -> bool {
        self.derived.key_indexer.is_busy()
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
            None if key.is_some() => index.tombstones_end_offset() <= committed,
            // A list ends with this lookup, and must then be able to read each record that has
            // replaced a value that the list has skipped.
            None => index.hiding_changes_end_offset() <= committed,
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

    /// Returns the offset of the value that `key` has at the high watermark, if the index can tell.
    #[must_use]
    pub fn committed_key_offset(&self, key: &[u8]) -> Option<Option<Offset>> {
        let state = self.key_state(Some(self.derived.key_indexer.hasher.hash(key)))?;
        let is_committed = Some(state.as_of_offset) == self.raft.high_watermark();
        is_committed.then_some(state.latest_record_offset)
    }

    /// Returns the key index if it can tell a list which values are live, with no value among them
    /// that a record below `end` has replaced. Until `end` is committed here, the index may reflect
    /// other records than those of the leader that has named `end`.
    pub(crate) fn key_index_for_list(&self, end: Offset) -> Option<&KeyIndex> {
        let index = self.derived.key_indexer.index.as_ref();
        let is_committed = Some(end) <= self.raft.high_watermark();
        index.filter(|index| is_committed && index.hides_values_replaced_below(end))
    }

    /// Returns key index statistics, or `None` if key conditions are disabled.
    #[must_use]
    pub fn key_index_stats(&self) -> Option<KeyIndexStats> {
        let index = self.derived.key_indexer.index.as_ref()?;
        Some(KeyIndexStats {
            key_count: index.key_count(),
            keys_max: self.condition_settings().live_keys_max,
            memory_bytes: index.memory_bytes(),
            lag: self.raft.log_end_offset().0 - index.indexed_end_offset().0,
            build_percent: self.index_build.map(|_| self.key_index_percent(index)),
            is_behind_leader: self.raft.lacks_key_index_that_leader_has(),
            expiring_key_count: index.expiring.len(),
            expiring_bytes: index.expiring.memory_bytes() as u64,
            expiring_bytes_max: self.condition_settings().expiring_memory_bytes_max(),
            overwritten_value_count: index.overwritten_value_count,
            expiry_counts: self.expiry.counts,
        })
    }

    /// Estimates the progress of building `index` from the bytes that remain to be read.
    fn key_index_percent(&self, index: &KeyIndex) -> u64 {
        let scanned = self.derived.key_indexer.scanned_bytes;
        let next = index.indexed_end_offset();
        let total = match self.snapshot().filter(|info| next < info.id.offset) {
            Some(info) => info.bytes + self.segment_index.bytes_from(info.id.offset),
            None => scanned + self.segment_index.bytes_from(next),
        };
        (100 * scanned / total.max(1)).min(99)
    }

    /// Tells the Raft core whether the index is being built, and logs the progress of a long build.
    pub(super) fn track_key_index_build(&mut self, now: Now) {
        let now = now.instant;
        let indexer = &mut self.derived.key_indexer;
        indexer.batch_keys_buffer.release_excess_memory();
        if let Some(index) = &indexer.index {
            let log_end = self.raft.log_end_offset();
            indexer.lag.update(now, index.indexed_end_offset(), log_end);
        }
        // An index that a truncation has dropped is created again after the state's replay.
        let is_building = match &indexer.index {
            Some(_) => indexer.lag.is_building(),
            None => self.supported_conditions() == ConditionSupport::On,
        };
        self.raft.set_building_key_index(now, is_building);
        if !is_building {
            let took_ms = self
                .index_build
                .take()
                .map(|build| now.ms_since(build.started_at));
            if let Some(took_ms) = took_ms.filter(|ms| *ms >= PROGRESS_INTERVAL_MS) {
                tracing::info!(took_ms, "finished building the key index");
            }
            return;
        }
        let next_report_at = now.plus_ms(PROGRESS_INTERVAL_MS);
        let build = self.index_build.get_or_insert(IndexBuild {
            started_at: now,
            next_report_at,
        });
        if build.next_report_at <= now {
            build.next_report_at = next_report_at;
            if let Some(stats) = self.key_index_stats() {
                tracing::info!(
                    percent = stats.build_percent,
                    offsets_left = stats.lag,
                    "building the key index"
                );
            }
        }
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
            self.index_cache.drop_file();
            return self.derived.key_indexer.clear();
        }
        // Retention left over from an earlier `cleanup.policy=delete` may still remove records.
        let earliest = self.earliest_offset();
        let keys = &mut self.derived.key_indexer;
        if keys.index.is_none() || keys.index_start_offset != earliest {
            keys.start_index_build(earliest);
            keys.awaits_saved_index = self.index_cache.has_file();
        }
    }

    /// Advances the key index by one step, starting a disk read if needed.
    pub(super) fn advance_key_index(&mut self, now: Now) {
        self.apply_condition_settings();
        // A restored log is replaced once its offset gap is agreed, which discards the index.
        if self.raft.restore_gap() != RestoreGapState::Settled {
            return;
        }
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
