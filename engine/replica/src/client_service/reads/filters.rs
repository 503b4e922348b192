//! Fetches with a key filter, for lists and watches.
//!
//! Such a reader takes the log slice by slice, until a slice has records for it or its time is
//! over. Another thread filters each slice, unless that is only a short end of the log. Few slices
//! are under way at once. The other readers wait in line, and hold no records.

use super::{Context, Reader, Readers, Requester, ended_wait};
use crate::replica::CommittedRead;
use crate::work::batch_check::{BatchCheck, CheckId, CheckTask};
use crate::work::prefix_filter::{AT_ONCE_BYTES_MAX, Filtered, filter, is_quick};
use bytes::Bytes;
use quorate_format::Decompressor;
use quorate_raft::Instant;
use quorate_wire::fetch::{FetchPartition, KeyFilter, PREFIX_BYTES_MAX};
use std::collections::VecDeque;

/// The size of a slice, unless its first batch is larger.
const SLICE_BYTES: usize = 1 << 20;

/// Slices that are being read from the disk or filtered, at most.
const SLICES_MAX: usize = 4;

/// A reader that gets no turn for so long gets a response. Its client would give up otherwise.
const LINE_WAIT_MS: u64 = 1_000;

#[derive(Default)]
pub(super) struct Filters {
    /// Each with the end of its wait.
    line: VecDeque<(Instant, Reader)>,
    /// A slice counts until its result is back, even if its reader is gone.
    filtering: Vec<(CheckId, Option<Reader>)>,
    ready: VecDeque<BatchCheck>,
    next_id: u64,
}

impl Filters {
    pub(super) fn len(&self) -> usize {
        self.line.len() + self.filtering.len()
    }

    pub(super) fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.line.retain(|(_, reader)| !is_gone(reader.requester));
        for (_, reader) in &mut self.filtering {
            reader.take_if(|reader| is_gone(reader.requester));
        }
    }

    pub(super) fn wait_for_turn(&mut self, now: Instant, reader: Reader) {
        self.line.push_back((now.plus_ms(LINE_WAIT_MS), reader));
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.line.front().map(|(until, _)| *until)
    }
}

pub(super) fn is_invalid(partition: &FetchPartition) -> bool {
    let prefix = partition.key_filter.prefix.as_ref();
    prefix.is_some_and(|prefix| prefix.len() > PREFIX_BYTES_MAX || partition.is_repair)
}

/// Gives a new reader the filter of its request, if that has one.
pub(super) fn attach(reader: &mut Reader, asked: &KeyFilter) {
    let Some(prefix) = &asked.prefix else { return };
    reader.filter = Some(Box::new(KeyFilter {
        // A copy, so that a waiting reader does not keep the buffer of its connection.
        prefix: Some(Bytes::copy_from_slice(prefix)),
        ..*asked
    }));
    reader.bytes_max = reader.bytes_max.min(SLICE_BYTES);
    // The first record is worth a response.
    reader.lacking = 0;
}

/// Skips the replaced values that the reader does not need. Returns whether the reader gets its
/// response now, without records.
pub(super) fn skip_and_is_done(cx: &Context, reader: &mut Reader) -> bool {
    let Some(filter) = &reader.filter else {
        return false;
    };
    let wanted_end = filter.wanted_end;
    if filter.skips_replaced
        && let Some(end) = reader.end(cx.replica)
    {
        let next = cx
            .replica
            .skip_replaced(reader.next)
            .min(end)
            .min(wanted_end);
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
        !self.filters.ready.is_empty() || !self.filters.line.is_empty() && self.has_room_for_slice()
    }

    /// Reads the next slice. `None`: the reader must wait for its turn. A reader at the end of the
    /// log needs no turn, so long scans do not delay it.
    pub(super) fn read_slice(
        &mut self,
        cx: &mut Context,
        reader: &Reader,
    ) -> Option<CommittedRead> {
        if self.has_room_for_slice() {
            return Some(self.read_next(cx, reader));
        }
        let (end, bytes_max) = (
            reader.end(cx.replica),
            reader.bytes_max.min(AT_ONCE_BYTES_MAX),
        );
        let needs_disk = Some(reader.next) < end && !cx.replica.serves_from_memory(reader.next);
        (!needs_disk).then(|| cx.replica.read_below(reader.next, bytes_max, end))
    }

    /// Filters a slice at once, or hands it out.
    pub(super) fn filter(&mut self, cx: &mut Context, reader: Reader, slice: Vec<Bytes>) {
        let prefix = reader.filter.as_ref().and_then(|one| one.prefix.as_ref());
        let (from, prefix) = (reader.next, prefix.expect("the reader has a filter"));
        if slice.iter().all(Bytes::is_empty) {
            self.respond_with(cx, reader, slice);
        } else if reader
            .end(cx.replica)
            .is_some_and(|end| is_quick(&slice, end))
        {
            let filtered = filter(&slice, from, prefix, &mut Decompressor::new());
            cx.replica.recycle(slice);
            if let Some(reader) = self.respond_if_found(cx, reader, filtered) {
                self.read(cx, reader);
            }
        } else if self.has_room_for_slice() {
            let (id, prefix) = (CheckId(self.filters.next_id), prefix.clone());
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
            self.filters.wait_for_turn(cx.now.instant, reader);
        }
    }

    /// The next slice for the thread that filters.
    pub(in crate::client_service) fn next_filter(&mut self) -> Option<BatchCheck> {
        self.filters.ready.pop_front()
    }

    /// A slice is filtered. Its reader takes the next one after those that wait in line.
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
        self.give_turns(cx);
        if let Some(reader) = reader {
            self.read(cx, reader);
        }
    }

    /// Returns the reader if its slice had no record for it.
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
        let mut parts = cx.replica.spare_records();
        parts.push(records);
        self.respond_with(cx, reader, parts);
        None
    }

    /// Serves the readers in line, as far as there is room for their slices, and ends long waits.
    pub(super) fn give_turns(&mut self, cx: &mut Context) {
        while !self.filters.line.is_empty()
            && self.has_room_for_slice()
            && let Some((_, reader)) = self.filters.line.pop_front()
        {
            self.read(cx, reader);
        }
        let now = cx.now.instant;
        while let Some((_, reader)) = self.filters.line.pop_front_if(|(until, _)| *until <= now) {
            cx.responses.push(ended_wait(cx.broker, cx.replica, reader));
        }
    }
}
