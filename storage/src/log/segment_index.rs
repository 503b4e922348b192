//! The sparse in-memory index from offsets to segment positions.
//!
//! It follows the writer's events and is used to plan reads. To bound memory, only recent segments
//! keep entries, one per 4 KiB. Older offsets are looked up in the `.index` file when the read
//! runs.

use crate::error::ReadError;
use crate::log::ages::RecordAges;
use crate::log::events::{Flushed, LogEvent};
use crate::log::read::{ReadPlan, ReadRequester, ReadStartLocation};
use crate::log::segment_repair::SegmentRepair;
use crate::segment::parse_segment_name;
use quorate_raft::{Epoch, EpochStart, Generation, Offset, OffsetRange, epochs_from};
use std::path::{Path, PathBuf};

/// The minimum number of log bytes between index entries.
pub(crate) const ENTRY_INTERVAL_BYTES: u64 = 4 * 1024;

/// The approximate limit on in-memory entries, which covers 512 MiB of log. The newest two segments
/// always keep theirs, because they may have no `.index` file yet.
pub(crate) const ENTRIES_MAX: usize = 128 * 1024;

/// A sparse in-memory index from offsets to segment positions, covering the durable part of the
/// log.
#[derive(Clone, Debug)]
pub struct SegmentIndex {
    dir: PathBuf,
    generation: Generation,
    log_start: Offset,
    flushed_end: Offset,
    /// The segments in offset order. The last may be active.
    segments: Vec<IndexedSegment>,
    /// The epoch start offsets, ascending, against which reads are validated.
    epochs: Vec<EpochStart>,
    /// The total data size of all segments.
    log_bytes: u64,
    /// The base offset of each truncated segment, with an upper bound on the bytes that it lost.
    truncated_bytes_by_segment: Vec<(Offset, u64)>,
    /// The record ages loaded at startup, held until the replica takes them.
    pub(crate) record_ages: RecordAges,
}

#[derive(Clone, Debug)]
pub(crate) struct IndexedSegment {
    pub base_offset: Offset,
    /// The file position where the last indexed batch ends. After a truncation, the file may be
    /// shorter.
    pub end_position: u64,
    /// Sparse index entries (batch offset and file position) in ascending order, starting with the
    /// segment's first batch. If empty, lookups use the `.index` file.
    pub entries: Vec<(Offset, u64)>,
}

impl IndexedSegment {
    pub(crate) fn new(base_offset: Offset) -> Self {
        Self {
            base_offset,
            end_position: 0,
            entries: Vec::new(),
        }
    }

    /// Creates the index of a sealed segment of size `bytes`, whose lookups use its `.index` file.
    pub(crate) fn new_sealed(base_offset: Offset, bytes: u64) -> Self {
        Self {
            base_offset,
            end_position: bytes,
            entries: Vec::new(),
        }
    }

    /// Records appended batches, adding an index entry if one is due.
    pub(crate) fn add_batches(&mut self, offset: Offset, position: u64, end_position: u64) {
        let is_due = (self.entries.last())
            .is_none_or(|(_, last)| position.saturating_sub(*last) >= ENTRY_INTERVAL_BYTES);
        if is_due {
            self.entries.push((offset, position));
        }
        self.end_position = end_position;
    }
}

fn total_segment_bytes(segments: &[IndexedSegment]) -> u64 {
    segments.iter().map(|segment| segment.end_position).sum()
}

impl SegmentIndex {
    pub(crate) fn new(
        dir: PathBuf,
        log_start: Offset,
        flushed_end: Offset,
        segments: Vec<IndexedSegment>,
        epochs: Vec<EpochStart>,
    ) -> Self {
        Self {
            dir,
            generation: Generation(0),
            log_start,
            flushed_end,
            log_bytes: total_segment_bytes(&segments),
            segments,
            epochs,
            truncated_bytes_by_segment: Vec::new(),
            record_ages: RecordAges::default(),
        }
    }

    /// Takes the record ages that were loaded at startup.
    pub fn take_record_ages(&mut self) -> RecordAges {
        std::mem::take(&mut self.record_ages)
    }

