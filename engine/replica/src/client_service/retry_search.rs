//! Finds the offsets of retried batches that are older than their producer's last five.
//!
//! The producer table knows that such a batch is in the log, and an offset above it. Kafka's
//! clients need no more, because they keep at most five batches in flight. Quorate's client keeps
//! more, and must still report each offset. So the leader reads the headers of its committed
//! batches.
//!
//! A search never decides whether a batch is appended. If retention or compaction has removed the
//! batch, or the search reaches its limit, the response remains `DUPLICATE_SEQUENCE_NUMBER`.
//!
//! Batches that were in flight together lie close to each other, whereas their floor can be far
//! behind. A search therefore moves backwards from the known offset, in ranges of doubling length,
//! and serves all waiting retries of one producer. One search runs at a time, with one bounded read
//! in each loop iteration. Disk reads run in the background, like those of consumers.

use crate::replica::{CommittedRead, ReadId, Replica};
use bytes::Bytes;
use quorate_format::BatchHeader;
use quorate_raft::{Instant, Offset};
use quorate_storage::ProducerBatch;
use std::collections::VecDeque;
use std::ops::Range;

/// The number of offsets in the first range of a search.
const FIRST_RANGE_OFFSETS: i64 = 64;

/// The size limit of one read.
const READ_BYTES_MAX: usize = 512 << 10;

/// The bytes of log after which a search gives up.
const SEARCH_BYTES_MAX: usize = 512 << 20;

/// The number of failed reads after which a search gives up.
const FAILED_READS_MAX: u32 = 3;

/// The delay before a read is attempted again while the disk is busy.
const BUSY_DELAY_MS: u64 = 5;

/// A retried batch whose offset is wanted, with the request `T` that waits for the result.
pub(super) struct Retry<T> {
    pub request: T,
    pub batch: ProducerBatch,
    /// The committed offsets among which the batch lies. The range ends at a batch boundary.
    pub bounds: Range<Offset>,
    /// The batch's base offset, once it is found.
    pub found: Option<Offset>,
}

/// The retries that wait for their offsets.
pub(super) struct RetrySearches<T> {
    /// The retries whose search has not begun, grouped by producer.
    queued: VecDeque<Vec<Retry<T>>>,
    running: Option<Search<T>>,
    next_step_at: Instant,
}

impl<T> Default for RetrySearches<T> {
    fn default() -> Self {
        Self {
            queued: VecDeque::new(),
            running: None,
            next_step_at: Instant(0),
        }
    }
}

impl<T> RetrySearches<T> {
    pub(super) fn is_empty(&self) -> bool {
        self.queued.is_empty() && self.running.is_none()
    }

    pub(super) fn push(&mut self, retry: Retry<T>) {
        let mut groups = self.queued.iter_mut();
        match groups.rfind(|group| group[0].batch.producer_id == retry.batch.producer_id) {
            Some(group) => group.push(retry),
            None => self.queued.push_back(vec![retry]),
        }
    }

    /// Removes and returns the requests that `is_selected` accepts.
    pub(super) fn remove(&mut self, is_selected: impl Fn(&T) -> bool) -> Vec<T> {
        let running = self.running.iter_mut().map(|search| &mut search.retries);
        let mut removed = Vec::new();
        for group in running.chain(&mut self.queued) {
            let retries = group.extract_if(.., |retry| is_selected(&retry.request));
            removed.extend(retries.map(|retry| retry.request));
        }
        self.queued.retain(|group| !group.is_empty());
        removed
    }

    /// Returns when [`Self::step`] has work to do.
    pub(super) fn deadline(&self) -> Option<Instant> {
        (!self.is_empty() && self.pending_read().is_none()).then_some(self.next_step_at)
    }

    pub(super) fn pending_read(&self) -> Option<ReadId> {
        self.running.as_ref()?.pending_read
    }

    /// Handles the result of [`Self::pending_read`]. A failed read has no batches.
    pub(super) fn on_read(&mut self, batches: Bytes) {
        let search = self.running.as_mut().expect("a search is reading");
        search.pending_read = None;
        search.scan(&[batches]);
    }

    /// Reads the next part of the log. Returns the retries of a search that has ended.
    pub(super) fn step(&mut self, now: Instant, replica: &mut Replica) -> Option<Vec<Retry<T>>> {
        if now < self.deadline()? {
            return None;
        }
        self.next_step_at = now;
        if self.running.is_none() {
            self.running = self.queued.pop_front().map(Search::new);
        }
        let search = self.running.as_mut()?;
        let Some(range) = search.next_range(replica.uncompacted_start()) else {
            return self.running.take().map(|search| search.retries);
        };
        match replica.read_uncompacted(range.start, READ_BYTES_MAX, range.end) {
            CommittedRead::Records(parts) => search.scan(&parts),
            CommittedRead::Pending(id) => search.pending_read = Some(id),
            CommittedRead::Busy => self.next_step_at = now.plus_ms(BUSY_DELAY_MS),
            _ => search.failed_reads += 1,
        }
        None
    }
}

