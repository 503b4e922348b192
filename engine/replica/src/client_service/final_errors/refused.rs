//! The last refused batch of each idempotent producer.
//!
//! A refusal does not use up its sequence numbers: librdkafka would take the success of the next
//! batch for a success of the refused one. The numbers form a gap, which the producer may fill or
//! skip. Another leader knows the gap only if the log has the refusal.

use super::recent::Recent;
use super::{Numbered, is_before};
use crate::client_service::context::LineId;
use quorate_format::LoggedRefusal;
use quorate_raft::{Epoch, ErrorCode, Instant, Offset};
use quorate_storage::{DerivedState, SequenceError, sequence_after};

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
    /// It was refused before, with this error and message. The log may have that at this offset.
    Again(ErrorCode, String, Option<Offset>),
    /// It follows a refused batch, and its producer may not know of the refusal yet.
    BehindRefused,
    /// No refusal explains its numbers.
    Sequence(SequenceError),
}

struct Refused {
    record: LoggedRefusal,
    message: String,
    /// The producer's last refusal in the log at that time: this one, an earlier one, or none.
    logged: Option<(Offset, LoggedRefusal)>,
    at: Instant,
    /// The connection of its last arrival.
    line: LineId,
    /// The leader's epoch, until the producer appends again. In that epoch, the gap is certain.
    last_in: Option<Epoch>,
    /// The connection on which the next batch has arrived once.
    next_arrived: Option<LineId>,
}

/// Refusals by producer id.
#[derive(Default)]
pub(in crate::client_service) struct RefusedBatches(Recent<i64, Refused>);

impl RefusedBatches {
    /// Makes the memory of a producer agree with the log, which other leaders may have changed.
    pub(in crate::client_service) fn follow(
        &mut self,
        now: Instant,
        line: LineId,
        leader_epoch: Epoch,
        id: i64,
        state: &DerivedState,
    ) {
        let logged = state.refusals.get(id);
        // Such a refusal may rest on records that another leader has truncated.
        let is_outdated = |known: &mut Refused| {
            let is_unlogged = known.record.failed.is_some() && known.offset().is_none();
            is_unlogged && known.last_in.is_some_and(|epoch| epoch != leader_epoch)
        };
        if self.0.get_mut(&id).is_some_and(is_outdated) {
            self.0.remove(&id);
        }
        if self.0.get_mut(&id).and_then(|known| known.logged) != logged {
            let Some((_, record)) = logged else {
                return self.0.remove(&id);
            };
            let earlier = || "an earlier leader has refused this batch".to_owned();
            let message = record
                .failed
                .map_or_else(earlier, |failed| failed.to_string());
            self.remember(now, line, leader_epoch, (record, message), state);
        }
        if logged.is_some()
            && let Some(known) = self.0.get_mut(&id)
            && let Some(offset) = known.offset()
        {
            let is_last = state.producers.last_offset_of(id) < Some(offset);
            known.last_in = is_last.then_some(leader_epoch);
        }
    }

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
        let old = refused.record;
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
        if (first, numbers.last_sequence, batch.crc)
            == (old.first_sequence, old.last_sequence, old.crc)
        {
            refused.next_arrived = None;
            let is_same_line = std::mem::replace(&mut refused.line, line) == line;
            if !is_same_line || now.ms_since(refused.at) < SAME_REFUSAL_MS {
                return refused.again();
            }
        }
        let gap_start = old.gap_start;
        let is_gap_open = match out_of_order {
            Some(SequenceError::OutOfOrder { expected, .. }) => expected == gap_start,
            // The log accepts any number from a producer that it may have forgotten.
            _ => refused.last_in == Some(leader_epoch),
        };
        let fills_gap = first == gap_start && batch.crc != old.gap_crc;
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

    /// The numbers for the refusal of a batch that was [`Judgement::Next`].
    pub(in crate::client_service) fn record_of(
        &mut self,
        batch: &Numbered,
        gap_start: i32,
    ) -> LoggedRefusal {
        let Numbered { numbers, crc } = *batch;
        let earlier = self
            .0
            .get_mut(&numbers.producer_id)
            .filter(|_| gap_start != numbers.first_sequence);
        LoggedRefusal {
            producer_id: numbers.producer_id,
            producer_epoch: numbers.producer_epoch,
            first_sequence: numbers.first_sequence,
            last_sequence: numbers.last_sequence,
            crc,
            gap_start,
            gap_crc: earlier.map_or(crc, |earlier| earlier.record.gap_crc),
            ..LoggedRefusal::default()
        }
    }

    /// Such a batch got a final error. `state` has the refusal, if the log has it.
    pub(in crate::client_service) fn remember(
        &mut self,
        now: Instant,
        line: LineId,
        leader_epoch: Epoch,
        (record, message): (LoggedRefusal, String),
        state: &DerivedState,
    ) {
        let refused = Refused {
            record,
            message,
            logged: state.refusals.get(record.producer_id),
            at: now,
            line,
            last_in: Some(leader_epoch),
            next_arrived: None,
        };
        self.0.insert(record.producer_id, refused);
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
    /// Where the log has this refusal.
    fn offset(&self) -> Option<Offset> {
        let (offset, logged) = self.logged?;
        (logged == self.record).then_some(offset)
    }

    fn again(&self) -> Judgement {
        Judgement::Again(self.record.error, self.message.clone(), self.offset())
    }
}