    /// Applies a log writer event. Every event must be applied, in order.
    pub fn on_event(&mut self, event: &LogEvent) {
        match event {
            LogEvent::Flushed(flushed) => self.on_flushed(flushed),
            LogEvent::Truncated {
                generation,
                end_offset,
            } => {
                self.generation = *generation;
                self.on_truncated(*end_offset);
            }
            LogEvent::Trimmed { start } => self.on_trimmed(start.offset),
            LogEvent::Replaced { generation, at } => {
                self.generation = *generation;
                self.on_truncated(Offset(-1));
                (self.log_start, self.flushed_end) = (at.offset, at.offset);
            }
            LogEvent::DiskFull | LogEvent::DiskHasRoom | LogEvent::Closed => {}
        }
    }

    fn on_trimmed(&mut self, start: Offset) {
        self.segments.retain(|segment| segment.base_offset >= start);
        self.truncated_bytes_by_segment
            .retain(|(base, _)| *base >= start);
        self.log_bytes = total_segment_bytes(&self.segments);
        self.epochs = epochs_from(&self.epochs, start, self.flushed_end);
        self.log_start = start;
    }

    fn on_flushed(&mut self, flushed: &Flushed) {
        let located = &flushed.located;
        assert_eq!(
            located.base_offset, self.flushed_end,
            "start of a flushed group"
        );
        if self.segments.last().map(|segment| segment.base_offset) != Some(located.segment_base) {
            self.segments
                .push(IndexedSegment::new(located.segment_base));
            keep_newest_entries(&mut self.segments, ENTRIES_MAX);
        }
        if let Some(segment) = self.segments.last_mut() {
            // After a truncation in place, the next group reveals the segment's exact size.
            self.truncated_bytes_by_segment
                .pop_if(|(base, _)| *base == segment.base_offset);
            self.log_bytes = self.log_bytes - segment.end_position + located.end_position;
            segment.add_batches(located.base_offset, located.position, located.end_position);
        }
        let last_epoch = self.epochs.last().map(|last| last.epoch);
        if last_epoch.is_none_or(|last| last < flushed.epoch) {
            self.epochs.push(EpochStart {
                epoch: flushed.epoch,
                start_offset: located.base_offset,
            });
        }
        self.flushed_end = flushed.end_offset;
    }

    fn on_truncated(&mut self, end: Offset) {
        self.segments.retain(|segment| segment.base_offset < end);
        self.log_bytes = total_segment_bytes(&self.segments);
        let last_base = self.segments.last().map(|segment| segment.base_offset);
        self.truncated_bytes_by_segment
            .retain(|(base, _)| Some(*base) < last_base);
        if let Some(segment) = self.segments.last_mut() {
            segment.entries.retain(|(offset, _)| *offset < end);
            let kept = segment.entries.last().map_or(0, |(_, position)| *position);
            self.truncated_bytes_by_segment
                .push((segment.base_offset, segment.end_position - kept));
        }
        self.epochs.retain(|entry| entry.start_offset < end);
        self.flushed_end = end;
    }

