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
const INITIAL_SEARCH_RANGE_LEN: i64 = 64;

/// The size limit of one read.
const READ_BYTES_MAX: usize = 512 << 10;

/// The bytes of log after which a search gives up.
const SEARCH_BYTES_MAX: usize = 512 << 20;

/// The number of failed reads after which a search gives up.
const FAILED_READS_MAX: u32 = 3;

/// The delay before a read is attempted again while the disk is busy.
const DISK_BUSY_RETRY_MS: u64 = 5;

/// A retried batch whose offset is wanted, with the request `T` that waits for the result.
pub(super) struct RetriedBatch<T> {
    pub request: T,
    pub batch: ProducerBatch,
    /// The committed offsets among which the batch lies. The range ends at a batch boundary.
    pub search_range: Range<Offset>,
    /// The batch's base offset, once it is found.
    pub found_offset: Option<Offset>,
}

/// The retries that wait for their offsets.
pub(super) struct RetryOffsetSearches<T> {
    /// The retries whose search has not begun, grouped by producer.
    queued_retries: VecDeque<Vec<RetriedBatch<T>>>,
    running_search: Option<RetryOffsetSearch<T>>,
    next_step_at: Instant,
}

impl<T> Default for RetryOffsetSearches<T> {
    fn default() -> Self {
        Self {
            queued_retries: VecDeque::new(),
            running_search: None,
            next_step_at: Instant(0),
        }
    }
}

impl<T> RetryOffsetSearches<T> {
    pub(super) fn is_empty(&self) -> bool {
        self.queued_retries.is_empty() && self.running_search.is_none()
    }

    pub(super) fn push(&mut self, retry: RetriedBatch<T>) {
        let mut groups = self.queued_retries.iter_mut();
        match groups.rfind(|group| group[0].batch.producer_id == retry.batch.producer_id) {
            Some(group) => group.push(retry),
            None => self.queued_retries.push_back(vec![retry]),
        }
    }

    /// Removes and returns the requests that `is_selected` accepts.
    pub(super) fn remove_matching(&mut self, is_selected: impl Fn(&T) -> bool) -> Vec<T> {
        let running = self
            .running_search
            .iter_mut()
            .map(|search| &mut search.retried_batches);
        let mut removed = Vec::new();
        for group in running.chain(&mut self.queued_retries) {
            let retries = group.extract_if(.., |retry| is_selected(&retry.request));
            removed.extend(retries.map(|retry| retry.request));
        }
        self.queued_retries.retain(|group| !group.is_empty());
        removed
    }

    /// Returns when [`Self::advance_search`] has work to do.
    pub(super) fn deadline(&self) -> Option<Instant> {
        (!self.is_empty() && self.pending_read().is_none()).then_some(self.next_step_at)
    }

    pub(super) fn pending_read(&self) -> Option<ReadId> {
        self.running_search.as_ref()?.pending_read
    }

    /// Handles the result of [`Self::pending_read`]. A failed read has no batches.
    pub(super) fn on_disk_read(&mut self, batches: Bytes) {
        let search = self.running_search.as_mut().expect("a search is reading");
        search.pending_read = None;
        search.scan_batches(&[batches]);
    }

    /// Reads the next part of the log. Returns the retries of a search that has ended.
    pub(super) fn advance_search(
        &mut self,
        now: Instant,
        replica: &mut Replica,
    ) -> Option<Vec<RetriedBatch<T>>> {
        if now < self.deadline()? {
            return None;
        }
        self.next_step_at = now;
        if self.running_search.is_none() {
            self.running_search = self.queued_retries.pop_front().map(RetryOffsetSearch::new);
        }
        let search = self.running_search.as_mut()?;
        let Some(range) = search.next_range(replica.uncompacted_start_offset()) else {
            return self
                .running_search
                .take()
                .map(|search| search.retried_batches);
        };
        match replica.read_uncompacted(range.start, READ_BYTES_MAX, range.end) {
            CommittedRead::Records(parts) => search.scan_batches(&parts),
            CommittedRead::Pending(id) => search.pending_read = Some(id),
            CommittedRead::Busy => self.next_step_at = now.plus_ms(DISK_BUSY_RETRY_MS),
            _ => search.failed_reads += 1,
        }
        None
    }
}

