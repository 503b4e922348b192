//! Decides whether a produced batch is appended. Duplicates are detected first, then sequence
//! numbers are checked, and then conditions.

use super::context::{Context, Requester};
use super::final_errors::{
    BatchIdentity, RefusedBatches, SequenceDecision, UnresolvedBatches, is_retriable,
};
use super::known_errors::error_for_version;
use crate::replica::{AppendError, ProduceError, Produced, Replica};
use crate::work::batch_check::{RECORD_REJECTED_MESSAGE, ValidationResults};
use bytes::Bytes;
use quorate_format::{
    BatchError, BatchInfo, Codec, Decompressor, FailedCondition, RefusedBatchRecord,
    validate_and_detect_conditions,
};
use quorate_raft::{ErrorCode, Offset};
use quorate_storage::SequenceError;
use quorate_storage::tail::NewBatch;
use quorate_wire::ApiKey;
use quorate_wire::hints::UNKNOWN_PRODUCER_ID;
use quorate_wire::produce::RecordError;

/// The first Produce version that allows zstd (KIP-110, `ProduceRequest.validateRecords`).
const ZSTD_SINCE_VERSION: i16 = 7;

/// The error to report for a rejected batch.
pub(super) struct BatchRejection {
    pub error_code: ErrorCode,
    pub message: Option<String>,
    pub record_errors: Vec<RecordError>,
    failed_condition: Option<FailedCondition>,
    /// The offset of the record that stores this rejection. The response waits for its commit.
    pub rejection_record_offset: Option<Offset>,
}

impl BatchRejection {
    pub(super) fn from_error_code(error_code: ErrorCode) -> Self {
        Self {
            error_code,
            message: None,
            record_errors: Vec::new(),
            failed_condition: None,
            rejection_record_offset: None,
        }
    }

    /// Returns whether this is a failed condition that could not be recorded in the log.
    pub(super) fn is_unlogged_condition_failure(&self) -> bool {
        self.error_code == ErrorCode::OFFSET_OUT_OF_RANGE && self.rejection_record_offset.is_none()
    }

    fn new(error_code: ErrorCode, message: impl ToString) -> Self {
        Self {
            message: Some(message.to_string()),
            ..Self::from_error_code(error_code)
        }
    }

    fn from_produce_error(requester: Requester, error: ProduceError) -> Self {
        let version = requester.origin.version;
        Self::new(
            error_for_version(ApiKey::Produce, version, error.error_code()),
            error,
        )
    }

    fn from_append_error(requester: Requester, error: AppendError) -> Self {
        match error {
            AppendError::Produce(error) => Self::from_produce_error(requester, error),
            AppendError::Invalid(error) => Self::from_batch_error(error),
            // Produce uses this code for nothing else, which matters because some clients show only
            // the code.
            AppendError::Failed(failed) => Self {
                failed_condition: Some(failed),
                ..Self::new(ErrorCode::OFFSET_OUT_OF_RANGE, error)
            },
            AppendError::NotReady => Self::new(ErrorCode::NOT_ENOUGH_REPLICAS, error),
            AppendError::NotServed(_) | AppendError::TooManyKeys(_) => {
                Self::new(ErrorCode::POLICY_VIOLATION, error)
            }
        }
    }

    fn from_batch_error(error: BatchError) -> Self {
        let code = match error {
            BatchError::Record {
                fault: RECORD_REJECTED_MESSAGE,
                ..
            } => ErrorCode::POLICY_VIOLATION,
            _ => error.error_code(),
        };
        Self::new(code, &error).with_record_error(error)
    }

    fn with_record_error(mut self, error: BatchError) -> Self {
        if let BatchError::Record { index, fault } = error {
            self.record_errors.push(RecordError {
                batch_index: index,
                batch_index_error_message: Some(fault.to_owned()),
            });
        }
        self
    }

