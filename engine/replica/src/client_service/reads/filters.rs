//! Serves fetches with a key prefix filter, which lists and watches use.
//!
//! A list or a watch is a series of Fetches, because a dedicated request would have to duplicate
//! their permission checks, memory budget and pacing. The prefix travels in a tagged field. The
//! leader keeps no state between these Fetches. Instead, each response says how far the log was
//! scanned, and each Fetch says from which offset its reader needs tombstones. The Fetch fails if a
//! snapshot has dropped one of those.
//!
//! The first round of a list gets only the values that the key index calls live, and no tombstone
//! from before the list began. That is right only if every Fetch of the round is filtered so.
//! Such a Fetch therefore waits for the index, and says so if an uncommitted record may have hidden
//! a value. `client/src/consistency.rs` explains how a list can then move between nodes.
//!
//! A filtered reader scans the log in slices until one contains a match or its wait time expires.
//! Slices are filtered on a worker thread, except for short ones at the end of the log. A fixed
//! number of slots limits the slices in flight. Other readers queue for a slot, and hold at most
//! the few records that a list has collected.

use super::{
    ConsumerFetch, ConsumerFetches, Context, Requester, empty_response, fetch_error_response,
};
use crate::replica::CommittedRead;
use crate::work::batch_check::{BatchCheck, BatchJobId, BatchJobKind};
use crate::work::page_keys::PageKeys;
use crate::work::prefix_filter::{
    FilterResult, INLINE_FILTER_BYTES_MAX, LiveValues, RecordSelection, can_run_inline,
    filter_by_key_prefix,
};
use bytes::Bytes;
use quorate_format::Decompressor;
use quorate_raft::{ErrorCode, Instant};
use quorate_wire::fetch::{FetchPartition, KEY_PREFIX_BYTES_MAX, KeyFilter};
use std::collections::VecDeque;

/// Maximum bytes of log scanned in one step, unless a single batch is larger.
const SCAN_SLICE_BYTES_MAX: usize = 1 << 20;

/// The smallest slice that a list reads, because the size of a needed part is only an estimate.
const SCAN_SLICE_BYTES_MIN: usize = 4 << 10;

/// The size up to which a list collects the matches of several slices, so that values that lie far
/// apart do not cost a round trip each.
const COLLECTED_BYTES_MAX: usize = 32 << 10;

/// Maximum number of log slices being read from disk or filtered at the same time.
const CONCURRENT_SCANS_MAX: usize = 4;

/// Maximum wait for a filter slot. The reader then gets an empty response, so that its client does
/// not time out.
const FILTER_SLOT_TIMEOUT_MS: u64 = 1_000;

#[derive(Default)]
pub(super) struct KeyFilterJobs {
    /// Readers queued for a filter slot, with their deadlines.
    queued_fetches: VecDeque<(Instant, ConsumerFetch)>,
    /// Filter jobs in flight. A job keeps its slot until it finishes, even if its reader has
    /// disconnected.
    jobs_in_flight: Vec<(BatchJobId, Option<ConsumerFetch>)>,
    ready_jobs: VecDeque<BatchCheck>,
    next_job_id: u64,
}

impl KeyFilterJobs {
    pub(super) fn len(&self) -> usize {
        self.queued_fetches.len() + self.jobs_in_flight.len()
    }

    pub(super) fn drop_disconnected_requests(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.queued_fetches
            .retain(|(_, reader)| !is_gone(reader.requester));
        for (_, reader) in &mut self.jobs_in_flight {
            reader.take_if(|reader| is_gone(reader.requester));
        }
    }

    pub(super) fn wait_for_slot(&mut self, now: Instant, reader: ConsumerFetch) {
        self.queued_fetches
            .push_back((now.plus_ms(FILTER_SLOT_TIMEOUT_MS), reader));
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.queued_fetches.front().map(|(until, _)| *until)
    }
}

pub(super) fn has_invalid_key_filter(partition: &FetchPartition) -> bool {
    let filter = &partition.options.key_filter;
    let keys = [&filter.prefix, &filter.after_key, &filter.end_key];
    let is_too_long = |key: &Bytes| key.len() > KEY_PREFIX_BYTES_MAX;
    keys.into_iter().flatten().any(is_too_long) || filter.prefix.is_some() && partition.is_repair
}

