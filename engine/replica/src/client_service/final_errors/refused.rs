//! The last refused batch of each idempotent producer.
//!
//! A refusal does not use up its sequence numbers: librdkafka would take the success of the next
//! batch for a success of the refused one. The numbers form a gap, which the producer may fill or
//! skip. The log does not record refusals, so another leader does not know the gap.

use super::recent::Recent;
use super::{Numbered, is_before};
use crate::client_service::context::LineId;
use quorate_raft::{Epoch, ErrorCode, Instant};
use quorate_storage::{SequenceError, sequence_after};

/// After this time, the same bytes on the same connection are a new batch. An application may retry
/// a record, and some clients then build the same batch with the same numbers.
const SAME_REFUSAL_MS: u64 = 30_000;

/// The fate of a batch that the log does not have.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::client_service) enum Judgement {
    /// It is the next batch of its producer.
    Next {
        /// The sequence number that the log expects. The numbers up to the batch were refused.
        gap_start: i32,
    },
    /// It was refused before, with this error and message.
    Again(ErrorCode, String),
    /// It follows a refused batch, and its producer may not know of the refusal yet.
    BehindRefused,
    /// No refusal explains its numbers.
    Sequence(SequenceError),
}

struct Refused {
    batch: Numbered,
    error: (ErrorCode, String),
    at: Instant,
    /// The connection of its last arrival.
    line: LineId,
    /// The first of the refused sequence numbers. Several batches in a row may have been refused.
    gap_start: i32,
    /// The CRC of the refused batch at `gap_start`.
    gap_crc: u32,
    /// The leader's epoch, until the producer appends again. In that epoch, the gap is certain.
    last_in: Option<Epoch>,
    /// The connection on which the next batch has arrived once.
    next_arrived: Option<LineId>,
}

/// Refusals by producer id.
#[derive(Default)]
pub(in crate::client_service) struct RefusedBatches(Recent<i64, Refused>);

impl RefusedBatches {
    /// Judges a batch that the log does not have. `out_of_order` is what the log says of it.
    pub(in crate::client_service) fn judge(
        &mut self,
        now: Instant,
        line: LineId,
        leader_epoch: Epoch,
        batch: &Numbered,
        out_of_order: Option<SequenceError>,
    ) -> Judgement {
        let numbers = batch.numbers;
        let first = numbers.first_sequence;
        let by_log = out_of_order.map_or(Judgement::Next { gap_start: first }, Judgement::Sequence);
        let Some(refused) = self.0.get_mut(&numbers.producer_id) else {
            return by_log;
        };
        let old = refused.batch.numbers;
        if numbers.producer_epoch > old.producer_epoch {
            return by_log;
        }
        if numbers.producer_epoch < old.producer_epoch {
            return Judgement::Sequence(SequenceError::OldEpoch {
                producer_id: old.producer_id,
                current: old.producer_epoch,
                found: numbers.producer_epoch,
            });
        }
        if *batch == refused.batch {
            refused.next_arrived = None;
            let is_same_line = std::mem::replace(&mut refused.line, line) == line;
            if !is_same_line || now.ms_since(refused.at) < SAME_REFUSAL_MS {
                return refused.again();
            }
        }
        let gap_start = refused.gap_start;
        let is_gap_open = match out_of_order {
            Some(SequenceError::OutOfOrder { expected, .. }) => expected == gap_start,
            // The log accepts any number from a producer that it may have forgotten.
            _ => refused.last_in == Some(leader_epoch),
        };
        let fills_gap = first == gap_start && batch.crc != refused.gap_crc;
        if !is_gap_open || fills_gap || is_before(first, gap_start) {
            return by_log;
        }
        if is_before(first, old.first_sequence) {
            // The producer has skipped these numbers, so this is a delayed copy.
            return refused.again();
        }
        let is_next = first == sequence_after(old.last_sequence, 1);
        let skips = is_next && refused.next_arrived.replace(line) == Some(line);
        if skips || first == old.first_sequence {
            return Judgement::Next { gap_start };
        }
        Judgement::BehindRefused
    }

    /// A batch that was [`Judgement::Next`] got a final error.
    pub(in crate::client_service) fn remember(
        &mut self,
        now: Instant,
        line: LineId,
        leader_epoch: Epoch,
        batch: Numbered,
        gap_start: i32,
        error: (ErrorCode, String),
    ) {
        let id = batch.numbers.producer_id;
        let gap_crc = match self.0.get_mut(&id) {
            Some(earlier) if gap_start != batch.numbers.first_sequence => earlier.gap_crc,
            _ => batch.crc,
        };
        let refused = Refused {
            batch,
            error,
            at: now,
            line,
            gap_start,
            gap_crc,
            last_in: Some(leader_epoch),
            next_arrived: None,
        };
        self.0.insert(id, refused);
    }

    /// A batch that was [`Judgement::Next`] is in the log. The refusal stays, for delayed copies
    /// and for a truncation that opens the gap again.
    pub(in crate::client_service) fn on_appended(&mut self, batch: &Numbered) {
        if let Some(refused) = self.0.get_mut(&batch.numbers.producer_id) {
            refused.last_in = None;
        }
    }
}

impl Refused {
    fn again(&self) -> Judgement {
        Judgement::Again(self.error.0, self.error.1.clone())
    }
}