    /// Combines `errors` into one rejection, or returns `Ok` if there are none.
    fn from_errors(mut errors: impl Iterator<Item = BatchError>) -> Result<(), Self> {
        let first = errors.next().map(Self::from_batch_error);
        first.map_or(Ok(()), |first| {
            Err(errors.fold(first, Self::with_record_error))
        })
    }
}

/// Tracks the rejected and unresolved batches of idempotent producers.
#[derive(Default)]
pub(super) struct BatchAdmission {
    refused_batches: RefusedBatches,
    pub unresolved_batches: UnresolvedBatches,
}

impl BatchAdmission {
    /// Validates a batch and appends it unless it is a duplicate. `validation` holds the validation
    /// results for compressed batches, and `place` is this batch's index in the request.
    pub(super) fn validate_and_append(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        records: Option<Bytes>,
        numbered: Option<BatchIdentity>,
        (validation, place): (&ValidationResults, usize),
    ) -> Result<Produced, BatchRejection> {
        let Some(records) = records else {
            return Err(BatchRejection::new(
                ErrorCode::INVALID_RECORD,
                "the request has no record batch",
            ));
        };
        let checked = if requester.origin.slot.is_oversized_produce() {
            Err(BatchRejection::new(
                ErrorCode::MESSAGE_TOO_LARGE,
                "the request is larger than quorate.frame.max.bytes. Send smaller batches",
            ))
        } else {
            validate_and_detect_conditions(&records).map_err(BatchRejection::from_batch_error)
        };
        let is_malformed = checked.is_err() && !requester.origin.slot.is_oversized_produce();
        let checked = checked.and_then(|found| {
            check_batch_rules(cx, requester, &records, found.0, || {
                validation.errors_for_batch(place)
            })
            .map(|()| found)
        });
        let now = cx.now;
        let append = |replica: &mut Replica, found| {
            let batch = NewBatch::from_request_frame(records, requester.origin.frame_bytes);
            let produced = replica.append_if_conditions_hold(
                now,
                batch,
                found,
                validation.keys_for_batch(place),
            );
            produced.map_err(|error| BatchRejection::from_append_error(requester, error))
        };
        // The sequence numbers of a corrupt batch are unreliable, and its retry may be intact.
        let is_corrupt = matches!(&checked, Err(no) if no.error_code == ErrorCode::CORRUPT_MESSAGE);
        let Some(batch) = numbered.filter(|_| !is_corrupt) else {
            return append(cx.replica, checked?).map_err(|refusal| {
                let nobody = RefusedBatchRecord {
                    producer_id: -1,
                    producer_epoch: -1,
                    ..RefusedBatchRecord::default()
                };
                self.record_rejection(cx, requester, refusal, nobody)
            });
        };
        let out_of_order = match cx.replica.find_produced(cx.now, &batch.producer_sequences) {
            // A duplicate succeeds even if the rules have changed since. A malformed batch cannot
            // be a duplicate, because the log contains none.
            Ok(Some(found)) => {
                let malformed = checked.err().filter(|_| is_malformed);
                return malformed.map_or(Ok(found), Err);
            }
            // The log accepts any sequence number from an unknown producer, whose state may have
            // expired. This producer is known to be new, so it must start at 0.
            Ok(None)
                if self.unresolved_batches.follows_unresolved_first_batch(
                    cx.now.instant,
                    requester.connection(),
                    &batch,
                ) && !cx
                    .replica
                    .knows_producer(batch.producer_sequences.producer_id) =>
            {
                Some(SequenceError::OutOfOrder {
                    producer_id: batch.producer_sequences.producer_id,
                    expected: 0,
                    found: batch.producer_sequences.first_sequence,
                })
            }
            Ok(None) => None,
            Err(ProduceError::Sequence(error @ SequenceError::OutOfOrder { .. })) => Some(error),
            Err(error) => return Err(BatchRejection::from_produce_error(requester, error)),
        };
        let connection = requester.connection();
        let epoch = cx.replica.raft().epoch();
        let state = cx
            .replica
            .derived_state()
            .expect("it has judged the sequence");
        self.refused_batches.sync_with_log(
            now.instant,
            connection,
            epoch,
            batch.producer_sequences.producer_id,
            state,
        );
        let decision = self.refused_batches.check_sequence(
            cx.now.instant,
            connection,
            epoch,
            &batch,
            out_of_order,
        );
        let gap_start = match decision {
            SequenceDecision::Next { gap_start } => gap_start,
            SequenceDecision::Sequence(error) => {
                return Err(BatchRejection::from_produce_error(requester, error.into()));
            }
            SequenceDecision::BehindRefused => {
                return Err(BatchRejection::new(
                    ErrorCode::NOT_ENOUGH_REPLICAS,
                    "an earlier batch of this producer was refused. Send this batch again",
                ));
            }
            SequenceDecision::Again(code, message, rejection_record_offset) => {
                // Only the fresh validation result identifies the offending records.
                let same = checked.err().filter(|fresh| fresh.error_code == code);
                let refusal = same.unwrap_or_else(|| BatchRejection::new(code, message));
                return Err(BatchRejection {
                    rejection_record_offset,
                    ..refusal
                });
            }
        };
        if batch.lowest_possible_offset.is_some_and(|floor| {
            cx.replica
                .may_have_evicted_batch_state(&batch.producer_sequences, floor)
        }) {
            return Err(BatchRejection::new(
                UNKNOWN_PRODUCER_ID,
                "the log may have forgotten this producer, so it cannot recognize a retry. If this \
                 happens often, raise producer.ids.max",
            ));
        }
        match checked.and_then(|found| append(cx.replica, found)) {
            Ok(produced) => {
                self.refused_batches.on_appended(&batch);
                Ok(produced)
            }
            Err(refusal) => {
                let numbers = self.refused_batches.build_refusal_record(&batch, gap_start);
                Err(self.record_rejection(cx, requester, refusal, numbers))
            }
        }
    }