/// Configures a new reader with its request's key filter, if there is one.
pub(super) fn attach_key_filter(reader: &mut ConsumerFetch, asked: &KeyFilter) {
    let Some(prefix) = &asked.prefix else { return };
    // Copy the keys, so that a waiting reader does not keep the receive buffer alive.
    reader.key_filter = Some(Box::new(KeyFilter {
        prefix: Some(Bytes::copy_from_slice(prefix)),
        after_key: asked.after_key.as_deref().map(Bytes::copy_from_slice),
        end_key: asked.end_key.as_deref().map(Bytes::copy_from_slice),
        ..*asked
    }));
    reader.page_keys = asked.key_limit.map(PageKeys::new).map(Box::new);
    reader.partition_mut().report_compacted_read(None);
    reader.bytes_max = reader.bytes_max.min(SCAN_SLICE_BYTES_MAX);
    // Respond as soon as one record matches.
    reader.min_bytes_remaining = 0;
}

/// Skips the parts of the log that a list does not need. Returns whether the Fetch should now
/// complete without records.
pub(super) fn skip_unneeded_log_ranges(cx: &Context, reader: &mut ConsumerFetch) -> bool {
    report_uncommitted_skips(cx, reader);
    let Some(filter) = &reader.key_filter else {
        return false;
    };
    let wanted_end = filter.wanted_end;
    reader.key_scan_range_bytes = usize::MAX;
    if let Some(list_start) = reader.list_start_offset()
        && let Some(index) = cx.replica.key_index_for_list(list_start)
        && let Some(wanted) = reader.wanted_keys()
        && let Some(end) = reader.readable_end_offset(cx.replica)
        && reader.next_read_offset >= cx.replica.earliest_offset()
    {
        let slice = index.next_slice_to_scan(reader.next_read_offset, wanted, reader.bytes_max);
        reader.key_scan_range_bytes = slice.estimated_bytes.max(SCAN_SLICE_BYTES_MIN);
        let next = slice.start_offset.min(end).min(wanted_end);
        if next > reader.next_read_offset {
            reader.skip_to_offset(next);
        }
    }
    reader.has_skipped_records()
        && (reader.next_read_offset >= wanted_end || reader.deadline <= cx.now.instant)
}

/// Reads the next several parts of the log that a list needs, as one slice with gaps. Each slice
/// costs up to four wake-ups of threads, which take longer than filtering a part. Returns `None` if
/// the reader should read on without gaps.
fn read_scattered_values(cx: &mut Context, reader: &ConsumerFetch) -> Option<CommittedRead> {
    if reader.key_scan_range_bytes >= reader.bytes_max {
        return None;
    }
    let list_start = reader.list_start_offset()?;
    let wanted = reader.wanted_keys()?;
    let end = reader.readable_end_offset(cx.replica)?.min(list_start);
    let index = cx.replica.key_index_for_list(list_start)?;
    let ranges = index.next_ranges_to_scan(reader.next_read_offset..end, wanted, reader.bytes_max);
    // An ordinary read reports it if the reader's own position is no longer in the log.
    if ranges.first()?.start != reader.next_read_offset {
        return None;
    }
    cx.replica.read_ranges(&ranges, reader.bytes_max)
}

/// Notes in the response of a list if the index hides values for records that are not committed.
fn report_uncommitted_skips(cx: &Context, reader: &mut ConsumerFetch) {
    if let Some(list_start) = reader.list_start_offset()
        && let Some(index) = cx.replica.key_index_for_list(list_start)
        && Some(index.hiding_changes_end_offset()) > cx.replica.raft().high_watermark()
    {
        let end = index.hiding_changes_end_offset();
        reader.partition_mut().report_uncommitted_skips(end);
    }
}

/// Returns whether the reader is a list that the key index cannot serve yet.
fn awaits_key_index(cx: &Context, reader: &ConsumerFetch) -> bool {
    let list_start = reader.list_start_offset();
    list_start.is_some_and(|start| cx.replica.key_index_for_list(start).is_none())
}

