//! Finds a committed record by its timestamp, in the snapshot and in the log after it. Blocks.
//!
//! Timestamps need not rise. So each part has bounds: offsets, and the largest timestamp before
//! each. A search reads only records whose bound allows a match. Appends do no work for this.
//!
//! | part | source of its bounds |
//! |---|---|
//! | the snapshot | its footer |
//! | a sealed segment | its `.timeindex` |
//! | the newest two segments, or one with a damaged index | a search reads what is new, once |

use crate::disk::{Disk, read_file};
use crate::error::ReadError;
use crate::log::index_file::decode_time_index;
use crate::log::segment_index::SegmentIndex;
use crate::segment::{SegmentFile, segment_path};
use crate::snapshot::info::SnapshotInfo;
use crate::snapshot::read::SnapshotRead;
use bytes::Bytes;
use quorate_format::{BatchHeader, Decompressor, batches};
use quorate_raft::{Epoch, Offset};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

/// Bytes that are read at once.
const READ_CHUNK_BYTES: usize = 240 * 1024;
/// The maximum size of a `.timeindex` file that a search loads.
const TIME_INDEX_FILE_BYTES_MAX: usize = 64 << 20;

/// The time index of a segment or snapshot, sorted by offset. Each entry holds an offset and the
/// largest timestamp of the records before it.
type TimeIndexEntries = Vec<(Offset, i64)>;

/// The record that a search looks for. Control records never match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeQuery {
    /// The first record at or after this timestamp, in milliseconds.
    AtOrAfter(i64),
    /// The first record with the largest timestamp.
    Latest,
}

/// The record found by a timestamp search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimedRecord {
    /// The record's offset.
    pub offset: Offset,
    /// The record's timestamp, in ms.
    pub timestamp: i64,
    /// The leader epoch of the record's batch.
    pub epoch: Epoch,
}

/// A per-segment cache for timestamp searches. It covers only committed records, so truncation
/// never invalidates it.
#[derive(Debug, Default)]
pub struct TimeIndex {
    /// The largest timestamp of each segment with a sound `.timeindex`.
    max_timestamp_by_segment: BTreeMap<Offset, i64>,
    /// In-memory time indexes for segments without a usable `.timeindex`, built by scanning them.
    rebuilt_indexes: BTreeMap<Offset, TimeIndexEntries>,
}

/// A search for a record by timestamp.
#[derive(Debug)]
pub struct TimeSearch {
    /// The record to find.
    pub query: TimeQuery,
    /// The index of the log to search.
    pub index: SegmentIndex,
    /// The newest snapshot.
    pub snapshot: Option<SnapshotInfo>,
    /// The offsets that consumers can read.
    pub readable: Range<Offset>,
    /// The committed batches after the flushed end of the log.
    pub unflushed: Vec<Bytes>,
}

/// The best match that a timestamp search has found so far.
struct BestTimestampMatch {
    query: TimeQuery,
    record: Option<TimedRecord>,
    decompressor: Decompressor,
}

impl BestTimestampMatch {
    fn is_better_candidate(&self, offset: Offset, timestamp: i64) -> bool {
        match (self.query, self.record) {
            (TimeQuery::AtOrAfter(time), best) => {
                timestamp >= time && best.is_none_or(|best| offset < best.offset)
            }
            (TimeQuery::Latest, None) => timestamp >= 0,
            (TimeQuery::Latest, Some(best)) => {
                (timestamp, Reverse(offset)) > (best.timestamp, Reverse(best.offset))
            }
        }
    }

    /// Updates the best match from the batches in `bytes` and returns their end offset.
    fn scan_batches(&mut self, bytes: &[u8]) -> Option<Offset> {
        let mut decompressor = std::mem::take(&mut self.decompressor);
        let mut end = None;
        for (header, range) in batches(bytes).flatten() {
            end = Some(header.end_offset());
            if header.is_control()
                || !self.is_better_candidate(header.base_offset, header.max_timestamp)
            {
                continue;
            }
            // The leader has checked each record before the append.
            for record in decompressor
                .records(&bytes[range])
                .into_iter()
                .flatten()
                .flatten()
            {
                if self.is_better_candidate(record.offset, record.timestamp) {
                    self.record = Some(TimedRecord {
                        offset: record.offset,
                        timestamp: record.timestamp,
                        epoch: header.epoch,
                    });
                }
            }
        }
        self.decompressor = decompressor;
        end
    }
}

impl TimeSearch {
    /// Runs the search. Returns `None` if no record matches.
    ///
    /// # Errors
    /// Fails if the log or snapshot cannot be read.
    pub fn run<D: Disk>(
        &self,
        disk: &D,
        known: &mut TimeIndex,
    ) -> Result<Option<TimedRecord>, ReadError> {
        let start = self.segment_search_start_offset().max(self.readable.start);
        known.max_timestamp_by_segment = known.max_timestamp_by_segment.split_off(&start);
        known.rebuilt_indexes = known.rebuilt_indexes.split_off(&start);
        let mut best = BestTimestampMatch {
            query: self.query,
            record: None,
            decompressor: Decompressor::new(),
        };
        for bytes in &self.unflushed {
            best.scan_batches(bytes);
        }
        for (part, is_sealed) in self.order_ranges_likeliest_first(self.readable_ranges()) {
            let largest = known.max_timestamp_by_segment.get(&part.start).copied();
            if !best.is_better_candidate(part.start, largest.unwrap_or(i64::MAX)) {
                continue;
            }
            let mut from = part.start;
            let span = |(end, bound): (Offset, i64)| {
                let end = end.clamp(part.start, part.end);
                (std::mem::replace(&mut from, end)..end, bound)
            };
            let bounds = self.load_or_build_time_index(disk, known, &part, is_sealed)?;
            for (mut span, bound) in
                self.order_ranges_likeliest_first(bounds.into_iter().map(span).collect())
            {
                while !span.is_empty() && best.is_better_candidate(span.start, bound) {
                    let bytes = self.read_batches(disk, &span, READ_CHUNK_BYTES)?;
                    span.start = best.scan_batches(&bytes).unwrap_or(span.end);
                }
            }
        }
        Ok(best.record)
    }

