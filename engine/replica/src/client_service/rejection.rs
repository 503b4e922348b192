//! The reasons for which a produced batch is rejected, in the form that its response needs.

use super::context::Requester;
use super::known_errors::error_for_version;
use crate::replica::{AppendError, ProduceError};
use crate::work::batch_check::RECORD_REJECTED_MESSAGE;
use crate::work::confined::is_denial;
use quorate_format::{BatchError, FailedCondition};
use quorate_raft::{ErrorCode, Offset};
use quorate_wire::ApiKey;
use quorate_wire::produce::RecordError;

/// The result of a step that can reject a batch. The error is boxed because it is large and rare.
pub(super) type BatchResult<T> = Result<T, Box<BatchRejection>>;

/// The error to report for a rejected batch.
pub(super) struct BatchRejection {
    pub error_code: ErrorCode,
    pub message: Option<String>,
    pub record_errors: Vec<RecordError>,
    pub failed_condition: Option<FailedCondition>,
    /// The offset of the record that stores this rejection. The response waits for its commit.
    pub rejection_record_offset: Option<Offset>,
}

impl BatchRejection {
    #[cold]
    pub(super) fn from_error_code(error_code: ErrorCode) -> Box<Self> {
        Box::new(Self {
            error_code,
            message: None,
            record_errors: Vec::new(),
            failed_condition: None,
            rejection_record_offset: None,
        })
    }

    #[cold]
    pub(super) fn with_message(error_code: ErrorCode, message: impl ToString) -> Box<Self> {
        let mut rejection = Self::from_error_code(error_code);
        rejection.message = Some(message.to_string());
        rejection
    }

    #[cold]
    pub(super) fn from_produce_error(requester: Requester, error: ProduceError) -> Box<Self> {
        let version = requester.origin.version;
        let code = error_for_version(ApiKey::Produce, version, error.error_code());
        Self::with_message(code, error)
    }

    #[cold]
    pub(super) fn from_append_error(requester: Requester, error: AppendError) -> Box<Self> {
        match error {
            AppendError::Produce(error) => Self::from_produce_error(requester, error),
            AppendError::Invalid(error) => Self::from_batch_error(error),
            // Produce uses this code for nothing else, which matters because some clients show only
            // the code.
            AppendError::Failed(failed) => {
                let mut rejection = Self::with_message(ErrorCode::OFFSET_OUT_OF_RANGE, error);
                rejection.failed_condition = Some(failed);
                rejection
            }
            AppendError::NotReady => Self::with_message(ErrorCode::NOT_ENOUGH_REPLICAS, error),
            AppendError::NotServed(_)
            | AppendError::NotIdempotent
            | AppendError::TooManyKeys(_)
            | AppendError::TooManyExpiringKeys(_) => {
                Self::with_message(ErrorCode::POLICY_VIOLATION, error)
            }
        }
    }

    #[cold]
    pub(super) fn from_batch_error(error: BatchError) -> Box<Self> {
        let code = match error {
            BatchError::Record {
                fault: RECORD_REJECTED_MESSAGE,
                ..
            } => ErrorCode::POLICY_VIOLATION,
            BatchError::Record { fault, .. } if is_denial(fault) => {
                ErrorCode::TOPIC_AUTHORIZATION_FAILED
            }
            _ => error.error_code(),
        };
        let mut rejection = Self::with_message(code, &error);
        rejection.add_record_error(error);
        rejection
    }

    /// Combines `errors` into one rejection, or returns `Ok` if there are none.
    pub(super) fn from_errors(mut errors: impl Iterator<Item = BatchError>) -> BatchResult<()> {
        let Some(first) = errors.next() else {
            return Ok(());
        };
        let mut rejection = Self::from_batch_error(first);
        errors.for_each(|error| rejection.add_record_error(error));
        Err(rejection)
    }

    /// Returns whether this is a failed condition that could not be recorded in the log.
    pub(super) fn is_unlogged_condition_failure(&self) -> bool {
        self.error_code == ErrorCode::OFFSET_OUT_OF_RANGE && self.rejection_record_offset.is_none()
    }

    fn add_record_error(&mut self, error: BatchError) {
        if let BatchError::Record { index, fault } = error {
            self.record_errors.push(RecordError {
                batch_index: index,
                batch_index_error_message: Some(fault.to_owned()),
            });
        }
    }
}