/// The progress of the search for one producer's retries.
struct RetryOffsetSearch<T> {
    retried_batches: Vec<RetriedBatch<T>>,
    /// The rest of the current range.
    unread_range: Range<Offset>,
    /// The base offset of the earliest batch that was read, at which the next range ends.
    lowest_read_offset: Offset,
    next_range_len: i64,
    pending_read: Option<ReadId>,
    bytes_read: usize,
    failed_reads: u32,
}

impl<T> RetryOffsetSearch<T> {
    fn new(retried_batches: Vec<RetriedBatch<T>>) -> Self {
        let ends = retried_batches.iter().map(|retry| retry.search_range.end);
        let end = ends.max().expect("no group is empty");
        Self {
            retried_batches,
            unread_range: end..end,
            lowest_read_offset: end,
            next_range_len: INITIAL_SEARCH_RANGE_LEN,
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
        let missing = self
            .retried_batches
            .iter()
            .filter(|retry| retry.found_offset.is_none());
        let floor = missing.map(|retry| retry.search_range.start).min()?;
        if self.unread_range.is_empty() {
            let start = self
                .lowest_read_offset
                .0
                .saturating_sub(self.next_range_len);
            self.unread_range = Offset(start)..self.lowest_read_offset;
            self.next_range_len = self.next_range_len.saturating_mul(2);
        }
        self.unread_range.start = self.unread_range.start.max(floor).max(log_start);
        (!self.unread_range.is_empty()).then(|| self.unread_range.clone())
    }

    /// Compares the headers of the batches in `parts` with the retries.
    fn scan_batches(&mut self, parts: &[Bytes]) {
        let start = self.unread_range.start;
        for part in parts {
            self.bytes_read += part.len();
            let mut rest = &part[..];
            while let Ok(header) = BatchHeader::parse(rest) {
                self.match_batch_header(&header);
                self.lowest_read_offset = self.lowest_read_offset.min(header.base_offset);
                self.unread_range.start = self.unread_range.start.max(header.end_offset());
                rest = rest.get(header.size..).unwrap_or_default();
            }
        }
        if self.unread_range.start == start {
            self.failed_reads += 1;
        }
    }

    fn match_batch_header(&mut self, header: &BatchHeader) {
        let producer = self
            .retried_batches
            .first()
            .map(|retry| retry.batch.producer_id);
        if producer != Some(header.producer_id) {
            return;
        }
        let stored = ProducerBatch::of(header);
        for retry in &mut self.retried_batches {
            if stored == Some(retry.batch) && retry.search_range.contains(&header.base_offset) {
                retry.found_offset = Some(header.base_offset);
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
    fn search_for(indexes: &[i64]) -> RetryOffsetSearch<()> {
        let retry = |index: &i64| RetriedBatch {
            request: (),
            batch: ProducerBatch::of(&BatchHeader::parse(&batch_at(*index)).unwrap()).unwrap(),
            search_range: Offset(0)..Offset(10_000 * BATCH_RECORDS),
            found_offset: None,
        };
        RetryOffsetSearch::new(indexes.iter().map(retry).collect())
    }

    /// Runs `search` to its end, and returns the number of batches that it has read.
    fn run(search: &mut RetryOffsetSearch<()>, log_start: Offset) -> usize {
        let mut reads = 0;
        while let Some(range) = search.next_range(log_start) {
            search.scan_batches(&[batch_at(range.start.0 / BATCH_RECORDS)]);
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
            assert_eq!(
                search.retried_batches[0].found_offset,
                Some(Offset(index * BATCH_RECORDS))
            );
        }
    }

    #[test]
    fn search_finds_retried_batches_except_those_below_the_log_start() {
        let mut search = search_for(&[9_898, 9_900]);
        let log_start = Offset(9_900 * BATCH_RECORDS);
        assert_eq!(run(&mut search, log_start), 100);
        assert_eq!(search.retried_batches[0].found_offset, None);
        assert_eq!(search.retried_batches[1].found_offset, Some(log_start));
    }

    #[test]
    fn search_ends_after_repeated_read_errors() {
        let mut search = search_for(&[9_000]);
        for _ in 0..FAILED_READS_MAX {
            assert!(search.next_range(Offset(0)).is_some());
            search.scan_batches(&[Bytes::new()]);
        }
        assert_eq!(search.next_range(Offset(0)), None);
    }
}
