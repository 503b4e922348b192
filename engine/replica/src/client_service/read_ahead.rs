//! Reads the next records for a consumer with large Fetches while its response travels.
//!
//! A node does this for one consumer at a time. Committed records never change, so the result
//! stays valid.

use super::reader::Reader;
use crate::replica::{CommittedRead, ReadId, Replica};
use bytes::{Buf, Bytes};
use quorate_format::BatchHeader;
use quorate_raft::{Instant, Offset};
use quorate_storage::LARGE_READ_BYTES;

/// Records that no Fetch takes are dropped after this time.
const KEEP_MS: u64 = 2_000;
const BATCHES_PER_TURN: usize = 1_000;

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
    /// Looks for the end of the last response, of which these batches are left.
    Searching(Bytes),
    Reading(ReadId),
    Done(Bytes),
}

impl ReadAhead {
    /// A reader gets these records from the disk.
    pub(super) fn follow(&mut self, now: Instant, reader: &Reader, records: &Bytes) {
        let is_wanted = reader.bytes_max >= LARGE_READ_BYTES && !records.is_empty();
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
        for _ in 0..BATCHES_PER_TURN {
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

    /// After a failed read, the Fetch reads for itself and gets the error.
    pub(super) fn on_read(&mut self, id: ReadId, records: Option<Bytes>) {
        if matches!(self.step, Step::Reading(own) if own == id) {
            self.step = records
                .filter(|records| !records.is_empty())
                .map_or(Step::Idle, Step::Done);
        }
    }

    /// Hands the read over, if it is the one that the reader needs.
    pub(super) fn take(&mut self, now: Instant, reader: &Reader) -> Option<CommittedRead> {
        if reader.next != self.from || reader.bytes_max < self.bytes_max {
            return None;
        }
        match std::mem::take(&mut self.step) {
            Step::Reading(id) => Some(CommittedRead::Pending(id)),
            Step::Done(records) => {
                self.follow(now, reader, &records);
                Some(CommittedRead::Records(vec![records]))
            }
            _ => None,
        }
    }
}