    /// Orders ranges so that the likeliest match comes first, which lets the search skip the rest.
    fn order_ranges_likeliest_first<T>(&self, mut ascending: Vec<T>) -> Vec<T> {
        if self.query == TimeQuery::Latest {
            ascending.reverse();
        }
        ascending
    }

    /// Returns the readable offset ranges of the snapshot and of each segment. Each range has a
    /// flag that is set if a complete `.timeindex` file should exist for it.
    fn readable_ranges(&self) -> Vec<(Range<Offset>, bool)> {
        let end = self.readable.end.min(self.index.flushed_end());
        let start = self.segment_search_start_offset();
        let last = self.index.segment_of(Offset(i64::MAX)).unwrap_or(end);
        let mut parts = Vec::new();
        for (base, next, _) in self.index.inactive_segments() {
            parts.push((base..next.min(end), next < last && next <= end));
        }
        parts.push((last..end, false));
        // The beginning of a segment may be compacted or removed. Its index covers too much then.
        let first = start.max(self.readable.start);
        for (part, is_sealed) in &mut parts {
            if part.start < first {
                (part.start, *is_sealed) = (first, false);
            }
        }
        parts.insert(0, (self.readable.start..start, false));
        parts.retain(|(part, _)| !part.is_empty());
        parts
    }

    /// Returns the offset from which segments are searched. Below it the snapshot is used, because
    /// segments may still hold superseded records.
    fn segment_search_start_offset(&self) -> Offset {
        let readable = self
            .snapshot
            .as_ref()
            .filter(|info| info.is_readable_by_consumers());
        let end = readable.map_or(Offset(0), |info| info.id.offset);
        end.max(self.index.log_start())
    }

    fn snapshot_containing_offset(&self, offset: Offset) -> Option<&SnapshotInfo> {
        self.snapshot
            .as_ref()
            .filter(|_| offset < self.segment_search_start_offset())
    }

    fn load_or_build_time_index<D: Disk>(
        &self,
        disk: &D,
        known: &mut TimeIndex,
        part: &Range<Offset>,
        is_sealed: bool,
    ) -> Result<TimeIndexEntries, ReadError> {
        if let Some(snapshot) = self.snapshot_containing_offset(part.start) {
            return Ok(snapshot.time_index.to_vec());
        }
        if is_sealed && let Some((bounds, largest)) = self.load_time_index_file(disk, part) {
            known.max_timestamp_by_segment.insert(part.start, largest);
            known.rebuilt_indexes.remove(&part.start);
            return Ok(bounds);
        }
        let bounds = known.rebuilt_indexes.entry(part.start).or_default();
        let (mut end, mut largest) = bounds.last().copied().unwrap_or((part.start, -1));
        while end < part.end {
            let bytes = self.read_batches(disk, &(end..part.end), READ_CHUNK_BYTES)?;
            end = part.end;
            for (header, _) in batches(&bytes).flatten() {
                end = header.end_offset();
                if !header.is_control() {
                    largest = largest.max(header.max_timestamp);
                }
            }
            bounds.push((end, largest));
        }
        Ok(bounds.clone())
    }

    /// Loads a segment's `.timeindex` and largest timestamp. Returns `None` if they disagree with
    /// the segment.
    fn load_time_index_file<D: Disk>(
        &self,
        disk: &D,
        part: &Range<Offset>,
    ) -> Option<(TimeIndexEntries, i64)> {
        let path = segment_path(self.index.dir(), part.start, SegmentFile::TimeIndex);
        let content = read_file(disk, &path, TIME_INDEX_FILE_BYTES_MAX).ok()?;
        let mut bounds = decode_time_index(&content, part.start)?;
        let time_before = |end: Offset| {
            let batch = self
                .read_batches(disk, &(Offset(end.0 - 1)..part.end), 1)
                .ok()?;
            Some(BatchHeader::parse(&batch).ok()?.max_timestamp)
        };
        let &(end, largest) = bounds.last()?;
        bounds.push((part.end, largest));
        // The last batch reveals an index that has lost its end.
        let is_sound = time_before(end)? == largest && time_before(part.end)? <= largest;
        is_sound.then_some((bounds, largest))
    }

    /// Reads about `bytes` of batches from the start of the offset range `span`.
    fn read_batches<D: Disk>(
        &self,
        disk: &D,
        span: &Range<Offset>,
        bytes: usize,
    ) -> Result<Bytes, ReadError> {
        if let Some(snapshot) = self.snapshot_containing_offset(span.start) {
            return SnapshotRead::records(self.index.dir(), snapshot, span.start, span.end, bytes)
                .run(disk);
        }
        let plan = self.index.plan(span.start, bytes, span.end);
        plan.map_or(Ok(Bytes::new()), |plan| plan.run(disk))
    }
}
