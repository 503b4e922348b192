//! Feeds the key index from the snapshot and the log, and looks up keys.

use super::derived::{KeyIndex, NeededSlice, STEP_BYTES};
use super::{PendingRead, Replica};
use crate::now::Now;
use crate::work::Work;
use crate::work::batch_check::{BatchCheck, CheckId, KeyRules};
use crate::work::batch_keys::{BatchKeys, KeyHash};
use quorate_format::{BatchError, BatchHeader, Conditions};
use quorate_raft::Offset;
use quorate_storage::SnapshotRead;

/// The state of a key as of log offset `end`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyState {
    /// The offset of the key's latest record, or `None` if the key does not exist.
    pub offset: Option<Offset>,
    pub end: Offset,
}

/// Key index statistics, for monitoring.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyReport {
    pub count: usize,
    pub max: i64,
    pub bytes: usize,
    /// The number of log offsets that are not indexed yet.
    pub lag: i64,
}

impl Replica {
    pub(crate) fn key_rules(&self) -> KeyRules {
        let keys = &self.derived.keys;
        KeyRules {
            needs_keys: self.needs_keys(),
            admits: self.machine.record_filter,
            is_indexed: keys.index.is_some(),
            hasher: keys.hasher,
        }
    }

    /// Returns the key index if it is up to date with the log, and has no key that an earlier
    /// leader has removed.
    pub(super) fn current_keys(&self) -> Option<&KeyIndex> {
        let index = self.derived.keys.index.as_ref();
        index.filter(|index| index.end() == self.raft.log_end_offset() && !self.lags_in_retention())
    }

    /// Looks up a key's latest state. The result's `end` is the high watermark if that state is
    /// known to be committed, and the log end offset otherwise.
    pub(crate) fn key_state(&self, key: Option<KeyHash>) -> Option<KeyState> {
        let index = self.current_keys()?;
        let committed = self.raft.high_watermark()?;
        self.derived_state()?;
        let offset = key.and_then(|key| index.get(key));
        let is_committed = match offset {
            Some(offset) => offset < committed,
            None => key.is_none() || index.tombstones_end() <= committed,
        };
        let end = if is_committed { committed } else { index.end() };
        Some(KeyState { offset, end })
    }

    /// Returns the next slice at or after `from` that a list of `prefix` has to read, if the key
    /// index can tell. It skips only other keys, keyless records, and values that committed records
    /// have overwritten.
    pub(crate) fn next_listed_slice(
        &self,
        from: Offset,
        prefix: &[u8],
        bytes_max: usize,
    ) -> Option<NeededSlice> {
        let index = self.derived.keys.index.as_ref()?;
        let may_skip =
            from >= self.earliest_offset() && index.may_skip(self.raft.high_watermark()?);
        may_skip.then(|| index.next_slice(from, prefix, bytes_max))
    }

    /// Returns key index statistics, or `None` if key conditions are disabled.
    #[doc(hidden)]
    #[must_use]
    pub fn key_report(&self) -> Option<KeyReport> {
        let index = self.derived.keys.index.as_ref()?;
        Some(KeyReport {
            count: index.count(),
            max: self.condition_settings().keys_max,
            bytes: index.bytes(),
            lag: self.raft.log_end_offset().0 - index.end().0,
        })
    }

    pub(crate) fn next_key_hashing(&mut self) -> Option<BatchCheck> {
        self.derived.keys.next_hashing()
    }

    pub(crate) fn on_keys_hashed(
        &mut self,
        id: CheckId,
        header: &BatchHeader,
        keys: Result<BatchKeys, BatchError>,
    ) {
        self.derived.keys.on_hashed(id, header, keys);
    }

    /// Passes the log version to the Raft core, and creates or drops the key index to match the
    /// condition settings.
    pub(super) fn apply_condition_settings(&mut self) {
        let Some(state) = self.derived.replay.current() else {
            return;
        };
        self.raft.know_log_version(state.log_version());
        if self.served_conditions() != Conditions::On {
            return self.derived.keys.clear();
        }
        // Retention left over from an earlier `cleanup.policy=delete` may still remove records.
        let earliest = self.earliest_offset();
        let keys = &mut self.derived.keys;
        if keys.index.is_none() || keys.start != earliest {
            keys.begin(earliest);
        }
    }

    /// Advances the key index by one step, starting a disk read if needed.
    pub(super) fn advance_key_index(&mut self, now: Now) {
        self.apply_condition_settings();
        let keys = &mut self.derived.keys;
        let Some(index) = &mut keys.index else { return };
        index.trim_undo_log(self.raft.high_watermark().unwrap_or_default());
        let end = self.raft.log_end_offset();
        let Some(mut next) = keys.step(now.instant, end) else {
            return;
        };
        let snapshot = self.snapshots.newest();
        if let Some(snapshot) = snapshot.filter(|info| {
            info.readable_from.is_some() && next < info.id.offset && info.id.offset <= end
        }) {
            if snapshot.tombstones_from > next.max(keys.tombstones_from) {
                next = keys.start;
                keys.begin(next);
            }
            let below = snapshot.id.offset;
            let hidden = if snapshot.may_repeat_keys() {
                next
            } else {
                below
            };
            keys.tombstones_from = keys
                .tombstones_from
                .min(hidden.max(snapshot.tombstones_from));
            let read = SnapshotRead::records(self.index.dir(), snapshot, next, below, STEP_BYTES);
            let id = self.note_read(PendingRead::SnapshotKeys);
            self.derived.keys.on_reading(id, Some(below));
            return self.emit(Work::ReadSnapshot(id, read));
        }
        keys.tombstones_from = Offset(0);
        if let Some(batches) = self.tail.read(next, STEP_BYTES, end) {
            keys.on_batches(now.instant, batches);
        } else if self.may_read_disk()
            && let Some(plan) = self.index.plan(next, STEP_BYTES, end)
        {
            let id = self.start_read(plan, PendingRead::Keys);
            self.derived.keys.on_reading(id, None);
        }
    }
}
