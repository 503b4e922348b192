//! Tracks the sequence numbers of idempotent producers.
//!
//! The state is derived from the log's batches in order, so leader and followers agree on it. It
//! classifies a produced batch as new, duplicate or out of order (Kafka: `ProducerStateManager`,
//! `ProducerAppendInfo`). It reads no clock and cannot be rolled back, so it is rebuilt from the
//! log after a truncation.
//!
//! The least recently active producer is evicted beyond [`ProducerLimits::ids_max`], and idle
//! producers expire after [`ProducerLimits::expiration_ms`]. Until the first eviction, an unknown
//! producer must start at sequence 0. Afterwards it may start anywhere, as in Kafka, because it
//! could be an evicted one.

use quorate_format::BatchHeader;
use quorate_raft::{ErrorCode, Instant, Offset};
use std::collections::HashMap;

mod changes;
mod stored;

pub(crate) use changes::ProducerChanges;

/// The number of recent batches kept per producer for duplicate detection, which equals its
/// in-flight limit (Kafka: `ProducerStateEntry.NUM_BATCHES_TO_RETAIN`).
pub const BATCHES_KEPT: usize = 5;

/// The maximum number of past sequence numbers that are recognized as duplicates. It is half the
/// sequence space, so wraparound cannot make a future number look like a past one.
const DUPLICATE_SEQUENCE_WINDOW: i64 = 1 << 30;

/// The null index that terminates the linked list of slots.
const NULL_SLOT_INDEX: u32 = u32::MAX;

/// Limits on the state kept for idempotent producers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerLimits {
    /// The maximum number of tracked producers, at least 1. Each uses about 200 bytes.
    pub ids_max: usize,
    /// The idle time after which a producer expires, in milliseconds.
    pub expiration_ms: u64,
}

impl Default for ProducerLimits {
    /// Returns limits of 65,536 producers and one day, Kafka's default `producer.id.expiration.ms`.
    fn default() -> Self {
        Self {
            ids_max: 65_536,
            expiration_ms: 24 * 60 * 60 * 1000,
        }
    }
}

/// The producer ID, epoch and sequence range of a batch. Sequences wrap to 0 after 2^31 - 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerBatch {
    /// The producer ID, which is never negative.
    pub producer_id: i64,
    /// The non-negative producer epoch. A producer bumps it to restart at sequence 0.
    pub producer_epoch: i16,
    /// Sequence number of the first record.
    pub first_sequence: i32,
    /// Sequence number of the last record.
    pub last_sequence: i32,
}

impl ProducerBatch {
    /// Extracts the producer fields of `header`. Returns `None` for control batches and
    /// non-idempotent producers.
    #[must_use]
    pub fn of(header: &BatchHeader) -> Option<Self> {
        let is_numbered = header.producer_id >= 0
            && header.producer_epoch >= 0
            && header.base_sequence >= 0
            && !header.is_control();
        is_numbered.then(|| Self {
            producer_id: header.producer_id,
            producer_epoch: header.producer_epoch,
            first_sequence: header.base_sequence,
            last_sequence: sequence_after(header.base_sequence, header.last_offset_delta),
        })
    }

    /// Returns the number of records in the batch.
    fn record_count(&self) -> i64 {
        i64::from(sequence_distance(self.first_sequence, self.last_sequence)) + 1
    }
}

/// Adds `count` to `sequence` with wraparound (Kafka: `DefaultRecordBatch.incrementSequence`).
#[must_use]
pub fn sequence_after(sequence: i32, count: i32) -> i32 {
    sequence.wrapping_add(count) & i32::MAX
}

/// Returns the forward distance from `from` to `to`, modulo 2^31.
fn sequence_distance(from: i32, to: i32) -> i32 {
    to.wrapping_sub(from) & i32::MAX
}

/// The outcome of a successful producer sequence check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SequenceCheck {
    /// The batch is next in sequence and should be appended.
    Next,
    /// The batch is already in the log at the given offsets.
    Duplicate {
        /// The offset of the original batch's first record.
        base_offset: Offset,
        /// The end offset (exclusive) of the original batch.
        end_offset: Offset,
    },
    /// The batch is a duplicate whose exact offset is no longer tracked.
    Older {
        /// An exclusive upper bound on the original batch's offsets.
        below: Offset,
    },
}

/// Why a batch must not be appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SequenceError {
    /// The batch leaves a sequence gap or overlaps earlier batches.
    #[error("producer {producer_id} sent sequence number {found}, but {expected} is next")]
    OutOfOrder {
        /// The producer that sent the batch.
        producer_id: i64,
        /// The expected sequence number.
        expected: i32,
        /// The batch's first sequence number.
        found: i32,
    },
    /// The producer has been fenced by a newer epoch.
    #[error("producer {producer_id} sent epoch {found}, but its newest epoch is {current}")]
    OldEpoch {
        /// The producer that sent the batch.
        producer_id: i64,
        /// The producer's latest epoch.
        current: i16,
        /// The producer epoch in the batch.
        found: i16,
    },
}

