//! Decides whether a produced batch is appended. Duplicates are detected first, then sequence
//! numbers are checked, and then conditions.

use super::context::{Context, Requester};
use super::final_errors::{
    BatchIdentity, OpenBatches, RefusedBatches, SequenceDecision, is_retriable,
};
use super::known_errors::error_for_version;
use crate::replica::{AppendError, ProduceError, Produced, Replica};
use crate::work::batch_check::{NOT_ADMITTED, ValidationResults};
use bytes::Bytes;
use quorate_format::{
    BatchError, BatchInfo, Codec, Decompressor, FailedCondition, LoggedRefusal, inspect_produced,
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
pub(super) struct Refusal {
    pub error_code: ErrorCode,
    pub message: Option<String>,
    pub records: Vec<RecordError>,
    failed: Option<FailedCondition>,
    /// The offset of the record that stores this rejection. The response waits for its commit.
    pub logged_at: Option<Offset>,
}

impl Refusal {
    pub(super) fn bare(error_code: ErrorCode) -> Self {
        Self {
            error_code,
            message: None,
            records: Vec::new(),
            failed: None,
            logged_at: None,
        }
    }

    /// Returns whether this is a failed condition that could not be recorded in the log.
    pub(super) fn is_unlogged_condition(&self) -> bool {
        self.error_code == ErrorCode::OFFSET_OUT_OF_RANGE && self.logged_at.is_none()
    }

    fn new(error_code: ErrorCode, message: impl ToString) -> Self {
        Self {
            message: Some(message.to_string()),
            ..Self::bare(error_code)
        }
    }

    fn of_replica(requester: Requester, error: ProduceError) -> Self {
        let version = requester.origin.version;
        Self::new(
            error_for_version(ApiKey::Produce, version, error.error_code()),
            error,
        )
    }

    fn of_append(requester: Requester, error: AppendError) -> Self {
        match error {
            AppendError::Produce(error) => Self::of_replica(requester, error),
            AppendError::Invalid(error) => Self::of_batch(error),
            // Produce uses this code for nothing else, which matters because some clients show only
            // the code.
            AppendError::Failed(failed) => Self {
                failed: Some(failed),
                ..Self::new(ErrorCode::OFFSET_OUT_OF_RANGE, error)
            },
            AppendError::NotReady => Self::new(ErrorCode::NOT_ENOUGH_REPLICAS, error),
            AppendError::NotServed(_) | AppendError::TooManyKeys(_) => {
                Self::new(ErrorCode::POLICY_VIOLATION, error)
            }
        }
    }

    fn of_batch(error: BatchError) -> Self {
        let code = match error {
            BatchError::Record {
                fault: NOT_ADMITTED,
                ..
            } => ErrorCode::POLICY_VIOLATION,
            _ => error.error_code(),
        };
        Self::new(code, &error).naming(error)
    }

    fn naming(mut self, error: BatchError) -> Self {
        if let BatchError::Record { index, fault } = error {
            self.records.push(RecordError {
                batch_index: index,
                batch_index_error_message: Some(fault.to_owned()),
            });
        }
        self
    }

    /// Combines `errors` into one rejection, or returns `Ok` if there are none.
    fn from_errors(mut errors: impl Iterator<Item = BatchError>) -> Result<(), Self> {
        let first = errors.next().map(Self::of_batch);
        first.map_or(Ok(()), |first| Err(errors.fold(first, Self::naming)))
    }
}

/// Tracks the rejected and unresolved batches of idempotent producers.
#[derive(Default)]
pub(super) struct Admission {
    refused: RefusedBatches,
    pub open: OpenBatches,
}

impl Admission {
    /// Validates a batch and appends it unless it is a duplicate. `validation` holds the validation
    /// results for compressed batches, and `place` is this batch's index in the request.
    pub(super) fn append(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        records: Option<Bytes>,
        numbered: Option<BatchIdentity>,
        (validation, place): (&ValidationResults, usize),
    ) -> Result<Produced, Refusal> {
        let Some(records) = records else {
            return Err(Refusal::new(
                ErrorCode::INVALID_RECORD,
                "the request has no record batch",
            ));
        };
        let checked = if requester.origin.slot.is_discarded() {
            Err(Refusal::new(
                ErrorCode::MESSAGE_TOO_LARGE,
                "the request is larger than quorate.frame.max.bytes. Send smaller batches",
            ))
        } else {
            inspect_produced(&records).map_err(Refusal::of_batch)
        };
        let is_malformed = checked.is_err() && !requester.origin.slot.is_discarded();
        let checked = checked.and_then(|found| {
            check_rules(cx, requester, &records, found.0, || validation.of(place)).map(|()| found)
        });
        let now = cx.now;
        let append = |replica: &mut Replica, found| {
            let batch = NewBatch::of_frame(records, requester.origin.frame_bytes);
            let produced =
                replica.append_if_conditions_hold(now, batch, found, validation.keys_of(place));
            produced.map_err(|error| Refusal::of_append(requester, error))
        };
        // The sequence numbers of a corrupt batch are unreliable, and its retry may be intact.
        let is_corrupt = matches!(&checked, Err(no) if no.error_code == ErrorCode::CORRUPT_MESSAGE);
        let Some(batch) = numbered.filter(|_| !is_corrupt) else {
            return append(cx.replica, checked?).map_err(|refusal| {
                let nobody = LoggedRefusal {
                    producer_id: -1,
                    producer_epoch: -1,
                    ..LoggedRefusal::default()
                };
                self.refuse(cx, requester, refusal, nobody)
            });
        };
        let out_of_order = match cx.replica.find_produced(cx.now, &batch.numbers) {
            // A duplicate succeeds even if the rules have changed since. A malformed batch cannot
            // be a duplicate, because the log contains none.
            Ok(Some(found)) => {
                let malformed = checked.err().filter(|_| is_malformed);
                return malformed.map_or(Ok(found), Err);
            }
            // The log accepts any sequence number from an unknown producer, whose state may have
            // expired. This producer is known to be new, so it must start at 0.
            Ok(None)
                if self
                    .open
                    .is_behind_first(cx.now.instant, requester.connection(), &batch)
                    && !cx.replica.knows_producer(batch.numbers.producer_id) =>
            {
                Some(SequenceError::OutOfOrder {
                    producer_id: batch.numbers.producer_id,
                    expected: 0,
                    found: batch.numbers.first_sequence,
                })
            }
            Ok(None) => None,
            Err(ProduceError::Sequence(error @ SequenceError::OutOfOrder { .. })) => Some(error),
            Err(error) => return Err(Refusal::of_replica(requester, error)),
        };
        let connection = requester.connection();
        let epoch = cx.replica.raft().epoch();
        let state = cx
            .replica
            .derived_state()
            .expect("it has judged the sequence");
        self.refused.sync_with_log(
            now.instant,
            connection,
            epoch,
            batch.numbers.producer_id,
            state,
        );
        let decision =
            self.refused
                .check_sequence(cx.now.instant, connection, epoch, &batch, out_of_order);
        let gap_start = match decision {
            SequenceDecision::Next { gap_start } => gap_start,
            SequenceDecision::Sequence(error) => {
                return Err(Refusal::of_replica(requester, error.into()));
            }
            SequenceDecision::BehindRefused => {
                return Err(Refusal::new(
                    ErrorCode::NOT_ENOUGH_REPLICAS,
                    "an earlier batch of this producer was refused. Send this batch again",
                ));
            }
            SequenceDecision::Again(code, message, logged_at) => {
                // Only the fresh validation result identifies the offending records.
                let same = checked.err().filter(|fresh| fresh.error_code == code);
                let refusal = same.unwrap_or_else(|| Refusal::new(code, message));
                return Err(Refusal {
                    logged_at,
                    ..refusal
                });
            }
        };
        if batch
            .floor
            .is_some_and(|floor| cx.replica.may_have_forgotten(&batch.numbers, floor))
        {
            return Err(Refusal::new(
                UNKNOWN_PRODUCER_ID,
                "the log may have forgotten this producer, so it cannot recognize a retry. If this \
                 happens often, raise producer.ids.max",
            ));
        }
        match checked.and_then(|found| append(cx.replica, found)) {
            Ok(produced) => {
                self.refused.on_appended(&batch);
                Ok(produced)
            }
            Err(refusal) => {
                let numbers = self.refused.record_of(&batch, gap_start);
                Err(self.refuse(cx, requester, refusal, numbers))
            }
        }
    }

    /// Records a non-retriable error, so that a retry gets the same one. `numbers` identifies the
    /// batch.
    fn refuse(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        mut refusal: Refusal,
        numbers: LoggedRefusal,
    ) -> Refusal {
        if is_retriable(refusal.error_code) {
            return refusal;
        }
        let record = LoggedRefusal {
            error: refusal.error_code,
            failed: refusal.failed,
            ..numbers
        };
        refusal.logged_at = match cx.replica.log_refusal(cx.now, &record) {
            Ok(offset) => offset,
            Err(error) => return Refusal::of_replica(requester, error),
        };
        if let Some(state) = cx
            .replica
            .derived_state()
            .filter(|_| record.producer_id >= 0)
        {
            let epoch = cx.replica.raft().epoch();
            let message = refusal.message.clone().unwrap_or_default();
            self.refused.remember(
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
fn check_rules<I: Iterator<Item = BatchError>>(
    cx: &Context,
    requester: Requester,
    records: &[u8],
    info: BatchInfo,
    fault_of: impl Fn() -> I,
) -> Result<(), Refusal> {
    if info.codec == Codec::Zstd && requester.origin.version < ZSTD_SINCE_VERSION {
        return Err(Refusal::new(
            ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
            "zstd compression needs Produce version 7 or later",
        ));
    }
    if info.codec != Codec::None || cx.broker.options.rules.for_kraft {
        Refusal::from_errors(fault_of())?;
    }
    let rules = cx.replica.key_rules();
    if rules.admits.is_some() && cx.replica.logged_machine().is_none() {
        return Err(Refusal::of_replica(requester, ProduceError::NotReady));
    }
    if rules.has_any() && info.codec == Codec::None {
        Refusal::from_errors(rules.record_errors(records, &mut Decompressor::new()))?;
    }
    Ok(())
}