    /// Returns the size of the durable log. This may be an overestimate after a truncation.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.log_bytes
    }

    /// Returns a lower bound on the log's size, so that retention never counts truncated records.
    pub(crate) fn size_lower_bound(&self) -> u64 {
        let doubtful = self
            .truncated_bytes_by_segment
            .iter()
            .map(|(_, bytes)| bytes)
            .sum();
        self.log_bytes.saturating_sub(doubtful)
    }

    /// Returns the directory of the log.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the base offset, end offset and size of every segment except the last.
    pub(crate) fn inactive_segments(&self) -> impl Iterator<Item = (Offset, Offset, u64)> + '_ {
        let pairs = self.segments.windows(2);
        pairs.map(|pair| {
            (
                pair[0].base_offset,
                pair[1].base_offset,
                pair[0].end_position,
            )
        })
    }

    /// Returns the base offset of the segment that holds `offset`, or of the last one before it.
    #[must_use]
    pub fn segment_of(&self, offset: Offset) -> Option<Offset> {
        let after = self
            .segments
            .partition_point(|one| one.base_offset <= offset);
        Some(self.segments[after.checked_sub(1)?].base_offset)
    }

    /// Returns the epoch of the last record before `offset`, if it is in the log.
    #[must_use]
    pub fn epoch_before(&self, offset: Offset) -> Option<Epoch> {
        let begun = |entry: &EpochStart| entry.start_offset < offset;
        let count = self.epochs.partition_point(begun);
        Some(self.epochs[count.checked_sub(1)?].epoch)
    }

    /// Estimates the size of the log from `offset` on.
    #[must_use]
    pub fn bytes_from(&self, offset: Offset) -> u64 {
        let after = self
            .segments
            .partition_point(|one| one.base_offset <= offset);
        let later: u64 = self.segments[after..]
            .iter()
            .map(|one| one.end_position)
            .sum();
        let holder = after.checked_sub(1).map(|at| &self.segments[at]);
        let within = holder.map_or(0, |segment| {
            let entries = &segment.entries;
            let entry = entries
                .partition_point(|(base, _)| *base <= offset)
                .checked_sub(1);
            segment.end_position - entry.map_or(0, |entry| entries[entry].1)
        });
        later + within
    }

    /// Returns the first offset of the log.
    #[must_use]
    pub fn log_start(&self) -> Offset {
        self.log_start
    }

    /// Returns the end offset (exclusive) of the durable log.
    #[must_use]
    pub fn flushed_end(&self) -> Offset {
        self.flushed_end
    }

    /// Returns the log generation, which each truncation advances. Results of reads planned in an
    /// older generation must be discarded.
    #[must_use]
    pub fn generation(&self) -> Generation {
        self.generation
    }

    /// Plans a read of about `max_bytes` of whole batches, starting with the batch that contains
    /// `from`. The first batch is read even if it is larger. Batches that end past `below` are
    /// excluded.
    ///
    /// Returns `None` if `from` is outside the durable log or is not less than `below`.
    #[must_use]
    pub fn plan(&self, from: Offset, max_bytes: usize, below: Offset) -> Option<ReadPlan> {
        let end_offset = below.min(self.flushed_end);
        if from < self.log_start || from >= end_offset {
            return None;
        }
        let behind = self
            .segments
            .partition_point(|segment| segment.base_offset <= from);
        let index = behind.checked_sub(1)?;
        let segment = &self.segments[index];
        let after = segment
            .entries
            .partition_point(|(offset, _)| *offset <= from);
        let start_location = match after.checked_sub(1) {
            Some(entry) => ReadStartLocation::At(segment.entries[entry]),
            None => ReadStartLocation::Indexed,
        };
        let next = self.segments.get(index + 1);
        Some(ReadPlan {
            dir: self.dir.clone(),
            segment_base_offset: segment.base_offset,
            is_last_segment: next.is_none(),
            generation: self.generation,
            start_location,
            end_position: segment.end_position,
            epochs: self.epochs_in_range(
                segment.base_offset,
                next.map_or(end_offset, |next| next.base_offset),
            ),
            start_offset: from,
            end_offset,
            max_bytes,
            next_segment_read: None,
            requester: ReadRequester::Node,
        })
    }

    /// Like [`Self::plan`], but the read continues in the next segment. A short response at the
    /// end of each segment would cost a distant consumer one more round trip.
    #[must_use]
    pub fn plan_for_consumer(
        &self,
        from: Offset,
        max_bytes: usize,
        below: Offset,
    ) -> Option<ReadPlan> {
        let mut plan = self.plan(from, max_bytes, below)?;
        let after = self.segments.partition_point(|one| one.base_offset <= from);
        let next = self.segments.get(after);
        let then = next.and_then(|next| self.plan(next.base_offset, max_bytes, below));
        plan.next_segment_read = then.map(Box::new);
        Some(plan.with_requester(ReadRequester::Consumer))
    }

    /// Plans a repair of the segment that contains `offset`. Returns `None` until the whole segment
    /// is below `committed`.
    #[must_use]
    pub fn repair(&self, offset: Offset, committed: Offset) -> Option<SegmentRepair> {
        let base = self.segment_of(offset)?;
        let after = self.segments.partition_point(|one| one.base_offset <= base);
        let next = self.segments.get(after).map(|next| next.base_offset);
        let end_offset = next.unwrap_or(self.flushed_end);
        let read_plan = self.plan(base, usize::MAX / 2, end_offset)?;
        let has_records_after_end = false;
        (end_offset <= committed).then_some(SegmentRepair {
            read_plan,
            end_offset,
            has_records_after_end,
        })
    }

    /// Plans a repair of a segment that is only partly committed, covering its records below
    /// `committed`. Returns `None` if `offset` is uncommitted or its segment is fully committed.
    #[must_use]
    pub fn plan_in_place_repair(&self, offset: Offset, committed: Offset) -> Option<SegmentRepair> {
        let whole = self.repair(offset, Offset(i64::MAX))?;
        (offset < committed && committed < whole.end_offset).then_some(SegmentRepair {
            end_offset: committed,
            has_records_after_end: true,
            ..whole
        })
    }

    /// Returns the range of offsets that `error` makes unreadable. The range ends at the next
    /// indexed batch. Returns `None` if the error does not indicate a damaged segment.
    ///
    /// A missing segment counts as damage, so the caller must rule out a concurrent trim or
    /// truncation.
    #[must_use]
    pub fn unreadable(&self, error: &ReadError) -> Option<OffsetRange> {
        let first = match error {
            ReadError::Corrupt {
                segment, offset, ..
            }
            | ReadError::Gone { segment, offset } => {
                // A snapshot is repaired in another way.
                parse_segment_name(segment.file_name()?.to_str()?)?;
                *offset
            }
            ReadError::Storage(error) if error.is_corruption() => {
                let name = error.path.file_name()?.to_str()?;
                let (base, _) = parse_segment_name(name)?;
                let segment = self
                    .segments
                    .iter()
                    .find(|segment| segment.base_offset == base)?;
                let before = |(_, position): &&(Offset, u64)| *position <= error.position;
                let entry = segment.entries.iter().take_while(before).last();
                entry.map_or(base, |(offset, _)| *offset)
            }
            ReadError::Storage(_) => return None,
        };
        let after = self
            .segments
            .partition_point(|one| one.base_offset <= first);
        let entries = &self.segments.get(after.checked_sub(1)?)?.entries;
        let next_entry = entries.iter().find(|(offset, _)| *offset > first);
        let next_segment = self.segments.get(after).map(|next| next.base_offset);
        let next = next_entry.map(|(offset, _)| *offset).or(next_segment);
        let end = next.unwrap_or(self.flushed_end);
        (first < end).then_some(OffsetRange { first, end })
    }

    /// Returns the epochs of the offsets from `from` to `end`.
    fn epochs_in_range(&self, from: Offset, end: Offset) -> Vec<EpochStart> {
        let starts = |offset: Offset| {
            self.epochs
                .partition_point(|entry| entry.start_offset <= offset)
        };
        let first = starts(from).saturating_sub(1);
        self.epochs[first..starts(end).max(first)].to_vec()
    }
}

