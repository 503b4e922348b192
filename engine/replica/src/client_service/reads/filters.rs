//! Serves fetches with a key prefix filter, which lists and watches use.
//!
//! A list or a watch is a series of Fetches, because a dedicated request would have to duplicate
//! their permission checks, memory budget and pacing. The prefix travels in a tagged field, which
//! older nodes ignore. The leader keeps no state between these Fetches. Instead, each response says
//! how far the log was scanned, and each Fetch says from which offset its reader needs tombstones.
//! The Fetch fails if a snapshot has dropped one of those.
//!
//! A filtered reader scans the log in slices until one contains a match or its wait time expires.
//! Slices are filtered on a worker thread, except for short ones at the end of the log. A fixed
//! number of slots limits the slices in flight. Other readers queue for a slot and hold no records
//! meanwhile.

use super::{Context, Reader, Readers, Requester, empty_response};
use crate::replica::CommittedRead;
use crate::work::batch_check::{BatchCheck, CheckId, CheckTask};
use crate::work::prefix_filter::{Filtered, INLINE_BYTES_MAX, can_run_inline, filter};
use bytes::Bytes;
use quorate_format::Decompressor;
use quorate_raft::{Instant, Offset};
use quorate_wire::fetch::{FetchPartition, KeyFilter, PREFIX_BYTES_MAX};
use std::collections::VecDeque;

/// Maximum bytes of log scanned in one step, unless a single batch is larger.
const SLICE_BYTES: usize = 1 << 20;

/// The smallest slice that a list reads, because the size of a needed part is only an estimate.
const SLICE_BYTES_MIN: usize = 16 << 10;

/// Maximum number of log slices being read from disk or filtered at the same time.
const SLICES_MAX: usize = 4;

/// Maximum wait for a filter slot. The reader then gets an empty response, so that its client does
/// not time out.
const SLOT_WAIT_MS: u64 = 1_000;

#[derive(Default)]
pub(super) struct Filters {
    /// Readers queued for a filter slot, with their deadlines.
    queue: VecDeque<(Instant, Reader)>,
    /// Filter jobs in flight. A job keeps its slot until it finishes, even if its reader has
    /// disconnected.
    filtering: Vec<(CheckId, Option<Reader>)>,
    ready: VecDeque<BatchCheck>,
    next_id: u64,
}

impl Filters {
    pub(super) fn len(&self) -> usize {
        self.queue.len() + self.filtering.len()
    }

    pub(super) fn drop_closed_requests(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.queue.retain(|(_, reader)| !is_gone(reader.requester));
        for (_, reader) in &mut self.filtering {
            reader.take_if(|reader| is_gone(reader.requester));
        }
    }

    pub(super) fn wait_for_slot(&mut self, now: Instant, reader: Reader) {
        self.queue.push_back((now.plus_ms(SLOT_WAIT_MS), reader));
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.queue.front().map(|(until, _)| *until)
    }
}

pub(super) fn is_invalid(partition: &FetchPartition) -> bool {
    let prefix = partition.key_filter.prefix.as_ref();
    prefix.is_some_and(|prefix| prefix.len() > PREFIX_BYTES_MAX || partition.is_repair)
}

/// Configures a new reader with its request's key filter, if there is one.
pub(super) fn attach(cx: &mut Context, reader: &mut Reader, asked: &KeyFilter) {
    if asked.age_of >= Offset(0) {
        let age_ms = cx.replica.commit_age_ms(cx.now.instant, asked.age_of);
        reader.partition_mut().caught_up_ms_ago = age_ms.cast_signed();
    }
    let Some(prefix) = &asked.prefix else { return };
    reader.filter = Some(Box::new(KeyFilter {
        // Copy the prefix, so that a waiting reader does not keep the receive buffer alive.
        prefix: Some(Bytes::copy_from_slice(prefix)),
        ..*asked
    }));
    reader.bytes_max = reader.bytes_max.min(SLICE_BYTES);
    // Respond as soon as one record matches.
    reader.missing_bytes = 0;
}

/// Skips the parts of the log that a list does not need. Returns whether the Fetch should now
/// complete without records.
pub(super) fn skip_and_is_done(cx: &Context, reader: &mut Reader) -> bool {
    let Some(filter) = &reader.filter else {
        return false;
    };
    let wanted_end = filter.wanted_end;
    reader.needed_bytes = usize::MAX;
    if filter.skips_replaced
        && let Some(prefix) = &filter.prefix
        && let Some(end) = reader.end(cx.replica)
        && let Some(slice) = cx
            .replica
            .next_listed_slice(reader.next, prefix, reader.bytes_max)
    {
        reader.needed_bytes = slice.bytes.max(SLICE_BYTES_MIN);
        let next = slice.start.min(end).min(wanted_end);
        if next > reader.next {
            reader.advance(next);
        }
    }
    reader.has_advanced() && (reader.next >= wanted_end || reader.deadline <= cx.now.instant)
}