impl SequenceError {
    /// Returns the Kafka error code for the Produce response.
    #[must_use]
    pub fn error_code(&self) -> ErrorCode {
        match self {
            Self::OutOfOrder { .. } => ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
            Self::OldEpoch { .. } => ErrorCode::INVALID_PRODUCER_EPOCH,
        }
    }
}

/// The sequence range and base offset of a producer's recent batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct RecentBatch {
    first_sequence: i32,
    last_sequence: i32,
    base_offset: Offset,
}

impl RecentBatch {
    fn end_offset(&self) -> Offset {
        Offset(
            self.base_offset.0
                + i64::from(sequence_distance(self.first_sequence, self.last_sequence))
                + 1,
        )
    }
}

/// The tracked state of one idempotent producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Producer {
    id: i64,
    epoch: i16,
    /// The most recent batches, oldest first. Only `recent_batch_count` entries are valid.
    recent_batches: [RecentBatch; BATCHES_KEPT],
    /// The number of valid entries in `recent_batches`, from 1 to [`BATCHES_KEPT`].
    recent_batch_count: usize,
    /// How many of the producer's most recent sequence numbers are known to be in the log without a
    /// gap. Counts only the current producer epoch, and is capped at [`DUPLICATE_SEQUENCE_WINDOW`].
    contiguous_sequence_count: i64,
}

impl Producer {
    fn new(batch: &ProducerBatch, base: Offset) -> Self {
        let mut producer = Self {
            id: batch.producer_id,
            epoch: batch.producer_epoch,
            recent_batches: [RecentBatch::default(); BATCHES_KEPT],
            recent_batch_count: 0,
            contiguous_sequence_count: 0,
        };
        producer.add_batch(batch, base);
        producer
    }

    fn add_batch(&mut self, batch: &ProducerBatch, base_offset: Offset) {
        if self.recent_batch_count == BATCHES_KEPT {
            self.recent_batches.rotate_left(1);
            self.recent_batch_count -= 1;
        }
        self.recent_batches[self.recent_batch_count] = RecentBatch {
            first_sequence: batch.first_sequence,
            last_sequence: batch.last_sequence,
            base_offset,
        };
        self.recent_batch_count += 1;
        self.contiguous_sequence_count =
            (self.contiguous_sequence_count + batch.record_count()).min(DUPLICATE_SEQUENCE_WINDOW);
    }

    fn recent_batches(&self) -> &[RecentBatch] {
        &self.recent_batches[..self.recent_batch_count]
    }

    /// Returns the base offset of the producer's last batch.
    fn last_batch_base_offset(&self) -> Offset {
        self.recent_batches[self.recent_batch_count - 1].base_offset
    }

    fn next_sequence(&self) -> i32 {
        sequence_after(
            self.recent_batches[self.recent_batch_count - 1].last_sequence,
            1,
        )
    }

    /// Returns whether `batch` has the same epoch and the next sequence number.
    fn is_next_in_sequence(&self, batch: &ProducerBatch) -> bool {
        self.epoch == batch.producer_epoch && self.next_sequence() == batch.first_sequence
    }

    fn check_sequence(&self, batch: &ProducerBatch) -> Result<SequenceCheck, SequenceError> {
        let producer_id = self.id;
        let found = batch.producer_epoch;
        if found < self.epoch {
            let current = self.epoch;
            return Err(SequenceError::OldEpoch {
                producer_id,
                current,
                found,
            });
        }
        if found > self.epoch {
            return check_first_sequence(batch);
        }
        if self.is_next_in_sequence(batch) {
            return Ok(SequenceCheck::Next);
        }
        self.find_duplicate(batch).ok_or(SequenceError::OutOfOrder {
            producer_id,
            expected: self.next_sequence(),
            found: batch.first_sequence,
        })
    }

