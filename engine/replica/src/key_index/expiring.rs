//! The values that have a TTL, and the leader's schedule for deleting them.
//!
//! Every replica knows the key and the TTL of each such value, because a tombstone needs the key.
//! Only a leader gives the values deadlines, on the clock of its own leadership. The schedule is
//! sorted, so finding the expired keys costs nothing for those that have not expired.

use crate::ttl::{DeadlineQueue, InheritedAges, KeyAge, TtlRules};
use quorate_raft::{Epoch, Offset};
use std::collections::BTreeMap;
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
    /// Whether the value has been renewed since it got its first deadline from this leader.
    is_renewed: bool,
}

impl ExpiringValue {
    pub(super) fn new(key: &[u8], ttl_ms: u32) -> Self {
        Self {
            key: key.into(),
            ttl_ms,
            deadline_ms: 0,
            is_renewed: false,
        }
    }

    fn memory_bytes(&self) -> usize {
        memory_bytes_of_key(&self.key)
    }
}

/// Returns the memory that `key` needs while it has a TTL.
pub(super) fn memory_bytes_of_key(key: &[u8]) -> usize {
    EXPIRING_KEY_OVERHEAD_BYTES + key.len()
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
    schedule: DeadlineQueue<Offset>,
    /// The ages from earlier leaders, for the values that have no deadline yet.
    inherited: InheritedAges,
}

impl ExpiringValues {
    pub(crate) fn len(&self) -> usize {
        self.live.len()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.live_memory_bytes
    }

    /// Returns the memory of the live value at `offset`, or 0 if it has no TTL.
    pub(super) fn memory_bytes_at(&self, offset: Offset) -> usize {
        self.live
            .get(&offset)
            .map_or(0, ExpiringValue::memory_bytes)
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
            self.schedule
                .insert(value.ttl_ms.into(), value.deadline_ms, offset);
        }
        self.live.insert(offset, value);
    }

    /// Removes the live value at `offset`, if it has a TTL.
    pub(super) fn remove(&mut self, offset: Offset) -> Option<ExpiringValue> {
        let value = self.live.remove(&offset)?;
        self.live_memory_bytes -= value.memory_bytes();
        self.schedule
            .remove(value.ttl_ms.into(), value.deadline_ms, offset);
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

    /// Returns the leadership to which the schedule belongs.
    pub(crate) fn schedule_epoch(&self) -> Option<Epoch> {
        self.schedule_epoch
    }

    /// Begins an empty schedule for the values from `start` on. The epoch `None` only drops the
    /// schedule of a former leader.
    pub(crate) fn begin_schedule(
        &mut self,
        epoch: Option<Epoch>,
        start: Offset,
        inherited: InheritedAges,
    ) {
        self.schedule_epoch = epoch;
        self.scheduled_offsets = start..start;
        self.schedule = DeadlineQueue::default();
        self.inherited = inherited;
    }

    /// Gives some values below `committed` what is left of their TTL, from `start_ms` on. Returns
    /// their number, and whether more such values are left.
    pub(crate) fn schedule_committed(
        &mut self,
        committed: Offset,
        start_ms: u64,
        rules: TtlRules,
    ) -> (usize, bool) {
        let from = self.scheduled_offsets.end;
        let end = committed.max(from);
        let mut count = 0;
        let mut values = self.live.range_mut(from..end);
        for (offset, value) in values.by_ref().take(SCHEDULED_PER_STEP_MAX) {
            let (position, ttl_ms) = (offset.0.unsigned_abs(), value.ttl_ms.into());
            value.deadline_ms = start_ms + self.inherited.time_left_ms(rules, position, ttl_ms);
            value.is_renewed = false;
            self.schedule.insert(ttl_ms, value.deadline_ms, *offset);
            count += 1;
        }
        let first_left = values.next().map(|(offset, _)| *offset);
        self.scheduled_offsets.end = first_left.unwrap_or(end);
        (count, first_left.is_some())
    }

    /// Returns the offset from which the values have no deadlines yet.
    pub(crate) fn scheduled_end(&self) -> Offset {
        self.scheduled_offsets.end
    }

    pub(crate) fn deadlines(&self) -> &DeadlineQueue<Offset> {
        &self.schedule
    }

    /// Returns the keys that have expired at `clock_ms`, those with short TTLs first.
    pub(crate) fn expired_keys(&self, clock_ms: u64) -> impl Iterator<Item = &[u8]> {
        let due = self.schedule.expired(clock_ms);
        due.map(|offset| &*self.live[&offset].key)
    }

    /// Returns the ages at `clock_ms` of the values from `from` on that have deadlines.
    pub(crate) fn ages_from(&self, from: Offset, clock_ms: u64) -> impl Iterator<Item = KeyAge> {
        let Range { start, end } = self.scheduled_offsets;
        let values = self.live.range(from.clamp(start, end)..end);
        values.map(move |(offset, value)| KeyAge {
            position: offset.0.unsigned_abs(),
            ttl_ms: value.ttl_ms.into(),
            age_ms: (clock_ms + u64::from(value.ttl_ms)).saturating_sub(value.deadline_ms),
            is_renewed: value.is_renewed,
        })
    }

    /// Returns whether the value at `offset` has a TTL, and is live or may become so again.
    pub(crate) fn contains(&self, offset: Offset) -> bool {
        self.live.contains_key(&offset) || self.replaced.contains_key(&offset)
    }

    pub(crate) fn ttl_ms(&self, offset: Offset) -> Option<u64> {
        Some(self.live.get(&offset)?.ttl_ms.into())
    }

    /// Returns the TTL of the live value at `offset` and the part of it that is left at `clock_ms`,
    /// if the value has a deadline.
    pub(crate) fn ttl_and_time_left_ms(&self, offset: Offset, clock_ms: u64) -> Option<(u64, u64)> {
        let value = self.live.get(&offset)?;
        let left_ms = value.deadline_ms.saturating_sub(clock_ms);
        (self.scheduled_offsets.contains(&offset)).then_some((value.ttl_ms.into(), left_ms))
    }

    /// Restarts the TTL of the live value at `offset` at `start_ms`, and returns that TTL. A value
    /// without a deadline only loses its inherited age, because its TTL starts even later.
    pub(crate) fn renew(&mut self, offset: Offset, start_ms: u64) -> Option<u64> {
        let value = self.live.get_mut(&offset)?;
        let ttl_ms = u64::from(value.ttl_ms);
        if self.schedule.remove(ttl_ms, value.deadline_ms, offset) {
            value.deadline_ms = start_ms + ttl_ms;
            value.is_renewed = true;
            self.schedule.insert(ttl_ms, value.deadline_ms, offset);
        } else {
            self.inherited.remove(offset.0.unsigned_abs());
        }
        Some(ttl_ms)
    }
}
