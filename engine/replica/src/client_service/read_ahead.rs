//! Prefetches the next records for a consumer with large fetches while its response is in flight.
//!
//! A node does this for one consumer at a time. Committed records never change, so the prefetched
//! data stays valid.

use super::reader::ConsumerFetch;
use crate::replica::{CommittedRead, ReadId, Replica};
use bytes::{Buf, Bytes};
use quorate_format::BatchHeader;
use quorate_raft::{Instant, Offset};
use quorate_storage::LARGE_READ_BYTES;

/// How long prefetched records are kept if no Fetch asks for them.
const PREFETCH_TTL_MS: u64 = 2_000;
const BATCHES_PER_ITERATION: usize = 1_000;

#[derive(Default)]
pub(super) struct ReadAhead {
    state: PrefetchState,
    start_offset: Offset,
    bytes_max: usize,
    expires_at: Instant,
}

#[derive(Default)]
enum PrefetchState {
    #[default]
    Idle,
    /// Scanning the previous response for its end offset. Holds the batches not yet scanned.
    Searching(Bytes),
    Reading(ReadId),
    Done(Bytes),
}

impl ReadAhead {
    /// Starts prefetching what follows `records`, if the fetch is large and no prefetch is active.
    pub(super) fn maybe_prefetch(&mut self, now: Instant, reader: &ConsumerFetch, records: &Bytes) {
        let is_wanted = reader.bytes_max >= LARGE_READ_BYTES
            && reader.key_scan_range_bytes >= reader.bytes_max
            && !records.is_empty();
        if is_wanted && matches!(self.state, PrefetchState::Idle) {
            self.state = PrefetchState::Searching(records.clone());
            (self.bytes_max, self.expires_at) = (reader.bytes_max, now.plus_ms(PREFETCH_TTL_MS));
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.state {
            PrefetchState::Idle => None,
            PrefetchState::Searching(_) => Some(Instant(0)),
            _ => Some(self.expires_at),
        }
    }

    pub(super) fn on_tick(&mut self, now: Instant, replica: &mut Replica) {
        let PrefetchState::Searching(rest) = &mut self.state else {
            if self.deadline().is_some_and(|at| at <= now) {
                self.state = PrefetchState::Idle;
            }
            return;
        };
        for _ in 0..BATCHES_PER_ITERATION {
            let Ok(header) = BatchHeader::parse(rest) else {
                self.state = match replica.read_below(
                    self.start_offset,
                    self.bytes_max,
                    replica.consumer_high_watermark(),
                ) {
                    CommittedRead::Pending(id) => PrefetchState::Reading(id),
                    _ => PrefetchState::Idle,
                };
                return;
            };
            self.start_offset = header.end_offset();
            rest.advance(header.size);
        }
    }

    /// Stores the result of the prefetch. A failure is dropped, so the next Fetch does its own read
    /// and sees the error.
    pub(super) fn on_disk_read(&mut self, id: ReadId, records: Option<Bytes>) {
        if matches!(self.state, PrefetchState::Reading(own) if own == id) {
            self.state = records
                .filter(|records| !records.is_empty())
                .map_or(PrefetchState::Idle, PrefetchState::Done);
        }
    }

    /// Takes the prefetched or in-progress read if it matches the reader's offset and size limit.
    pub(super) fn take_matching_read(
        &mut self,
        now: Instant,
        reader: &ConsumerFetch,
    ) -> Option<CommittedRead> {
        if reader.next_read_offset != self.start_offset || reader.bytes_max < self.bytes_max {
            return None;
        }
        match std::mem::take(&mut self.state) {
            PrefetchState::Reading(id) => Some(CommittedRead::Pending(id)),
            PrefetchState::Done(records) => {
                self.maybe_prefetch(now, reader, &records);
                Some(CommittedRead::Records(vec![records]))
            }
            _ => None,
        }
    }
}
