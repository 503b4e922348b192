//! In-memory checkpoints of the log's derived state.
//!
//! A snapshot without records needs only the derived state at its end offset. It starts from the
//! nearest earlier checkpoint and reads just the batches after it. The checkpoints cover batches
//! appended since startup. To bound their memory, they are merged as the log grows.
//!
//! At first there is a checkpoint for every 256 KiB of log. It takes about 100 bytes for each
//! producer or group that has written since the previous one. Merging begins when the checkpoints
//! reach 32 MiB, or the log exceeds 8 GiB. Once they are a segment apart, a snapshot reads most of
//! the log.

use crate::log::derived::DerivedState;
use crate::log::producers::ProducerChanges;
use crate::log::voter_sets::{LoggedSet, voters_in};
use quorate_format::{BatchHeader, CommittedOffset, group_offset_in, is_state_hash_check_batch};
use quorate_raft::{Offset, OffsetAndEpoch};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// The memory limit for all checkpoints in a [`DerivedStateCheckpoints`].
const MEMORY_BYTES_MAX: usize = 32 << 20;

/// The maximum number of in-memory checkpoints. It is limited because planning a snapshot copies
/// the list.
const CHECKPOINTS_MAX: usize = 32 * 1024;

/// The minimum ratio of appended log bytes to bytes copied into in-memory checkpoints. This bounds
/// the copying overhead.
const LOG_BYTES_PER_CHECKPOINT_BYTE: usize = 16;

/// The number of in-memory checkpoints at which merging stops. If they still exceed the memory
/// limit, all of them are discarded.
const CHECKPOINTS_MIN: usize = 4;

/// An in-memory checkpoint of the derived state at a batch boundary.
#[derive(Debug)]
pub(crate) struct StateCheckpoint {
    pub log_end: OffsetAndEpoch,
    /// The maximum timestamp of the last batch before this checkpoint.
    pub last_batch_timestamp: i64,
    /// All batches from this offset on have a timestamp.
    pub timestamped_from_offset: Offset,
    /// The changes to producer state since the previous checkpoint.
    pub producer_changes: ProducerChanges,
    /// The consumer group offsets that changed since the previous checkpoint. `None` means deleted.
    pub group_offset_changes: Box<[(String, Option<CommittedOffset>)]>,
    /// The derived state other than producers and group offsets.
    pub other_derived_state: DerivedState,
    /// The memory used by `other_derived_state` that is not shared with the previous checkpoint.
    other_derived_state_bytes: usize,
    /// The number of log bytes since the previous checkpoint.
    log_bytes_since_previous: usize,
}

impl StateCheckpoint {
    fn memory_bytes(&self) -> usize {
        let groups = self
            .group_offset_changes
            .iter()
            .map(|entry @ (group, offset)| {
                size_of_val(entry)
                    + group.len()
                    + offset.as_ref().map_or(0, |one| one.metadata.len())
            });
        size_of::<Self>()
            + self.producer_changes.memory_bytes()
            + groups.sum::<usize>()
            + self.other_derived_state_bytes
    }

    /// Returns this checkpoint merged with its predecessor `earlier`.
    fn merge_with_previous(&self, earlier: &Self) -> Self {
        let mut group_offsets: BTreeMap<_, _> =
            earlier.group_offset_changes.iter().cloned().collect();
        group_offsets.extend(self.group_offset_changes.iter().cloned());
        Self {
            group_offset_changes: group_offsets.into_iter().collect(),
            producer_changes: self
                .producer_changes
                .merge_with_previous(&earlier.producer_changes),
            other_derived_state: self.other_derived_state.clone(),
            other_derived_state_bytes: self
                .other_derived_state_bytes
                .max(earlier.other_derived_state_bytes),
            log_bytes_since_previous: self.log_bytes_since_previous
                + earlier.log_bytes_since_previous,
            ..*self
        }
    }
}

/// In-memory checkpoints of the state derived from a log, which let a snapshot be built without
/// rereading most batches. Clones share the checkpoints.
#[derive(Clone, Debug)]
pub struct DerivedStateCheckpoints {
    /// The first offset that the checkpoints cover.
    start_offset: Offset,
    end_offset: Offset,
    checkpoints: VecDeque<Arc<StateCheckpoint>>,
    voter_sets: Vec<LoggedSet>,
    /// The consumer groups whose committed offsets may have changed since the latest in-memory
    /// checkpoint.
    changed_consumer_groups: BTreeSet<String>,
    timestamped_from_offset: Offset,
    /// The minimum number of log bytes between periodic checkpoints.
    interval_bytes: usize,
    /// The log bytes appended since the latest checkpoint. The next one is taken when this reaches
    /// `checkpoint_threshold_bytes`.
    bytes_since_checkpoint: usize,
    checkpoint_threshold_bytes: usize,
    /// The total memory used by all checkpoints.
    memory_bytes: usize,
    covered_log_bytes: usize,
    /// The index at which the next search for two checkpoints to merge begins.
    merge_cursor: usize,
}