/// The progress of the search for one producer's retries.
struct Search<T> {
    retries: Vec<Retry<T>>,
    /// The rest of the current range.
    unread: Range<Offset>,
    /// The base offset of the earliest batch that was read, at which the next range ends.
    lowest_read: Offset,
    next_range_offsets: i64,
    pending_read: Option<ReadId>,
    bytes_read: usize,
    failed_reads: u32,
}

impl<T> Search<T> {
    fn new(retries: Vec<Retry<T>>) -> Self {
        let ends = retries.iter().map(|retry| retry.bounds.end);
        let end = ends.max().expect("no group is empty");
        Self {
            retries,
            unread: end..end,
            lowest_read: end,
            next_range_offsets: FIRST_RANGE_OFFSETS,
            pending_read: None,
            bytes_read: 0,
            failed_reads: 0,
        }
    }

    /// Returns the offsets to read next, or `None` if the search has ended.
    fn next_range(&mut self, log_start: Offset) -> Option<Range<Offset>> {
        if self.bytes_read >= SEARCH_BYTES_MAX || self.failed_reads >= FAILED_READS_MAX {
            return None;
        }
        let missing = self.retries.iter().filter(|retry| retry.found.is_none());
        let floor = missing.map(|retry| retry.bounds.start).min()?;
        if self.unread.is_empty() {
            let start = self.lowest_read.0.saturating_sub(self.next_range_offsets);
            self.unread = Offset(start)..self.lowest_read;
            self.next_range_offsets = self.next_range_offsets.saturating_mul(2);
        }
        self.unread.start = self.unread.start.max(floor).max(log_start);
        (!self.unread.is_empty()).then(|| self.unread.clone())
    }

    /// Compares the headers of the batches in `parts` with the retries.
    fn scan(&mut self, parts: &[Bytes]) {
        let start = self.unread.start;
        for part in parts {
            self.bytes_read += part.len();
            let mut rest = &part[..];
            while let Ok(header) = BatchHeader::parse(rest) {
                self.compare(&header);
                self.lowest_read = self.lowest_read.min(header.base_offset);
                self.unread.start = self.unread.start.max(header.end_offset());
                rest = rest.get(header.size..).unwrap_or_default();
            }
        }
        if self.unread.start == start {
            self.failed_reads += 1;
        }
    }

    fn compare(&mut self, header: &BatchHeader) {
        let producer = self.retries.first().map(|retry| retry.batch.producer_id);
        if producer != Some(header.producer_id) {
            return;
        }
        let stored = ProducerBatch::of(header);
        for retry in &mut self.retries {
            if stored == Some(retry.batch) && retry.bounds.contains(&header.base_offset) {
                retry.found = Some(header.base_offset);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_format::{BatchBuilder, NewRecord};
    use quorate_raft::Epoch;

    const BATCH_RECORDS: i64 = 7;

    /// Returns a batch of a log in which two producers alternate with equal sequence numbers.
    fn batch_at(index: i64) -> Bytes {
        let sequence = (index / 2 * BATCH_RECORDS) as i32;
        let mut builder = BatchBuilder::new(Offset(index * BATCH_RECORDS), Epoch(1)).idempotent(
            index % 2,
            0,
            sequence,
        );
        for _ in 0..BATCH_RECORDS {
            builder.push(NewRecord::value(0, b""));
        }
        builder.build().into()
    }

    /// Starts a search for some of the log's first 10,000 batches.
    fn search_for(indexes: &[i64]) -> Search<()> {
        let retry = |index: &i64| Retry {
            request: (),
            batch: ProducerBatch::of(&BatchHeader::parse(&batch_at(*index)).unwrap()).unwrap(),
            bounds: Offset(0)..Offset(10_000 * BATCH_RECORDS),
            found: None,
        };
        Search::new(indexes.iter().map(retry).collect())
    }

    /// Runs `search` to its end, and returns the number of batches that it has read.
    fn run(search: &mut Search<()>, log_start: Offset) -> usize {
        let mut reads = 0;
        while let Some(range) = search.next_range(log_start) {
            search.scan(&[batch_at(range.start.0 / BATCH_RECORDS)]);
            reads += 1;
        }
        reads
    }

    #[test]
    fn search_reads_at_most_twice_the_distance_to_the_retried_batch() {
        for distance in 1..100 {
            let index = 10_000 - distance as i64;
            let mut search = search_for(&[index]);
            assert!(run(&mut search, Offset(0)) <= 2 * distance + 10);
            assert_eq!(search.retries[0].found, Some(Offset(index * BATCH_RECORDS)));
        }
    }

    #[test]
    fn batch_below_the_log_start_is_missed_and_the_later_ones_are_found() {
        let mut search = search_for(&[9_898, 9_900]);
        let log_start = Offset(9_900 * BATCH_RECORDS);
        assert_eq!(run(&mut search, log_start), 100);
        assert_eq!(search.retries[0].found, None);
        assert_eq!(search.retries[1].found, Some(log_start));
    }

    #[test]
    fn search_ends_after_repeated_read_errors() {
        let mut search = search_for(&[9_000]);
        for _ in 0..FAILED_READS_MAX {
            assert!(search.next_range(Offset(0)).is_some());
            search.scan(&[Bytes::new()]);
        }
        assert_eq!(search.next_range(Offset(0)), None);
    }
}
