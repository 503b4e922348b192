//! Decides whether a produced batch is appended. Duplicates are detected first, then sequence
//! numbers are checked, and then conditions.

use super::context::{Context, Requester};
use super::final_errors::{
    BatchIdentity, RefusedBatches, SequenceDecision, UnresolvedBatches, is_retriable,
};
use super::produced_batch::{ProducedBatch, WellFormed};
use super::rejection::{BatchRejection, BatchResult};
use crate::replica::{ProduceError, Produced};
use quorate_format::RefusedBatchRecord;
use quorate_raft::ErrorCode;
use quorate_storage::SequenceError;

/// What the log knows about the sequence numbers of a batch.
enum SequenceInLog {
    /// The log already contains the batch.
    Duplicate(Produced),
    /// The batch continues its producer's sequence.
    Next,
    /// The batch leaves a gap, which only an earlier rejection can explain.
    OutOfOrder(SequenceError),
}

/// Tracks the rejected and unresolved batches of idempotent producers.
#[derive(Default)]
pub(super) struct BatchAdmission {
    refused_batches: RefusedBatches,
    pub unresolved_batches: UnresolvedBatches,
}

impl BatchAdmission {
    /// Validates a batch and appends it unless it is a duplicate. Only the batch of an idempotent
    /// producer has an `identity`.
    #[inline]
    pub(super) fn validate_and_append(
        &mut self,
        cx: &mut Context,
        batch: ProducedBatch,
        identity: Option<&BatchIdentity>,
    ) -> BatchResult<Produced> {
        let format = batch.check_format();
        if let Some(identity) = identity {
            return self.append_idempotent(cx, batch, identity, format);
        }
        let format = format?;
        batch.check_rules(cx, &format)?;
        let requester = batch.requester;
        batch.append(cx, &format).map_err(|rejection| {
            let no_producer = RefusedBatchRecord {
                producer_id: -1,
                producer_epoch: -1,
                ..RefusedBatchRecord::default()
            };
            self.record_rejection(cx, *requester, rejection, no_producer)
        })
    }

    /// Appends the batch of an idempotent producer. `format` is the result of its first check.
    /// An error in the sequence takes precedence over that result, unless the batch is corrupt.
    #[inline(never)]
    fn append_idempotent(
        &mut self,
        cx: &mut Context,
        batch: ProducedBatch,
        identity: &BatchIdentity,
        format: BatchResult<WellFormed>,
    ) -> BatchResult<Produced> {
        let requester = batch.requester;
        let is_malformed = format.is_err() && !batch.is_discarded();
        let checked = format.and_then(|format| batch.check_rules(cx, &format).map(|()| format));
        let checked = match checked {
            // The sequence numbers of a corrupt batch are unreliable, and its retry may be intact.
            Err(error) if error.error_code == ErrorCode::CORRUPT_MESSAGE => return Err(error),
            checked => checked,
        };
        let sequence_error = match self.find_sequence_in_log(cx, &batch, identity)? {
            // A duplicate succeeds even if the rules have changed since. A malformed batch cannot
            // be a duplicate, because the log contains none.
            SequenceInLog::Duplicate(_) if is_malformed && let Err(error) = checked => {
                return Err(error);
            }
            SequenceInLog::Duplicate(found) => return Ok(found),
            SequenceInLog::Next => None,
            SequenceInLog::OutOfOrder(error) => Some(error),
        };
        let gap_start = match self.decide_sequence(cx, requester, identity, sequence_error) {
            SequenceDecision::Next { gap_start } => gap_start,
            SequenceDecision::Sequence(error) => return Err(batch.rejection(error.into())),
            SequenceDecision::BehindRefused => {
                return Err(BatchRejection::with_message(
                    ErrorCode::NOT_ENOUGH_REPLICAS,
                    "an earlier batch of this producer was refused. Send this batch again",
                ));
            }
            SequenceDecision::Again(code, message, rejection_record_offset) => {
                // Only the fresh validation result identifies the offending records.
                let same = checked.err().filter(|fresh| fresh.error_code == code);
                let mut again = same.unwrap_or_else(|| BatchRejection::with_message(code, message));
                again.rejection_record_offset = rejection_record_offset;
                return Err(again);
            }
        };
        check_retry_is_recognizable(cx, identity)?;
        match checked.and_then(|format| batch.append(cx, &format)) {
            Ok(produced) => {
                self.refused_batches.on_appended(identity);
                Ok(produced)
            }
            Err(rejection) => {
                let numbers = self
                    .refused_batches
                    .build_refusal_record(identity, gap_start);
                Err(self.record_rejection(cx, *requester, rejection, numbers))
            }
        }
    }