    /// Locates `batch` in the log if it is certain to be a duplicate.
    fn find_duplicate(&self, batch: &ProducerBatch) -> Option<SequenceCheck> {
        let same = |kept: &&RecentBatch| {
            (kept.first_sequence, kept.last_sequence) == (batch.first_sequence, batch.last_sequence)
        };
        if let Some(kept) = self.recent_batches().iter().find(same) {
            return Some(SequenceCheck::Duplicate {
                base_offset: kept.base_offset,
                end_offset: kept.end_offset(),
            });
        }
        let last = self.recent_batches[self.recent_batch_count - 1].last_sequence;
        // The batch must lie within the known run and end before the oldest kept batch.
        let back = i64::from(sequence_distance(batch.first_sequence, last)) + 1;
        let kept_back = i64::from(sequence_distance(
            self.recent_batches[0].first_sequence,
            last,
        )) + 1;
        let is_older =
            back <= self.contiguous_sequence_count && back - batch.record_count() >= kept_back;
        is_older.then_some(SequenceCheck::Older {
            below: self.recent_batches[0].base_offset,
        })
    }
}

/// Checks that the first batch of a new producer or epoch starts at sequence 0.
fn check_first_sequence(batch: &ProducerBatch) -> Result<SequenceCheck, SequenceError> {
    if batch.first_sequence == 0 {
        return Ok(SequenceCheck::Next);
    }
    Err(SequenceError::OutOfOrder {
        producer_id: batch.producer_id,
        expected: 0,
        found: batch.first_sequence,
    })
}

/// A node in the LRU list of producers.
#[derive(Clone, Debug)]
struct LruSlot {
    producer: Producer,
    /// When this replica observed the producer's last batch.
    last_seen_at: Instant,
    older_slot: u32,
    newer_slot: u32,
}

/// The bounded table of idempotent producer states.
#[derive(Clone, Debug)]
pub struct Producers {
    limits: ProducerLimits,
    lru_slots: Vec<LruSlot>,
    slot_by_producer_id: HashMap<i64, u32>,
    oldest_slot: u32,
    newest_slot: u32,
    /// An exclusive upper bound on the base offsets of evicted producers' batches, or 0 if none was
    /// evicted. Files store only whether it is 0, so it may be higher after a restart.
    evicted_below_offset: Offset,
}

impl Producers {
    /// Creates an empty table for a log that starts at `log_start`. Producers before that offset
    /// are treated as evicted.
    ///
    /// # Panics
    /// Panics if `limits.ids_max` is zero or at least `u32::MAX`.
    #[must_use]
    pub fn new(limits: ProducerLimits, log_start: Offset) -> Self {
        assert!(
            limits.ids_max > 0 && limits.ids_max < NULL_SLOT_INDEX as usize,
            "a bound of {} producers",
            limits.ids_max
        );
        Self {
            limits,
            lru_slots: Vec::new(),
            slot_by_producer_id: HashMap::new(),
            oldest_slot: NULL_SLOT_INDEX,
            newest_slot: NULL_SLOT_INDEX,
            evicted_below_offset: log_start,
        }
    }

    pub(crate) fn limits(&self) -> ProducerLimits {
        self.limits
    }

    /// Returns the number of tracked producers.
    #[must_use]
    pub fn count(&self) -> usize {
        self.lru_slots.len()
    }

    /// Returns whether `producer_id` is tracked.
    #[must_use]
    pub fn knows(&self, producer_id: i64) -> bool {
        self.slot_by_producer_id.contains_key(&producer_id)
    }

    /// Returns whether every producer with a batch at or after `offset` is still tracked.
    #[must_use]
    pub fn has_no_eviction_since_offset(&self, offset: Offset) -> bool {
        self.evicted_below_offset <= offset
    }

    fn has_evicted_any(&self) -> bool {
        !self.has_no_eviction_since_offset(Offset(0))
    }

    /// Returns the base offset of a producer's last batch.
    #[must_use]
    pub fn last_batch_base_offset(&self, producer_id: i64) -> Option<Offset> {
        let slot = &self.lru_slots[*self.slot_by_producer_id.get(&producer_id)? as usize];
        Some(slot.producer.last_batch_base_offset())
    }

    /// Checks the epoch and sequence numbers of a produced batch.
    ///
    /// # Errors
    /// Fails if the batch is neither next in sequence nor a known duplicate.
    pub fn check(
        &mut self,
        now: Instant,
        batch: &ProducerBatch,
    ) -> Result<SequenceCheck, SequenceError> {
        self.evict_expired(now);
        match self.slot_by_producer_id.get(&batch.producer_id) {
            Some(&index) => self.lru_slots[index as usize]
                .producer
                .check_sequence(batch),
            None if self.has_evicted_any() => Ok(SequenceCheck::Next),
            None => check_first_sequence(batch),
        }
    }

    /// Updates the producer state for an appended batch. Batches must be observed in log order.
    ///
    /// An out-of-sequence batch resets its producer's state. This can occur in a log written by
    /// Kafka or after an eviction.
    #[inline]
    pub fn observe_batch(&mut self, now: Instant, header: &BatchHeader) {
        if let Some(batch) = ProducerBatch::of(header) {
            self.observe_idempotent_batch(now, batch, header.base_offset);
        }
    }

