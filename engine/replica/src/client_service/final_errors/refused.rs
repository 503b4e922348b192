//! Tracks the last rejected batch of each idempotent producer.
//!
//! A rejected batch does not consume its sequence numbers, because librdkafka would take the
//! success of the next batch as a success of the rejected one. The numbers form a gap, which the
//! producer may fill or skip. A new leader knows the gap only if the rejection is in the log.

use super::recent::RecentEntriesMap;
use super::{BatchIdentity, is_earlier_sequence};
use crate::client_service::context::ConnectionKey;
use quorate_format::RefusedBatchRecord;
use quorate_raft::{Epoch, ErrorCode, Instant, Offset};
use quorate_storage::{DerivedState, SequenceError, sequence_after};

/// Time after which an identical batch on the same connection counts as new. When an application
/// resends a record, some clients build the same batch with the same sequence numbers.
const DUPLICATE_BATCH_WINDOW_MS: u64 = 30_000;

/// The result of the sequence check for a batch that is not yet in the log.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::client_service) enum SequenceDecision {
    /// The batch is next in its producer's sequence.
    Next {
        /// The sequence number that the log expects. Any numbers from here up to the batch were
        /// rejected.
        gap_start: i32,
    },
    /// The batch was already rejected. Holds the error, its message, and the offset of the
    /// rejection record, if any.
    Again(ErrorCode, String, Option<Offset>),
    /// The batch follows a rejected batch, and the producer may not have seen that error yet.
    BehindRefused,
    /// The batch has a sequence error that no earlier rejection explains.
    Sequence(SequenceError),
}

struct RefusedBatch {
    refusal_record: RefusedBatchRecord,
    message: String,
    /// The producer's latest rejection record in the log when this entry was created. It may belong
    /// to an earlier batch.
    latest_refusal_in_log: Option<(Offset, RefusedBatchRecord)>,
    refused_at: Instant,
    /// The connection on which the rejected batch last arrived.
    connection: ConnectionKey,
    /// The leader epoch in which the sequence gap is known to be open. Cleared when the producer
    /// appends again.
    sequence_gap_epoch: Option<Epoch>,
    /// The connection on which the batch after the rejected one has already arrived once.
    next_batch_connection: Option<ConnectionKey>,
}

/// The last rejected batch of each producer, by producer id.
#[derive(Default)]
pub(in crate::client_service) struct RefusedBatches(RecentEntriesMap<i64, RefusedBatch>);

impl RefusedBatches {
    /// Reconciles a producer's cached rejection with the log, which other leaders may have changed.
    pub(in crate::client_service) fn sync_with_log(
        &mut self,
        now: Instant,
        connection: ConnectionKey,
        leader_epoch: Epoch,
        id: i64,
        state: &DerivedState,
    ) {
        let logged = state.refused_batches.get(id);
        // An unlogged condition failure may depend on records that another leader has truncated.
        let is_outdated = |known: &mut RefusedBatch| {
            let is_unlogged = known.refusal_record.failed_condition.is_some()
                && known.refusal_record_offset().is_none();
            is_unlogged
                && known
                    .sequence_gap_epoch
                    .is_some_and(|epoch| epoch != leader_epoch)
        };
        if self.0.get_mut(&id).is_some_and(is_outdated) {
            self.0.remove(&id);
        }
        if self
            .0
            .get_mut(&id)
            .and_then(|known| known.latest_refusal_in_log)
            != logged
        {
            let Some((_, record)) = logged else {
                return self.0.remove(&id);
            };
            let earlier = || "an earlier leader has refused this batch".to_owned();
            let message = record
                .failed_condition
                .map_or_else(earlier, |failed| failed.to_string());
            self.remember_refusal(now, connection, leader_epoch, (record, message), state);
        }
        if logged.is_some()
            && let Some(known) = self.0.get_mut(&id)
            && let Some(offset) = known.refusal_record_offset()
        {
            let is_last = state.producers.last_batch_base_offset(id) < Some(offset);
            known.sequence_gap_epoch = is_last.then_some(leader_epoch);
        }
    }