    /// Compares the batch's sequence numbers with the batches that the log has of its producer.
    fn find_sequence_in_log(
        &mut self,
        cx: &mut Context,
        batch: &ProducedBatch,
        identity: &BatchIdentity,
    ) -> BatchResult<SequenceInLog> {
        let numbers = &identity.producer_sequences;
        match cx.replica.find_produced(cx.now, numbers) {
            Ok(Some(found)) => Ok(SequenceInLog::Duplicate(found)),
            // The log accepts any sequence number from an unknown producer, whose state may have
            // expired. This producer is known to be new, so it must start at 0.
            Ok(None)
                if self.unresolved_batches.follows_unresolved_first_batch(
                    cx.now.instant,
                    batch.requester.connection(),
                    identity,
                ) && !cx.replica.knows_producer(numbers.producer_id) =>
            {
                Ok(SequenceInLog::OutOfOrder(SequenceError::OutOfOrder {
                    producer_id: numbers.producer_id,
                    expected: 0,
                    found: numbers.first_sequence,
                }))
            }
            Ok(None) => Ok(SequenceInLog::Next),
            Err(ProduceError::Sequence(error @ SequenceError::OutOfOrder { .. })) => {
                Ok(SequenceInLog::OutOfOrder(error))
            }
            Err(error) => Err(batch.rejection(error)),
        }
    }

    /// Compares a batch that is not a duplicate with the rejected batches of its producer.
    fn decide_sequence(
        &mut self,
        cx: &Context,
        requester: &Requester,
        identity: &BatchIdentity,
        sequence_error: Option<SequenceError>,
    ) -> SequenceDecision {
        let now = cx.now.instant;
        let connection = requester.connection();
        let epoch = cx.replica.raft().epoch();
        let producer_id = identity.producer_sequences.producer_id;
        let state = cx
            .replica
            .derived_state()
            .expect("it has judged the sequence");
        self.refused_batches
            .sync_with_log(now, connection, epoch, producer_id, state);
        self.refused_batches
            .check_sequence(now, connection, epoch, identity, sequence_error)
    }

    /// Records a non-retriable error, so that a retry gets the same one. `numbers` identifies the
    /// batch.
    #[cold]
    fn record_rejection(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        mut rejection: Box<BatchRejection>,
        numbers: RefusedBatchRecord,
    ) -> Box<BatchRejection> {
        if is_retriable(rejection.error_code) {
            return rejection;
        }
        let record = RefusedBatchRecord {
            error: rejection.error_code,
            failed_condition: rejection.failed_condition,
            ..numbers
        };
        rejection.rejection_record_offset = match cx.replica.append_refusal_record(cx.now, &record)
        {
            Ok(offset) => offset,
            Err(error) => return BatchRejection::from_produce_error(requester, error),
        };
        if let Some(state) = cx
            .replica
            .derived_state()
            .filter(|_| record.producer_id >= 0)
        {
            let epoch = cx.replica.raft().epoch();
            let message = rejection.message.clone().unwrap_or_default();
            self.refused_batches.remember_refusal(
                cx.now.instant,
                requester.connection(),
                epoch,
                (record, message),
                state,
            );
        }
        rejection
    }
}

/// Rejects a batch of Quorate's client if the log may have forgotten an earlier attempt of it.
fn check_retry_is_recognizable(cx: &Context, identity: &BatchIdentity) -> BatchResult<()> {
    let may_be_forgotten = identity.lowest_possible_offset.is_some_and(|floor| {
        cx.replica
            .may_have_evicted_batch_state(&identity.producer_sequences, floor)
    });
    if may_be_forgotten {
        return Err(BatchRejection::with_message(
            ErrorCode::UNKNOWN_PRODUCER_ID,
            "the log may have forgotten this producer, so it cannot recognize a retry. If this \
             happens often, raise producer.ids.max",
        ));
    }
    Ok(())
}