/// Describes the records of `slice` that the reader wants. The reader must not await the index.
fn select_records(cx: &Context, reader: &mut ConsumerFetch, slice: &[Bytes]) -> RecordSelection {
    let filter = reader.key_filter.as_deref();
    let filter = filter.expect("the reader has a filter").clone();
    let from = reader.next_read_offset;
    let live_values = reader.list_start_offset().map(|list_start| {
        let index = cx.replica.key_index_for_list(list_start);
        LiveValues::find(index.expect("the index is ready"), slice, from, list_start)
    });
    let collected = match reader.page_keys {
        Some(_) => reader.partition_mut().records.clone(),
        None => Vec::new(),
    };
    RecordSelection {
        from,
        filter,
        live_values,
        is_confined: reader.requester.origin.slot.access().is_confined_reader,
        page_keys: reader.page_keys.take(),
        collected,
    }
}

impl ConsumerFetches {
    fn has_free_filter_slot(&self) -> bool {
        let reading = self
            .disk_reads_in_flight
            .values()
            .filter(|one| one.key_filter.is_some());
        reading.count() + self.filter_jobs.jobs_in_flight.len() < CONCURRENT_SCANS_MAX
    }

    pub(super) fn has_filter_work(&self) -> bool {
        !self.filter_jobs.ready_jobs.is_empty()
            || !self.filter_jobs.queued_fetches.is_empty() && self.has_free_filter_slot()
    }

    /// Reads the next slice to filter, or returns `None` if the reader must queue for a slot. Short
    /// reads from memory need no slot, so long scans do not delay watches.
    pub(super) fn read_slice_to_filter(
        &mut self,
        cx: &mut Context,
        reader: &mut ConsumerFetch,
    ) -> Option<CommittedRead> {
        if awaits_key_index(cx, reader) {
            return Some(CommittedRead::NotAvailable);
        }
        super::continuity::report_if_reading_snapshot(cx.replica, reader);
        if self.has_free_filter_slot() {
            let known = self.reuse_page_batch(cx, reader);
            let read = known.or_else(|| read_scattered_values(cx, reader));
            return Some(read.unwrap_or_else(|| self.read_next_batches(cx, reader)));
        }
        let end = reader.readable_end_offset(cx.replica);
        let bytes_max = reader.bytes_max.min(INLINE_FILTER_BYTES_MAX);
        let needs_disk = Some(reader.next_read_offset) < end
            && !cx.replica.serves_from_memory(reader.next_read_offset);
        (!needs_disk).then(|| {
            cx.replica
                .read_below(reader.next_read_offset, bytes_max, end)
        })
    }

    /// Returns the batch of the previous page, if a page continues in it. Only a first round may
    /// use it, because there the index says which of its records still count.
    fn reuse_page_batch(&self, cx: &Context, reader: &ConsumerFetch) -> Option<CommittedRead> {
        let from = reader.next_read_offset;
        let may_reuse = reader.page_keys.is_some()
            && reader.list_start_offset().is_some()
            && from >= cx.replica.earliest_offset()
            && Some(from) < reader.readable_end_offset(cx.replica);
        let batch = self.page_batch.as_ref().filter(|_| may_reuse)?.at(from)?;
        Some(CommittedRead::Records(vec![batch]))
    }

    /// Filters a slice inline if that is cheap, and otherwise passes it to the worker thread.
    pub(super) fn filter_log_slice(
        &mut self,
        cx: &mut Context,
        mut reader: ConsumerFetch,
        slice: Vec<Bytes>,
    ) {
        report_uncommitted_skips(cx, &mut reader);
        if slice.iter().all(Bytes::is_empty) {
            self.respond_with_records(cx, reader, slice);
        } else if awaits_key_index(cx, &reader) {
            self.serve_or_queue_fetch(cx, reader);
        } else if reader
            .readable_end_offset(cx.replica)
            .is_some_and(|end| can_run_inline(&slice, end))
        {
            let selection = select_records(cx, &mut reader, &slice);
            let filtered = filter_by_key_prefix(&slice, selection, &mut Decompressor::new());
            cx.replica.recycle_record_buffer(slice);
            if let Some(reader) = self.respond_if_records_match(cx, reader, filtered) {
                self.serve_or_queue_fetch(cx, reader);
            }
        } else if self.has_free_filter_slot() {
            let id = BatchJobId(self.filter_jobs.next_job_id);
            let selection = select_records(cx, &mut reader, &slice);
            self.filter_jobs.next_job_id += 1;
            let kind = BatchJobKind::Filter { slice, selection };
            self.filter_jobs
                .ready_jobs
                .push_back(BatchCheck { id, kind });
            self.filter_jobs.jobs_in_flight.push((id, Some(reader)));
        } else {
            cx.replica.recycle_record_buffer(slice);
            self.filter_jobs.wait_for_slot(cx.now.instant, reader);
        }
    }

