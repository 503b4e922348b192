//! Gives the index of the keys the batches that it lacks, and looks keys up.

use super::derived::{KeyIndex, STEP_BYTES};
use super::{PendingRead, Replica};
use crate::now::Now;
use crate::work::Work;
use crate::work::batch_check::{BatchCheck, CheckId, KeyRules};
use crate::work::batch_keys::{BatchKeys, KeyHash};
use quorate_format::{BatchError, BatchHeader, Conditions};
use quorate_raft::Offset;
use quorate_storage::SnapshotRead;

/// A key after all records before `end`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyState {
    /// Its newest record; `None` if it is absent.
    pub offset: Option<Offset>,
    pub end: Offset,
}

/// The index of the keys, for monitoring.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyReport {
    pub count: usize,
    pub max: i64,
    pub bytes: usize,
    /// Offsets of the log that the index has not read yet.
    pub lag: i64,
}

impl Replica {
    pub(crate) fn key_rules(&self) -> KeyRules {
        let keys = &self.derived.keys;
        KeyRules {
            needs_keys: self.needs_keys(),
            admits: self.machine.admits,
            is_indexed: keys.index.is_some(),
            hasher: keys.hasher,
        }
    }

    /// The index, if it has the whole log.
    pub(super) fn current_keys(&self) -> Option<&KeyIndex> {
        let index = self.derived.keys.index.as_ref();
        index.filter(|index| index.end() == self.raft.log_end_offset())
    }

    /// The state of a key at the end of the log, with the lowest `end` that is known to serve.
    pub(crate) fn key_state(&self, key: Option<KeyHash>) -> Option<KeyState> {
        let (index, committed) = (self.current_keys()?, self.raft.high_watermark()?);
        self.derived_state()?;
        let offset = key.and_then(|key| index.get(key));
        let is_committed = match offset {
            Some(offset) => offset < committed,
            None => key.is_none() || index.tombstones_end() <= committed,
        };
        let end = if is_committed { committed } else { index.end() };
        Some(KeyState { offset, end })
    }

    /// The offset at which a list goes on from `from`. Each record before it has no key, or is a
    /// value that a committed record replaces.
    pub(crate) fn skip_replaced(&self, from: Offset) -> Offset {
        match (&self.derived.keys.index, self.raft.high_watermark()) {
            (Some(index), Some(committed)) if from >= self.earliest_offset() => {
                index.skip_replaced(from, committed)
            }
            _ => from,
        }
    }

    /// `None` if the log serves no conditions on keys.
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

    /// Tells the core the log version, and begins or drops the index, as the settings say.
    pub(super) fn obey_condition_settings(&mut self) {
        let Some(state) = self.derived.replay.current() else {
            return;
        };
        self.raft.know_log_version(state.log_version());
        if self.served_conditions() != Conditions::On {
            return self.derived.keys.clear();
        }
        // The end of an earlier `cleanup.policy=delete` may still remove records.
        let (earliest, keys) = (self.earliest_offset(), &mut self.derived.keys);
        if keys.index.is_none() || keys.start != earliest {
            keys.begin(earliest);
        }
    }

    /// Lets the index follow the log by one step.
    pub(super) fn follow_keys(&mut self, now: Now) {
        self.obey_condition_settings();
        let keys = &mut self.derived.keys;
        let Some(index) = &mut keys.index else { return };
        index.forget_undo(self.raft.high_watermark().unwrap_or_default());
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
