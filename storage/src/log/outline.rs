//! The outline: in-memory checkpoints (*points*) of the log's derived state.
//!
//! A snapshot without records needs only the derived state at its end offset. It starts from the
//! nearest earlier point and reads just the batches after it. The outline covers batches appended
//! since startup. To bound its memory, points are merged as the log grows.
//!
//! At first there is a point for every 256 KiB of log. It takes about 100 bytes for each producer
//! or group that has written since the previous one. Merging begins when the points reach 32 MiB,
//! or the log exceeds 8 GiB. Once they are a segment apart, a snapshot reads most of the log.

use crate::log::derived::DerivedState;
use crate::log::producers::ProducerChanges;
use crate::log::voter_sets::{LoggedSet, voters_in};
use quorate_format::{BatchHeader, CommittedOffset, group_offset_in, is_state_check};
use quorate_raft::{Offset, OffsetAndEpoch};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// The memory limit for all checkpoints in an [`Outline`].
const MEMORY_BYTES_MAX: usize = 32 << 20;

/// The maximum number of in-memory checkpoints. It is limited because planning a snapshot copies
/// the list.
const POINTS_MAX: usize = 32 * 1024;

/// The minimum ratio of appended log bytes to bytes copied into in-memory checkpoints. This bounds
/// the copying overhead.
const LOG_TO_MEMORY_RATIO: usize = 16;

/// The number of in-memory checkpoints at which merging stops. If they still exceed the memory
/// limit, all of them are discarded.
const POINTS_MIN: usize = 4;

/// An in-memory checkpoint of the derived state at a batch boundary.
#[derive(Debug)]
pub(crate) struct Point {
    pub end: OffsetAndEpoch,
    /// The maximum timestamp of the last batch before this checkpoint.
    pub timestamp: i64,
    /// All batches from this offset on have a timestamp.
    pub timed_from: Offset,
    /// The changes to producer state since the previous checkpoint.
    pub producers: ProducerChanges,
    /// The consumer group offsets that changed since the previous checkpoint. `None` means deleted.
    pub group_offsets: Box<[(String, Option<CommittedOffset>)]>,
    /// The derived state other than producers and group offsets.
    pub other_state: DerivedState,
    /// The memory used by `other_state` that is not shared with the previous checkpoint.
    other_state_bytes: usize,
    /// The number of log bytes since the previous checkpoint.
    log_bytes: usize,
}

impl Point {
    fn memory_bytes(&self) -> usize {
        let groups = self.group_offsets.iter().map(|entry @ (group, offset)| {
            size_of_val(entry) + group.len() + offset.as_ref().map_or(0, |one| one.metadata.len())
        });
        size_of::<Self>()
            + self.producers.memory_bytes()
            + groups.sum::<usize>()
            + self.other_state_bytes
    }

    /// Returns this checkpoint merged with its predecessor `earlier`.
    fn merged_with(&self, earlier: &Self) -> Self {
        let mut group_offsets: BTreeMap<_, _> = earlier.group_offsets.iter().cloned().collect();
        group_offsets.extend(self.group_offsets.iter().cloned());
        Self {
            group_offsets: group_offsets.into_iter().collect(),
            producers: self.producers.merged_with(&earlier.producers),
            other_state: self.other_state.clone(),
            other_state_bytes: self.other_state_bytes.max(earlier.other_state_bytes),
            log_bytes: self.log_bytes + earlier.log_bytes,
            ..*self
        }
    }
}

/// In-memory checkpoints of the state derived from a log, which let a snapshot be built without
/// rereading most batches. Clones share the checkpoints.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Outline {
    /// The first offset that the checkpoints cover.
    start: Offset,
    end: Offset,
    points: VecDeque<Arc<Point>>,
    voter_sets: Vec<LoggedSet>,
    /// The consumer groups whose committed offsets may have changed since the latest in-memory
    /// checkpoint.
    changed_groups: BTreeSet<String>,
    timed_from: Offset,
    /// The minimum number of log bytes between periodic checkpoints.
    interval: usize,
    /// The log bytes appended since the latest checkpoint. The next one is taken when this reaches
    /// `due_bytes`.
    open_bytes: usize,
    due_bytes: usize,
    /// The total memory used by all checkpoints.
    memory_bytes: usize,
    log_bytes: usize,
    /// The index at which the next search for two checkpoints to merge begins.
    cursor: usize,
}

impl Outline {
    /// Creates an empty list of checkpoints that begins at offset `start`. A checkpoint is taken
    /// about every `interval` log bytes.
    #[must_use]
    pub fn new(start: Offset, interval: usize) -> Self {
        Self {
            start,
            end: start,
            points: VecDeque::new(),
            voter_sets: Vec::new(),
            changed_groups: BTreeSet::new(),
            timed_from: start,
            interval,
            open_bytes: 0,
            due_bytes: interval,
            memory_bytes: 0,
            log_bytes: 0,
            cursor: 0,
        }
    }

    /// Observes an appended batch and takes a checkpoint if one is due. `state` is the derived
    /// state after that batch.
    ///
    /// # Panics
    /// Panics if the batch does not directly follow the previous one.
    #[inline]
    pub fn follow(&mut self, header: &BatchHeader, batch: &[u8], state: &DerivedState) {
        assert_eq!(header.base_offset, self.end, "the outline's next batch");
        self.end = header.end_offset();
        self.open_bytes += header.size;
        if header.max_timestamp < 0 {
            self.timed_from = self.end;
        }
        if header.is_control() {
            self.voter_sets.extend(voters_in(batch));
            let group = group_offset_in(batch).map(|(group, _)| group);
            self.changed_groups.extend(group);
        }
        // A state machine saves itself after a check.
        if self.open_bytes >= self.due_bytes || header.is_control() && is_state_check(batch) {
            self.add_point(header, state);
        }
    }