    /// Returns the next filter job for the worker thread.
    pub(in crate::client_service) fn next_filter_job(&mut self) -> Option<BatchCheck> {
        self.filter_jobs.ready_jobs.pop_front()
    }

    /// Handles a finished filter job. If nothing matched, its reader continues after the queued
    /// readers.
    pub(in crate::client_service) fn on_filter_job_done(
        &mut self,
        cx: &mut Context,
        id: BatchJobId,
        filtered: FilterResult,
    ) {
        let Some(at) = self
            .filter_jobs
            .jobs_in_flight
            .iter()
            .position(|one| one.0 == id)
        else {
            return;
        };
        let (_, reader) = self.filter_jobs.jobs_in_flight.swap_remove(at);
        let reader = reader.and_then(|reader| self.respond_if_records_match(cx, reader, filtered));
        self.assign_filter_slots(cx);
        if let Some(reader) = reader {
            self.serve_or_queue_fetch(cx, reader);
        }
    }

    /// Responds with the matching records, or returns the reader if it should keep scanning.
    fn respond_if_records_match(
        &mut self,
        cx: &mut Context,
        mut reader: ConsumerFetch,
        FilterResult {
            records,
            scanned_end_offset,
            has_failed,
            page_keys,
            includes_collected,
        }: FilterResult,
    ) -> Option<ConsumerFetch> {
        // A slice without progress must not be read again and again.
        let has_progress = scanned_end_offset > reader.next_read_offset;
        if has_failed && !has_progress {
            let error = ErrorCode::CORRUPT_MESSAGE;
            cx.responses
                .push(fetch_error_response(cx.broker, cx.replica, reader, error));
            return None;
        }
        reader.skip_to_offset(scanned_end_offset);
        if page_keys.as_deref().and_then(PageKeys::end_key).is_some() {
            reader.partition_mut().report_omitted_keys();
        }
        reader.page_keys = page_keys;
        let collected = &mut reader.partition_mut().records;
        let collected_bytes: usize = collected.iter().map(Bytes::len).sum();
        if includes_collected {
            collected.clear();
        }
        // The page has counted keys of the batch that failed, so it must not bound another slice.
        let may_continue = has_progress && !has_failed;
        if may_continue && records.is_empty() {
            return Some(reader);
        }
        if may_continue && reader.list_start_offset().is_some() {
            // A page that keeps its slot collects more, because later keys may displace these.
            let room = if reader.page_keys.is_some() && self.filter_jobs.queued_fetches.is_empty() {
                reader.bytes_max
            } else {
                COLLECTED_BYTES_MAX.min(reader.bytes_max)
            };
            let collected = &mut reader.partition_mut().records;
            let bytes = collected.iter().map(Bytes::len).sum::<usize>() + records.len();
            if bytes < room {
                self.stats
                    .count_sent_bytes(bytes.saturating_sub(collected_bytes));
                collected.push(records);
                return Some(reader);
            }
        }
        let mut parts = cx.replica.recycled_record_buffer();
        parts.push(records);
        self.respond_with_records(cx, reader, parts);
        None
    }

    /// Assigns free filter slots to queued readers, and responds to those that have timed out.
    pub(super) fn assign_filter_slots(&mut self, cx: &mut Context) {
        while !self.filter_jobs.queued_fetches.is_empty()
            && self.has_free_filter_slot()
            && let Some((_, reader)) = self.filter_jobs.queued_fetches.pop_front()
        {
            self.serve_or_queue_fetch(cx, reader);
        }
        let now = cx.now.instant;
        while let Some((_, reader)) = self
            .filter_jobs
            .queued_fetches
            .pop_front_if(|(until, _)| *until <= now)
        {
            cx.responses
                .push(empty_response(cx.broker, cx.replica, reader));
        }
    }
}