    /// Checks a new batch's sequence numbers, allowing for gaps left by rejected batches.
    /// `out_of_order` is the result of the log's own sequence check.
    pub(in crate::client_service) fn check_sequence(
        &mut self,
        now: Instant,
        connection: ConnectionKey,
        leader_epoch: Epoch,
        batch: &BatchIdentity,
        out_of_order: Option<SequenceError>,
    ) -> SequenceDecision {
        let numbers = batch.producer_sequences;
        let first = numbers.first_sequence;
        let by_log = out_of_order.map_or(
            SequenceDecision::Next { gap_start: first },
            SequenceDecision::Sequence,
        );
        let Some(refused) = self.0.get_mut(&numbers.producer_id) else {
            return by_log;
        };
        let old = refused.refusal_record;
        if numbers.producer_epoch > old.producer_epoch {
            return by_log;
        }
        if numbers.producer_epoch < old.producer_epoch {
            return SequenceDecision::Sequence(SequenceError::OldEpoch {
                producer_id: old.producer_id,
                current: old.producer_epoch,
                found: numbers.producer_epoch,
            });
        }
        if (first, numbers.last_sequence, batch.crc)
            == (old.first_sequence, old.last_sequence, old.crc)
        {
            refused.next_batch_connection = None;
            let is_same_connection =
                std::mem::replace(&mut refused.connection, connection) == connection;
            if !is_same_connection || now.ms_since(refused.refused_at) < DUPLICATE_BATCH_WINDOW_MS {
                return refused.repeat_refusal_for_retry();
            }
        }
        let gap_start = old.refused_run_first_sequence;
        let is_gap_open = match out_of_order {
            Some(SequenceError::OutOfOrder { expected, .. }) => expected == gap_start,
            // The log accepts any number from a producer that it may have forgotten.
            _ => refused.sequence_gap_epoch == Some(leader_epoch),
        };
        let fills_gap = first == gap_start && batch.crc != old.refused_run_first_crc;
        if !is_gap_open || fills_gap || is_earlier_sequence(first, gap_start) {
            return by_log;
        }
        if is_earlier_sequence(first, old.first_sequence) {
            // The producer has skipped these numbers, so this is a delayed copy.
            return refused.repeat_refusal_for_retry();
        }
        let is_next = first == sequence_after(old.last_sequence, 1);
        let skips =
            is_next && refused.next_batch_connection.replace(connection) == Some(connection);
        if skips || first == old.first_sequence {
            return SequenceDecision::Next { gap_start };
        }
        SequenceDecision::BehindRefused
    }

    /// Builds the rejection record, without its error, for a batch that passed the sequence check.
    pub(in crate::client_service) fn build_refusal_record(
        &mut self,
        batch: &BatchIdentity,
        refused_run_first_sequence: i32,
    ) -> RefusedBatchRecord {
        let BatchIdentity {
            producer_sequences,
            crc,
            ..
        } = *batch;
        let earlier = self
            .0
            .get_mut(&producer_sequences.producer_id)
            .filter(|_| refused_run_first_sequence != producer_sequences.first_sequence);
        RefusedBatchRecord {
            producer_id: producer_sequences.producer_id,
            producer_epoch: producer_sequences.producer_epoch,
            first_sequence: producer_sequences.first_sequence,
            last_sequence: producer_sequences.last_sequence,
            crc,
            refused_run_first_sequence,
            refused_run_first_crc: earlier
                .map_or(crc, |earlier| earlier.refusal_record.refused_run_first_crc),
            ..RefusedBatchRecord::default()
        }
    }

    /// Remembers that a batch got a non-retriable error. If the rejection was logged, `state` must
    /// already include it.
    pub(in crate::client_service) fn remember_refusal(
        &mut self,
        now: Instant,
        connection: ConnectionKey,
        leader_epoch: Epoch,
        (refusal_record, message): (RefusedBatchRecord, String),
        state: &DerivedState,
    ) {
        let refused = RefusedBatch {
            refusal_record,
            message,
            latest_refusal_in_log: state.refused_batches.get(refusal_record.producer_id),
            refused_at: now,
            connection,
            sequence_gap_epoch: Some(leader_epoch),
            next_batch_connection: None,
        };
        self.0.insert(refusal_record.producer_id, refused);
    }

    /// Closes the producer's sequence gap after a successful append. The rejection is kept, because
    /// a delayed duplicate may arrive or a truncation may reopen the gap.
    pub(in crate::client_service) fn on_appended(&mut self, batch: &BatchIdentity) {
        if let Some(refused) = self.0.get_mut(&batch.producer_sequences.producer_id) {
            refused.sequence_gap_epoch = None;
        }
    }
}

impl RefusedBatch {
    /// Returns the offset of this rejection's record, if it was logged.
    fn refusal_record_offset(&self) -> Option<Offset> {
        let (offset, logged) = self.latest_refusal_in_log?;
        (logged == self.refusal_record).then_some(offset)
    }

    fn repeat_refusal_for_retry(&self) -> SequenceDecision {
        SequenceDecision::Again(
            self.refusal_record.error,
            self.message.clone(),
            self.refusal_record_offset(),
        )
    }
}