impl Readers {
    fn has_room_for_slice(&self) -> bool {
        let reading = self.reading.values().filter(|one| one.filter.is_some());
        reading.count() + self.filters.filtering.len() < SLICES_MAX
    }

    pub(super) fn has_filter_work(&self) -> bool {
        !self.filters.ready.is_empty()
            || !self.filters.queue.is_empty() && self.has_room_for_slice()
    }

    /// Reads the next slice to filter, or returns `None` if the reader must queue for a slot. Short
    /// reads from memory need no slot, so long scans do not delay watches.
    pub(super) fn read_slice(
        &mut self,
        cx: &mut Context,
        reader: &Reader,
    ) -> Option<CommittedRead> {
        if self.has_room_for_slice() {
            return Some(self.read_next(cx, reader));
        }
        let end = reader.end(cx.replica);
        let bytes_max = reader.bytes_max.min(INLINE_BYTES_MAX);
        let needs_disk = Some(reader.next) < end && !cx.replica.serves_from_memory(reader.next);
        (!needs_disk).then(|| cx.replica.read_below(reader.next, bytes_max, end))
    }

    /// Filters a slice inline if that is cheap, and otherwise passes it to the worker thread.
    pub(super) fn filter(&mut self, cx: &mut Context, reader: Reader, slice: Vec<Bytes>) {
        let prefix = reader.filter.as_ref().and_then(|one| one.prefix.as_ref());
        let from = reader.next;
        let prefix = prefix.expect("the reader has a filter");
        if slice.iter().all(Bytes::is_empty) {
            self.respond_with(cx, reader, slice);
        } else if reader
            .end(cx.replica)
            .is_some_and(|end| can_run_inline(&slice, end))
        {
            let filtered = filter(&slice, from, prefix, &mut Decompressor::new());
            cx.replica.recycle(slice);
            if let Some(reader) = self.respond_if_found(cx, reader, filtered) {
                self.read(cx, reader);
            }
        } else if self.has_room_for_slice() {
            let id = CheckId(self.filters.next_id);
            let prefix = prefix.clone();
            self.filters.next_id += 1;
            let task = CheckTask::Filter {
                slice,
                from,
                prefix,
            };
            self.filters.ready.push_back(BatchCheck { id, task });
            self.filters.filtering.push((id, Some(reader)));
        } else {
            cx.replica.recycle(slice);
            self.filters.wait_for_slot(cx.now.instant, reader);
        }
    }

    /// Returns the next filter job for the worker thread.
    pub(in crate::client_service) fn next_filter(&mut self) -> Option<BatchCheck> {
        self.filters.ready.pop_front()
    }

    /// Handles a finished filter job. If nothing matched, its reader continues after the queued
    /// readers.
    pub(in crate::client_service) fn on_filtered(
        &mut self,
        cx: &mut Context,
        id: CheckId,
        filtered: Filtered,
    ) {
        let Some(at) = self.filters.filtering.iter().position(|one| one.0 == id) else {
            return;
        };
        let (_, reader) = self.filters.filtering.swap_remove(at);
        let reader = reader.and_then(|reader| self.respond_if_found(cx, reader, filtered));
        self.assign_filter_slots(cx);
        if let Some(reader) = reader {
            self.read(cx, reader);
        }
    }

    /// Responds with the matching records, or returns the reader if it should keep scanning.
    fn respond_if_found(
        &mut self,
        cx: &mut Context,
        mut reader: Reader,
        Filtered { records, end }: Filtered,
    ) -> Option<Reader> {
        // A slice without progress must not be read again and again.
        let goes_on = records.is_empty() && end > reader.next;
        reader.advance(end);
        if goes_on {
            return Some(reader);
        }
        let mut parts = cx.replica.recycled_record_buffer();
        parts.push(records);
        self.respond_with(cx, reader, parts);
        None
    }

    /// Assigns free filter slots to queued readers, and responds to those that have timed out.
    pub(super) fn assign_filter_slots(&mut self, cx: &mut Context) {
        while !self.filters.queue.is_empty()
            && self.has_room_for_slice()
            && let Some((_, reader)) = self.filters.queue.pop_front()
        {
            self.read(cx, reader);
        }
        let now = cx.now.instant;
        while let Some((_, reader)) = self.filters.queue.pop_front_if(|(until, _)| *until <= now) {
            cx.responses
                .push(empty_response(cx.broker, cx.replica, reader));
        }
    }
}