impl DerivedStateCheckpoints {
    /// Creates an empty list of checkpoints that begins at offset `start_offset`. A checkpoint is
    /// taken about every `interval_bytes` log bytes.
    #[must_use]
    pub fn new(start_offset: Offset, interval_bytes: usize) -> Self {
        Self {
            start_offset,
            end_offset: start_offset,
            checkpoints: VecDeque::new(),
            voter_sets: Vec::new(),
            changed_consumer_groups: BTreeSet::new(),
            timestamped_from_offset: start_offset,
            interval_bytes,
            bytes_since_checkpoint: 0,
            checkpoint_threshold_bytes: interval_bytes,
            memory_bytes: 0,
            covered_log_bytes: 0,
            merge_cursor: 0,
        }
    }

    /// Observes an appended batch and takes a checkpoint if one is due. `state` is the derived
    /// state after that batch.
    ///
    /// # Panics
    /// Panics if the batch does not directly follow the previous one.
    #[inline]
    pub fn observe_batch(&mut self, header: &BatchHeader, batch: &[u8], state: &DerivedState) {
        assert_eq!(
            header.base_offset, self.end_offset,
            "the outline's next batch"
        );
        self.end_offset = header.end_offset();
        self.bytes_since_checkpoint += header.size;
        if header.max_timestamp < 0 {
            self.timestamped_from_offset = self.end_offset;
        }
        if header.is_control() {
            self.voter_sets.extend(voters_in(batch));
            let group = group_offset_in(batch).map(|(group, _)| group);
            self.changed_consumer_groups.extend(group);
        }
        // A state machine saves itself after a check.
        if self.bytes_since_checkpoint >= self.checkpoint_threshold_bytes
            || header.is_control() && is_state_hash_check_batch(batch)
        {
            self.add_checkpoint(header, state);
        }
    }

    /// Discards all checkpoints. The next observed batch must begin at `start`.
    pub fn reset_to_offset(&mut self, start: Offset) {
        *self = Self::new(start, self.interval_bytes);
    }

    /// Discards the checkpoints past `end` after a log truncation. The next observed batch must
    /// begin at `end`.
    pub fn truncate(&mut self, end: Offset) {
        if !(self.start_offset..=self.end_offset).contains(&end) {
            return self.reset_to_offset(end);
        }
        while self
            .checkpoints
            .back()
            .is_some_and(|last| last.log_end.offset > end)
        {
            let last = self.remove(self.checkpoints.len() - 1);
            let groups = last
                .group_offset_changes
                .iter()
                .map(|(group, _)| group.clone());
            self.changed_consumer_groups.extend(groups);
        }
        self.voter_sets.retain(|set| set.offset < end);
        (self.end_offset, self.timestamped_from_offset) =
            (end, self.timestamped_from_offset.min(end));
    }

    /// Drops the checkpoints up to `end`, which a snapshot has made obsolete.
    pub fn discard_up_to_offset(&mut self, end: Offset) {
        while (self.checkpoints.front()).is_some_and(|first| first.log_end.offset <= end) {
            self.start_offset = self.remove(0).log_end.offset;
        }
        self.voter_sets
            .retain(|set| set.offset >= self.start_offset);
    }

    /// Returns the first offset that the checkpoints cover. They store deltas, so they can only be
    /// applied to a state from this offset or later.
    pub(crate) fn start_offset(&self) -> Offset {
        self.start_offset
    }

    /// Returns the checkpoints in offset order.
    pub(crate) fn checkpoints(&self) -> impl Iterator<Item = &StateCheckpoint> {
        self.checkpoints.iter().map(|point| &**point)
    }

    /// Returns the observed voter sets in offset order.
    pub(crate) fn voter_sets(&self) -> &[LoggedSet] {
        &self.voter_sets
    }

