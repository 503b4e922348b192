//! The values that have a TTL, and the leader's schedule for deleting them.
//!
//! Every replica knows the key and the TTL of each such value, because a tombstone needs the key.
//! Only a leader gives the values deadlines, on the clock of its own leadership. The schedule is
//! sorted, so finding the expired keys costs nothing for those that have not expired.

use quorate_raft::{Epoch, Offset};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// An upper bound of the memory for a key with a TTL apart from its bytes, with half-empty nodes in
/// both trees and the allocator's overhead.
const EXPIRING_KEY_OVERHEAD_BYTES: usize = 192;

/// The size of a value in a saved index apart from its key.
const SAVED_OVERHEAD_BYTES: usize = 14;

/// The most values that get their deadline in one loop iteration.
const SCHEDULED_PER_STEP_MAX: usize = 2_048;

#[derive(Debug)]
pub(crate) struct ExpiringValue {
    pub key: Box<[u8]>,
    pub ttl_ms: u32,
    /// The deadline, if the value lies in the scheduled range.
    deadline_ms: u64,
}

impl ExpiringValue {
    pub(super) fn new(key: &[u8], ttl_ms: u32) -> Self {
        Self {
            key: key.into(),
            ttl_ms,
            deadline_ms: 0,
        }
    }

    fn memory_bytes(&self) -> usize {
        EXPIRING_KEY_OVERHEAD_BYTES + self.key.len()
    }
}

#[derive(Default)]
pub(crate) struct ExpiringValues {
    /// The values that are the latest of their keys, by offset.
    live: BTreeMap<Offset, ExpiringValue>,
    live_memory_bytes: usize,
    /// The values that a change in the undo log has replaced, by offset.
    replaced: BTreeMap<Offset, ExpiringValue>,
    /// The leadership to whose clock the deadlines refer.
    schedule_epoch: Option<Epoch>,
    /// The offsets whose live values have deadlines.
    scheduled_offsets: Range<Offset>,
    schedule: BTreeSet<(u64, Offset)>,
}

impl ExpiringValues {
    pub(crate) fn len(&self) -> usize {
        self.live.len()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.live_memory_bytes
    }

    /// Returns the size of the values in a saved index.
    pub(super) fn saved_bytes(&self) -> usize {
        self.live_memory_bytes - self.len() * (EXPIRING_KEY_OVERHEAD_BYTES - SAVED_OVERHEAD_BYTES)
    }

    pub(super) fn values_in(
        &self,
        offsets: Range<Offset>,
    ) -> impl Iterator<Item = (&Offset, &ExpiringValue)> {
        self.live.range(offsets)
    }

    pub(super) fn insert(&mut self, offset: Offset, value: ExpiringValue) {
        self.live_memory_bytes += value.memory_bytes();
        if self.scheduled_offsets.contains(&offset) {
            self.schedule.insert((value.deadline_ms, offset));
        }
        self.live.insert(offset, value);
    }

    /// Removes the live value at `offset`, if it has a TTL.
    pub(super) fn remove(&mut self, offset: Offset) -> Option<ExpiringValue> {
        let value = self.live.remove(&offset)?;
        self.live_memory_bytes -= value.memory_bytes();
        self.schedule.remove(&(value.deadline_ms, offset));
        Some(value)
    }

    /// Notes that a later record has replaced the value at `offset`.
    #[inline]
    pub(super) fn on_replaced(&mut self, offset: Offset) {
        if !self.live.is_empty()
            && let Some(value) = self.remove(offset)
        {
            self.replaced.insert(offset, value);
        }
    }

    /// Notes that the record that has replaced the value at `offset` was rolled back.
    pub(super) fn on_replacement_undone(&mut self, offset: Offset) {
        if let Some(value) = self.replaced.remove(&offset) {
            self.insert(offset, value);
        }
    }

    /// Notes that the replacement of the value at `offset` can no longer be rolled back.
    #[inline]
    pub(super) fn on_replacement_settled(&mut self, offset: Offset) {
        if !self.replaced.is_empty() {
            self.replaced.remove(&offset);
        }
    }

    /// Begins an empty schedule for the values from `start` on, unless `epoch` has one already.
    /// `None` drops the schedule of a former leader.
    pub(crate) fn use_schedule_of(&mut self, epoch: Option<Epoch>, start: Offset) {
        if self.schedule_epoch != epoch {
            self.schedule_epoch = epoch;
            self.scheduled_offsets = start..start;
            self.schedule.clear();
        }
    }

    /// Gives some values below `committed` a TTL that starts at `start_ms`. Returns their number,
    /// and whether more such values are left.
    pub(crate) fn schedule_committed(&mut self, committed: Offset, start_ms: u64) -> (usize, bool) {
        let from = self.scheduled_offsets.end;
        let end = committed.max(from);
        let count_before = self.schedule.len();
        let mut values = self.live.range_mut(from..end);
        for (offset, value) in values.by_ref().take(SCHEDULED_PER_STEP_MAX) {
            value.deadline_ms = start_ms + u64::from(value.ttl_ms);
            self.schedule.insert((value.deadline_ms, *offset));
        }
        let first_left = values.next().map(|(offset, _)| *offset);
        self.scheduled_offsets.end = first_left.unwrap_or(end);
        (self.schedule.len() - count_before, first_left.is_some())
    }

    pub(crate) fn next_deadline_ms(&self) -> Option<u64> {
        self.schedule.first().map(|(deadline_ms, _)| *deadline_ms)
    }

    /// Returns the keys that have expired at `clock_ms`, the most overdue first.
    pub(crate) fn expired_keys(&self, clock_ms: u64) -> impl Iterator<Item = &[u8]> {
        let due = self.schedule.range(..=(clock_ms, Offset(i64::MAX)));
        due.map(|(_, offset)| &*self.live[offset].key)
    }

    /// Returns whether the value at `offset` has a TTL, and is live or may become so again.
    pub(crate) fn contains(&self, offset: Offset) -> bool {
        self.live.contains_key(&offset) || self.replaced.contains_key(&offset)
    }

    /// Returns the TTL of the live value at `offset` and the part of it that is left at `clock_ms`,
    /// if the value has a deadline.
    pub(crate) fn ttl_and_time_left_ms(&self, offset: Offset, clock_ms: u64) -> Option<(u64, u64)> {
        let value = self.live.get(&offset)?;
        let left_ms = value.deadline_ms.saturating_sub(clock_ms);
        (self.scheduled_offsets.contains(&offset)).then_some((value.ttl_ms.into(), left_ms))
    }

    /// Restarts the TTL of the live value at `offset` at `start_ms`. A value without a deadline
    /// needs nothing, because its TTL starts even later.
    pub(crate) fn renew(&mut self, offset: Offset, start_ms: u64) {
        if let Some(value) = self.live.get_mut(&offset)
            && self.schedule.remove(&(value.deadline_ms, offset))
        {
            value.deadline_ms = start_ms + u64::from(value.ttl_ms);
            self.schedule.insert((value.deadline_ms, offset));
        }
    }
}