    fn observe_idempotent_batch(&mut self, now: Instant, batch: ProducerBatch, base: Offset) {
        self.evict_expired(now);
        let index = match self.slot_by_producer_id.get(&batch.producer_id) {
            Some(&index) => {
                self.unlink_from_lru(index);
                let producer = &mut self.lru_slots[index as usize].producer;
                if producer.is_next_in_sequence(&batch) {
                    producer.add_batch(&batch, base);
                } else {
                    *producer = Producer::new(&batch, base);
                }
                index
            }
            None => self.insert(Producer::new(&batch, base)),
        };
        self.lru_slots[index as usize].last_seen_at = now;
        self.link_as_most_recent(index);
    }

    /// Restarts all idle timers at `now`, for state that was rebuilt without a clock.
    pub fn seen_all(&mut self, now: Instant) {
        self.lru_slots
            .iter_mut()
            .for_each(|slot| slot.last_seen_at = now);
    }

    /// Returns whether the tables are equal, including order but ignoring idle times.
    #[must_use]
    pub fn eq_ignoring_idle_times(&self, other: &Self) -> bool {
        self.count() == other.count()
            && self.has_evicted_any() == other.has_evicted_any()
            && self.iter().eq(other.iter())
    }

    /// Iterates over the producers, least recently active first.
    fn iter(&self) -> impl Iterator<Item = &Producer> {
        let slot = |index: u32| self.lru_slots.get(index as usize);
        let first = slot(self.oldest_slot);
        std::iter::successors(first, move |at| slot(at.newer_slot)).map(|slot| &slot.producer)
    }

    /// Evicts expired producers from the old end of the LRU list.
    fn evict_expired(&mut self, now: Instant) {
        while let Some(slot) = self.lru_slots.get(self.oldest_slot as usize)
            && now.ms_since(slot.last_seen_at) > self.limits.expiration_ms
        {
            self.evict_oldest();
        }
    }

    /// Allocates an unlinked slot for `producer`, evicting the oldest if the table is full.
    fn insert(&mut self, producer: Producer) -> u32 {
        if self.lru_slots.len() == self.limits.ids_max {
            self.evict_oldest();
        }
        let index = self.lru_slots.len() as u32;
        self.slot_by_producer_id.insert(producer.id, index);
        self.lru_slots.push(LruSlot {
            producer,
            last_seen_at: Instant(0),
            older_slot: NULL_SLOT_INDEX,
            newer_slot: NULL_SLOT_INDEX,
        });
        index
    }

    fn evict_oldest(&mut self) {
        let index = self.oldest_slot;
        self.unlink_from_lru(index);
        let gone = self.lru_slots.swap_remove(index as usize);
        self.slot_by_producer_id.remove(&gone.producer.id);
        self.evicted_below_offset = self
            .evicted_below_offset
            .max(gone.producer.last_batch_base_offset() + 1);
        // The last slot has moved into the gap.
        let Some(moved) = self.lru_slots.get(index as usize) else {
            return;
        };
        let id = moved.producer.id;
        let older = moved.older_slot;
        let newer = moved.newer_slot;
        self.slot_by_producer_id.insert(id, index);
        self.set_newer_lru_link(older, index);
        self.set_older_lru_link(newer, index);
    }

    fn unlink_from_lru(&mut self, index: u32) {
        let LruSlot {
            older_slot,
            newer_slot,
            ..
        } = self.lru_slots[index as usize];
        self.set_newer_lru_link(older_slot, newer_slot);
        self.set_older_lru_link(newer_slot, older_slot);
    }

    fn link_as_most_recent(&mut self, index: u32) {
        let older = self.newest_slot;
        self.lru_slots[index as usize].older_slot = older;
        self.lru_slots[index as usize].newer_slot = NULL_SLOT_INDEX;
        self.set_newer_lru_link(older, index);
        self.newest_slot = index;
    }

    /// Sets the `newer` link of slot `index`, or the list's oldest entry if `index` is
    /// `NULL_SLOT_INDEX`.
    fn set_newer_lru_link(&mut self, index: u32, newer: u32) {
        match self.lru_slots.get_mut(index as usize) {
            Some(slot) => slot.newer_slot = newer,
            None => self.oldest_slot = newer,
        }
    }

    /// Sets the `older` link of slot `index`, or the list's newest entry if `index` is
    /// `NULL_SLOT_INDEX`.
    fn set_older_lru_link(&mut self, index: u32, older: u32) {
        match self.lru_slots.get_mut(index as usize) {
            Some(slot) => slot.older_slot = older,
            None => self.newest_slot = older,
        }
    }
}

#[cfg(test)]
mod tests;