    /// Discards all checkpoints. The next observed batch must begin at `start`.
    pub fn restart(&mut self, start: Offset) {
        *self = Self::new(start, self.interval);
    }

    /// Discards the checkpoints past `end` after a log truncation. The next observed batch must
    /// begin at `end`.
    pub fn truncate(&mut self, end: Offset) {
        if !(self.start..=self.end).contains(&end) {
            return self.restart(end);
        }
        while self.points.back().is_some_and(|last| last.end.offset > end) {
            let last = self.remove(self.points.len() - 1);
            let groups = last.group_offsets.iter().map(|(group, _)| group.clone());
            self.changed_groups.extend(groups);
        }
        self.voter_sets.retain(|set| set.offset < end);
        (self.end, self.timed_from) = (end, self.timed_from.min(end));
    }

    /// Drops the checkpoints up to `end`, which a snapshot has made obsolete.
    pub fn forget_before(&mut self, end: Offset) {
        while (self.points.front()).is_some_and(|first| first.end.offset <= end) {
            self.start = self.remove(0).end.offset;
        }
        self.voter_sets.retain(|set| set.offset >= self.start);
    }

    /// Returns the first offset that the checkpoints cover. They store deltas, so they can only be
    /// applied to a state from this offset or later.
    pub(crate) fn start(&self) -> Offset {
        self.start
    }

    /// Returns the checkpoints in offset order.
    pub(crate) fn points(&self) -> impl Iterator<Item = &Point> {
        self.points.iter().map(|point| &**point)
    }

    /// Returns the observed voter sets in offset order.
    pub(crate) fn voter_sets(&self) -> &[LoggedSet] {
        &self.voter_sets
    }

    #[inline(never)]
    fn add_point(&mut self, header: &BatchHeader, state: &DerivedState) {
        let last = self.points.back();
        let from = last.map_or(self.start, |last| last.end.offset);
        let groups = std::mem::take(&mut self.changed_groups).into_iter();
        let group_offsets = groups.map(|group| {
            let offset = state.group_offsets.get(&group).cloned();
            (group, offset)
        });
        let point = Point {
            end: OffsetAndEpoch::new(self.end, header.epoch),
            timestamp: header.max_timestamp,
            timed_from: self.timed_from,
            producers: state.producers.changes_from(from),
            group_offsets: group_offsets.collect(),
            other_state: state.without_producers_and_offsets(),
            other_state_bytes: last.map_or(0, |last| state.unshared_memory(&last.other_state)),
            log_bytes: std::mem::take(&mut self.open_bytes),
        };
        let copied = point.memory_bytes() - size_of::<Point>();
        self.due_bytes = self.interval.max(copied * LOG_TO_MEMORY_RATIO);
        self.insert(self.points.len(), point);
        while self.memory_bytes > MEMORY_BYTES_MAX || self.points.len() > POINTS_MAX {
            if self.points.len() > POINTS_MIN {
                self.merge_adjacent();
            } else {
                self.restart(self.end);
            }
        }
    }

    /// Saves memory by merging two adjacent checkpoints. It picks a pair that covers no more log
    /// bytes than the average pair.
    fn merge_adjacent(&mut self) {
        let pairs = self.points.len() - 1;
        let average = 2 * self.log_bytes / pairs;
        let is_close =
            |at: &usize| self.points[*at].log_bytes + self.points[at + 1].log_bytes <= average;
        let mut places = (self.cursor..pairs).chain(0..pairs);
        let at = places.find(is_close).expect("not all exceed the average");
        let earlier = self.remove(at);
        let later = self.remove(at);
        self.insert(at, later.merged_with(&earlier));
        self.cursor = at + 1;
    }

    fn insert(&mut self, at: usize, point: Point) {
        self.memory_bytes += point.memory_bytes();
        self.log_bytes += point.log_bytes;
        self.points.insert(at, Arc::new(point));
    }

    fn remove(&mut self, at: usize) -> Arc<Point> {
        let point = self.points.remove(at).expect("a point of the outline");
        self.memory_bytes -= point.memory_bytes();
        self.log_bytes -= point.log_bytes;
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
        let mut outline = Outline::new(Offset(0), 1);
        for offset in 0..BATCHES {
            live.follow(time(offset), &header(offset), &[]);
            outline.follow(&header(offset), &[], &live);
        }
        let memory: usize = outline.points().map(Point::memory_bytes).sum();
        assert_eq!(
            (memory, outline.points.len()),
            (outline.memory_bytes, POINTS_MAX)
        );
        let mut from = 0;
        for point in outline.points() {
            let end = point.end.offset.0;
            assert!(end - from <= 32, "no point from {from} to {end}");
            (from..end).for_each(|offset| read.follow(time(offset), &header(offset), &[]));
            outlined.producers.apply(&point.producers);
            assert!(outlined.producers.is_same(&read.producers), "at {end}");
            from = end;
        }
        assert_eq!(from, BATCHES);
    }
}
