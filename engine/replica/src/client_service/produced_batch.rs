//! One batch of a Produce request, with the checks that do not depend on its producer.

use super::context::{Context, Requester};
use super::rejection::{BatchRejection, BatchResult};
use crate::replica::{AppendError, ProduceError, Produced};
use crate::work::batch_check::{ValidationResults, is_checked_ahead};
use bytes::Bytes;
use quorate_format::{BatchInfo, Codec, Decompressor, validate_and_detect_conditions};
use quorate_raft::ErrorCode;
use quorate_storage::tail::NewBatch;
use quorate_wire::key_rights::KeyRights;

/// The first Produce version that allows zstd (KIP-110, `ProduceRequest.validateRecords`).
const ZSTD_SINCE_VERSION: i16 = 7;

/// What the check of its format has found in a batch.
pub(super) struct WellFormed {
    info: BatchInfo,
    has_conditions: bool,
}

/// A batch as a client has sent it.
pub(super) struct ProducedBatch<'a> {
    pub requester: &'a Requester,
    pub records: Bytes,
    /// The validation results for the request's compressed and large batches.
    pub validation: &'a ValidationResults,
    pub index_in_request: usize,
    /// The rights of a sender who may write only some keys.
    pub key_rights: Option<&'a KeyRights>,
}

impl ProducedBatch<'_> {
    /// Returns whether the request was too large, so that only the batch's header was kept.
    pub(super) fn is_discarded(&self) -> bool {
        self.requester.origin.slot.is_oversized_produce()
    }

    /// Checks the batch's size, checksum, header and uncompressed records.
    #[inline]
    pub(super) fn check_format(&self) -> BatchResult<WellFormed> {
        if self.is_discarded() {
            return Err(BatchRejection::with_message(
                ErrorCode::MESSAGE_TOO_LARGE,
                "the request is larger than quorate.frame.max.bytes. Send smaller batches",
            ));
        }
        match validate_and_detect_conditions(&self.records) {
            Ok((info, has_conditions)) => Ok(WellFormed {
                info,
                has_conditions,
            }),
            Err(error) => Err(BatchRejection::from_batch_error(error)),
        }
    }

    /// Checks a well-formed batch against the rules of this log and of the request's version.
    #[inline]
    pub(super) fn check_rules(&self, cx: &Context, format: &WellFormed) -> BatchResult<()> {
        if cx.broker.options.is_scratch_quorum {
            return Err(BatchRejection::with_message(
                ErrorCode::POLICY_VIOLATION,
                "this is the scratch quorum of `quorate archive open`, which is read-only because \
                 it is deleted when it stops. Write to the address of the live quorum",
            ));
        }
        let info = &format.info;
        if info.codec == Codec::Zstd && self.requester.origin.version < ZSTD_SINCE_VERSION {
            return Err(BatchRejection::with_message(
                ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
                "zstd compression needs Produce version 7 or later",
            ));
        }
        let is_checked = is_checked_ahead(info.codec, info.count);
        if is_checked || cx.broker.options.batch_rules.for_kraft {
            BatchRejection::from_errors(self.validation.errors_for_batch(self.index_in_request))?;
        }
        let rules = cx.replica.key_validation_rules();
        if rules.record_filter.is_some() && cx.replica.state_machine_descriptor().is_none() {
            return Err(self.rejection(ProduceError::NotReady));
        }
        if (rules.has_record_checks() || self.key_rights.is_some()) && !is_checked {
            let decompressor = &mut Decompressor::new();
            let errors = rules.record_errors(&self.records, self.key_rights, decompressor);
            BatchRejection::from_errors(errors)?;
        }
        Ok(())
    }

    /// Appends a batch that has passed both checks, unless one of its conditions fails.
    #[inline]
    pub(super) fn append(self, cx: &mut Context, format: &WellFormed) -> BatchResult<Produced> {
        // A request waits for the key index as a whole, so only its later batches can find it busy.
        if self.index_in_request > 0 && cx.replica.is_key_index_busy() {
            let error = AppendError::NotReady;
            return Err(BatchRejection::from_append_error(*self.requester, error));
        }
        let mut info = format.info;
        info.has_only_tombstones |= self.validation.has_only_tombstones(self.index_in_request);
        let batch = NewBatch::from_request_frame(self.records, self.requester.origin.frame_bytes);
        let keys = self.validation.keys_for_batch(self.index_in_request);
        cx.replica
            .append_if_conditions_hold(cx.now, batch, &info, format.has_conditions, keys)
            .map_err(|error| BatchRejection::from_append_error(*self.requester, error))
    }

    pub(super) fn rejection(&self, error: ProduceError) -> Box<BatchRejection> {
        BatchRejection::from_produce_error(*self.requester, error)
    }
}