    /// Records a non-retriable error, so that a retry gets the same one. `numbers` identifies the
    /// batch.
    fn record_rejection(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        mut refusal: BatchRejection,
        numbers: RefusedBatchRecord,
    ) -> BatchRejection {
        if is_retriable(refusal.error_code) {
            return refusal;
        }
        let record = RefusedBatchRecord {
            error: refusal.error_code,
            failed_condition: refusal.failed_condition,
            ..numbers
        };
        refusal.rejection_record_offset = match cx.replica.append_refusal_record(cx.now, &record) {
            Ok(offset) => offset,
            Err(error) => return BatchRejection::from_produce_error(requester, error),
        };
        if let Some(state) = cx
            .replica
            .derived_state()
            .filter(|_| record.producer_id >= 0)
        {
            let epoch = cx.replica.raft().epoch();
            let message = refusal.message.clone().unwrap_or_default();
            self.refused_batches.remember_refusal(
                cx.now.instant,
                requester.connection(),
                epoch,
                (record, message),
                state,
            );
        }
        refusal
    }
}

/// Checks a well-formed batch against the rules of this log and of the request's version.
fn check_batch_rules<I: Iterator<Item = BatchError>>(
    cx: &Context,
    requester: Requester,
    records: &[u8],
    info: BatchInfo,
    fault_of: impl Fn() -> I,
) -> Result<(), BatchRejection> {
    if info.codec == Codec::Zstd && requester.origin.version < ZSTD_SINCE_VERSION {
        return Err(BatchRejection::new(
            ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
            "zstd compression needs Produce version 7 or later",
        ));
    }
    if info.codec != Codec::None || cx.broker.options.batch_rules.for_kraft {
        BatchRejection::from_errors(fault_of())?;
    }
    let rules = cx.replica.key_validation_rules();
    if rules.record_filter.is_some() && cx.replica.state_machine_descriptor().is_none() {
        return Err(BatchRejection::from_produce_error(
            requester,
            ProduceError::NotReady,
        ));
    }
    if rules.has_record_checks() && info.codec == Codec::None {
        BatchRejection::from_errors(rules.record_errors(records, &mut Decompressor::new()))?;
    }
    Ok(())
}