    #[inline(never)]
    fn add_checkpoint(&mut self, header: &BatchHeader, state: &DerivedState) {
        let last = self.checkpoints.back();
        let from = last.map_or(self.start_offset, |last| last.log_end.offset);
        let groups = std::mem::take(&mut self.changed_consumer_groups).into_iter();
        let group_offsets = groups.map(|group| {
            let offset = state.group_offsets.get(&group).cloned();
            (group, offset)
        });
        let point = StateCheckpoint {
            log_end: OffsetAndEpoch::new(self.end_offset, header.epoch),
            last_batch_timestamp: header.max_timestamp,
            timestamped_from_offset: self.timestamped_from_offset,
            producer_changes: state.producers.changes_since_offset(from),
            group_offset_changes: group_offsets.collect(),
            other_derived_state: state.without_producers_and_offsets(),
            other_derived_state_bytes: last.map_or(0, |last| {
                state.unshared_memory_bytes(&last.other_derived_state)
            }),
            log_bytes_since_previous: std::mem::take(&mut self.bytes_since_checkpoint),
        };
        let copied = point.memory_bytes() - size_of::<StateCheckpoint>();
        self.checkpoint_threshold_bytes = self
            .interval_bytes
            .max(copied * LOG_BYTES_PER_CHECKPOINT_BYTE);
        self.insert(self.checkpoints.len(), point);
        while self.memory_bytes > MEMORY_BYTES_MAX || self.checkpoints.len() > CHECKPOINTS_MAX {
            if self.checkpoints.len() > CHECKPOINTS_MIN {
                self.merge_adjacent();
            } else {
                self.reset_to_offset(self.end_offset);
            }
        }
    }

    /// Saves memory by merging two adjacent checkpoints. It picks a pair that covers no more log
    /// bytes than the average pair.
    fn merge_adjacent(&mut self) {
        let pairs = self.checkpoints.len() - 1;
        let average = 2 * self.covered_log_bytes / pairs;
        let is_close = |at: &usize| {
            self.checkpoints[*at].log_bytes_since_previous
                + self.checkpoints[at + 1].log_bytes_since_previous
                <= average
        };
        let mut places = (self.merge_cursor..pairs).chain(0..pairs);
        let at = places.find(is_close).expect("not all exceed the average");
        let earlier = self.remove(at);
        let later = self.remove(at);
        self.insert(at, later.merge_with_previous(&earlier));
        self.merge_cursor = at + 1;
    }

    fn insert(&mut self, at: usize, point: StateCheckpoint) {
        self.memory_bytes += point.memory_bytes();
        self.covered_log_bytes += point.log_bytes_since_previous;
        self.checkpoints.insert(at, Arc::new(point));
    }

    fn remove(&mut self, at: usize) -> Arc<StateCheckpoint> {
        let point = self.checkpoints.remove(at).expect("a point of the outline");
        self.memory_bytes -= point.memory_bytes();
        self.covered_log_bytes -= point.log_bytes_since_previous;
        point
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ProducerLimits;
    use quorate_format::{BatchBuilder, NewRecord};
    use quorate_raft::{Epoch, Instant};

    #[test]
    fn long_log_has_evenly_spaced_producer_checkpoints_in_bounded_memory() {
        const BATCHES: i64 = 100_000;
        let mut builder = BatchBuilder::new(Offset(0), Epoch(1));
        builder.push(NewRecord::value(1, b"value"));
        let first = BatchHeader::parse(&builder.build()).unwrap();
        let header = |offset: i64| BatchHeader {
            base_offset: Offset(offset),
            size: 1 << 20,
            producer_id: offset * offset % 23,
            producer_epoch: 0,
            base_sequence: 0,
            ..first
        };
        // Producers are evicted by the count limit, and expire after each pause.
        let time = |offset: i64| Instant(0).plus_ms(offset.unsigned_abs() / 50 * 10);
        let limits = ProducerLimits {
            ids_max: 8,
            expiration_ms: 5,
        };
        let [mut live, mut read, mut outlined] =
            [(); 3].map(|()| DerivedState::new(limits, Offset(0)));
        let mut outline = DerivedStateCheckpoints::new(Offset(0), 1);
        for offset in 0..BATCHES {
            live.follow(time(offset), &header(offset), &[]);
            outline.observe_batch(&header(offset), &[], &live);
        }
        let memory: usize = outline
            .checkpoints()
            .map(StateCheckpoint::memory_bytes)
            .sum();
        assert_eq!(
            (memory, outline.checkpoints.len()),
            (outline.memory_bytes, CHECKPOINTS_MAX)
        );
        let mut from = 0;
        for point in outline.checkpoints() {
            let end = point.log_end.offset.0;
            assert!(end - from <= 32, "no point from {from} to {end}");
            (from..end).for_each(|offset| read.follow(time(offset), &header(offset), &[]));
            outlined.producers.apply_changes(&point.producer_changes);
            assert!(
                outlined.producers.eq_ignoring_idle_times(&read.producers),
                "at {end}"
            );
            from = end;
        }
        assert_eq!(from, BATCHES);
    }
}