/// Drops the entries of older segments, keeping about `max` in total.
pub(crate) fn keep_newest_entries(segments: &mut [IndexedSegment], max: usize) {
    let mut kept = 0;
    // The newest two are kept whatever they have: the index of the last but one may not be written.
    for segment in segments.iter_mut().rev().skip(2) {
        kept += segment.entries.len();
        if segment.entries.is_empty() {
            return;
        }
        if kept > max {
            segment.entries = Vec::new();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_lower_bound_excludes_truncated_records() {
        let mut segment = IndexedSegment::new(Offset(0));
        for batch in 0..4 {
            let position = batch * ENTRY_INTERVAL_BYTES;
            let offset = Offset(batch.cast_signed());
            segment.add_batches(offset, position, position + ENTRY_INTERVAL_BYTES);
        }
        let start = Offset(0);
        let end = Offset(4);
        let mut index = SegmentIndex::new("/log".into(), start, end, vec![segment], Vec::new());
        assert_eq!(index.size_lower_bound(), 4 * ENTRY_INTERVAL_BYTES);
        index.on_truncated(Offset(3));
        assert_eq!(index.size_lower_bound(), 2 * ENTRY_INTERVAL_BYTES);
        index.on_truncated(Offset(2));
        assert_eq!(index.size_lower_bound(), ENTRY_INTERVAL_BYTES);
    }
}
