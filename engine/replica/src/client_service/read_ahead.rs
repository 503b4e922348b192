//! Prefetches the next records for a consumer with large fetches while its response is in flight.
//!
//! A node does this for one consumer at a time. Committed records never change, so the prefetched
//! data stays valid.

use super::reader::Reader;
use crate::replica::{CommittedRead, ReadId, Replica};
use bytes::{Buf, Bytes};
use quorate_format::BatchHeader;
use quorate_raft::{Instant, Offset};
use quorate_storage::LARGE_READ_BYTES;

/// How long prefetched records are kept if no Fetch asks for them.
const KEEP_MS: u64 = 2_000;
const BATCHES_PER_ITERATION: usize = 1_000;

#[derive(Default)]
pub(super) struct ReadAhead {
    step: Step,
    from: Offset,
    bytes_max: usize,
    until: Instant,
}

#[derive(Default)]
enum Step {
    #[default]
    Idle,
    /// Scanning the previous response for its end offset. Holds the batches not yet scanned.
    Searching(Bytes),
    Reading(ReadId),
    Done(Bytes),
}

impl ReadAhead {
    /// Starts prefetching what follows `records`, if the fetch is large and no prefetch is active.
    pub(super) fn maybe_prefetch(&mut self, now: Instant, reader: &Reader, records: &Bytes) {
        let is_wanted = reader.bytes_max >= LARGE_READ_BYTES
            && reader.needed_bytes >= reader.bytes_max
            && !records.is_empty();
        if is_wanted && matches!(self.step, Step::Idle) {
            self.step = Step::Searching(records.clone());
            (self.bytes_max, self.until) = (reader.bytes_max, now.plus_ms(KEEP_MS));
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.step {
            Step::Idle => None,
            Step::Searching(_) => Some(Instant(0)),
            _ => Some(self.until),
        }
    }

    pub(super) fn on_tick(&mut self, now: Instant, replica: &mut Replica) {
        let Step::Searching(rest) = &mut self.step else {
            if self.deadline().is_some_and(|at| at <= now) {
                self.step = Step::Idle;
            }
            return;
        };
        for _ in 0..BATCHES_PER_ITERATION {
            let Ok(header) = BatchHeader::parse(rest) else {
                self.step =
                    match replica.read_below(self.from, self.bytes_max, replica.visible_end()) {
                        CommittedRead::Pending(id) => Step::Reading(id),
                        _ => Step::Idle,
                    };
                return;
            };
            self.from = header.end_offset();
            rest.advance(header.size);
        }
    }

    /// Stores the result of the prefetch. A failure is dropped, so the next Fetch does its own read
    /// and sees the error.
    pub(super) fn on_read(&mut self, id: ReadId, records: Option<Bytes>) {
        if matches!(self.step, Step::Reading(own) if own == id) {
            self.step = records
                .filter(|records| !records.is_empty())
                .map_or(Step::Idle, Step::Done);
        }
    }

    /// Takes the prefetched or in-progress read if it matches the reader's offset and size limit.
    pub(super) fn take(&mut self, now: Instant, reader: &Reader) -> Option<CommittedRead> {
        if reader.next != self.from || reader.bytes_max < self.bytes_max {
            return None;
        }
        match std::mem::take(&mut self.step) {
            Step::Reading(id) => Some(CommittedRead::Pending(id)),
            Step::Done(records) => {
                self.maybe_prefetch(now, reader, &records);
                Some(CommittedRead::Records(vec![records]))
            }
            _ => None,
        }
    }
}
