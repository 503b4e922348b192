//! CPU-heavy jobs for worker threads: validating produced batches, hashing keys and filtering
//! records.

use super::confined::{find_denied_record, value_at_offset};
use super::prefix_filter::{FilterResult, RecordSelection, filter_by_key_prefix};
use crate::key_index::batch_keys::{BatchKeys, KEYS_AND_CONDITIONS_MAX, KEYS_PER_STEP, KeyHasher};
use bytes::Bytes;
use quorate_format::{
    BatchError, BatchHeader, CheckedRecords, Codec, Decompressor, for_kraft, with_max_timestamp,
};
use quorate_raft::Offset;
use quorate_wire::key_rights::KeyRights;
use quorate_wire::produce::ProduceRequest;

/// Decompression budget per request, as a multiple of the per-batch limit. With 2, one oversized
/// batch does not cause the others to fail.
const DECOMPRESSION_BUDGET_BATCHES: u64 = 2;

/// Maximum number of invalid records that a response lists for its first rejected batch.
const RECORD_ERRORS_MAX: usize = 100;

/// Identifies a job that was passed to a worker thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct BatchJobId(pub(crate) u64);

/// A predicate that decides whether a state machine accepts a record from a Kafka producer.
pub type RecordFilter = fn(&quorate_format::Record<'_>) -> bool;

/// The error message for a record that the state machine does not accept.
pub(crate) const RECORD_REJECTED_MESSAGE: &str = "the log belongs to a state machine that does \
    not admit this record. Write through the application that runs the nodes";

/// The rules for checking and hashing the keys of a batch.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct KeyValidationRules {
    /// Whether every record must have a key.
    pub(crate) requires_record_keys: bool,
    pub(crate) record_filter: Option<RecordFilter>,
    pub(crate) should_index_keys: bool,
    pub(crate) hasher: KeyHasher,
}

/// A batch validation, key hashing or filter job for a worker thread.
#[derive(Debug)]
pub struct BatchCheck {
    pub(crate) id: BatchJobId,
    pub(crate) kind: BatchJobKind,
}

#[derive(Debug)]
pub(crate) enum BatchJobKind {
    /// Validate the batches of a Produce request.
    Request(ProduceRequest, BatchRules, KeyValidationRules),
    /// Hash the keys of a stored batch for the key index.
    Keys(BatchHeader, Bytes, KeyHasher),
    /// Select the records with a key prefix from a slice of the log.
    Filter {
        slice: Vec<Bytes>,
        selection: RecordSelection,
    },
    /// Extract the value at an offset from a compressed batch.
    Value(Bytes, Offset),
}

impl BatchCheck {
    /// Returns whether this is a filter job for a reader. Such jobs must not delay the validation
    /// of appends.
    #[must_use]
    pub fn is_consumer_filter_job(&self) -> bool {
        matches!(
            self.kind,
            BatchJobKind::Filter { .. } | BatchJobKind::Value(..)
        )
    }

    /// Runs the job, which can take a few hundred milliseconds.
    #[must_use]
    pub fn run(self, decompressor: &mut Decompressor) -> BatchChecked {
        let result = match self.kind {
            BatchJobKind::Request(mut request, rules, keys) => {
                let mut left = rules.bytes_max.saturating_mul(DECOMPRESSION_BUDGET_BATCHES);
                let mut validation = ValidationResults::new_for_validation();
                let rights = request.key_rights.clone();
                for (place, batch) in rules.batches_to_validate(&mut request) {
                    let allowed = left.min(rules.bytes_max);
                    let checked = validation.validate_batch(
                        (rules, keys, rights.as_deref()),
                        (place, batch),
                        allowed,
                        decompressor,
                    );
                    left = left.saturating_sub(checked.unwrap_or(allowed));
                }
                BatchJobResult::Request(request, validation)
            }
            BatchJobKind::Keys(header, batch, hasher) => {
                let mut keys = BatchKeys::default();
                let plain = decompressor.uncompressed_record_bytes(&header, &batch, u64::MAX);
                let read = plain.and_then(|plain| keys.parse_records(hasher, &header, plain, None));
                BatchJobResult::Keys(header, read.map(|()| keys))
            }
            BatchJobKind::Filter { slice, selection } => {
                BatchJobResult::Filter(filter_by_key_prefix(&slice, selection, decompressor))
            }
            BatchJobKind::Value(batch, offset) => {
                BatchJobResult::Value(value_at_offset(&batch, offset, decompressor))
            }
        };
        decompressor.shrink_buffers();
        BatchChecked {
            id: self.id,
            result,
        }
    }
}

/// The result of a [`BatchCheck`].
#[derive(Debug)]
pub struct BatchChecked {
    pub(crate) id: BatchJobId,
    pub(crate) result: BatchJobResult,
}

#[derive(Debug)]
pub(crate) enum BatchJobResult {
    Request(ProduceRequest, ValidationResults),
    Keys(BatchHeader, Result<BatchKeys, BatchError>),
    Filter(FilterResult),
    Value(Option<Bytes>),
}

/// The validation results for the compressed and the large batches of a Produce request.
#[derive(Debug, Default)]
pub(crate) struct ValidationResults {
    is_validated: bool,
    /// The validation errors, sorted by the index of their batch in the request.
    batch_errors: Vec<(usize, BatchError)>,
    /// The hashed keys of batches that have conditions or must be indexed, sorted by batch index.
    keys_per_batch: Vec<(usize, BatchKeys)>,
    key_count: usize,
    /// The indexes of the batches without any value, ascending.
    tombstone_batches: Vec<usize>,
}

impl ValidationResults {
    pub(crate) fn new_for_validation() -> Self {
        Self {
            is_validated: true,
            ..Self::default()
        }
    }

    /// Validates one batch and records the result. Returns the number of bytes decompressed.
    pub(crate) fn validate_batch(
        &mut self,
        (rules, key_rules, rights): (BatchRules, KeyValidationRules, Option<&KeyRights>),
        (place, batch): (usize, &mut Bytes),
        bytes_max: u64,
        decompressor: &mut Decompressor,
    ) -> Result<u64, BatchError> {
        let checked = rules
            .validate_batch(batch, bytes_max, decompressor)
            .and_then(|checked| {
                let header = BatchHeader::parse(batch)?;
                if is_checked_ahead(header.codec(), header.count)
                    && (checked.has_condition_headers || key_rules.should_index_keys)
                {
                    let mut keys = BatchKeys::default();
                    let limit = KEYS_AND_CONDITIONS_MAX - self.key_count;
                    let plain =
                        decompressor.uncompressed_record_bytes(&header, batch, bytes_max)?;
                    keys.parse_records(key_rules.hasher, &header, plain, Some(limit))?;
                    self.key_count += keys.len();
                    self.keys_per_batch.push((place, keys));
                }
                self.tombstone_batches
                    .extend(checked.has_only_tombstones.then_some(place));
                Ok(checked.uncompressed_bytes)
            });
        match &checked {
            Err(fault) => self.batch_errors.push((place, fault.clone())),
            Ok(_) if key_rules.has_record_checks() || rights.is_some() => {
                let count_max = RECORD_ERRORS_MAX
                    .saturating_sub(self.batch_errors.len())
                    .max(1);
                let refused = key_rules
                    .record_errors(batch, rights, decompressor)
                    .take(count_max);
                self.batch_errors
                    .extend(refused.map(|fault| (place, fault)));
            }
            Ok(_) => {}
        }
        checked
    }

    /// Returns the memory of the hashed keys, which can be far more than the size of the request.
    #[inline]
    pub(crate) fn memory_bytes(&self) -> usize {
        let batches = self.keys_per_batch.iter();
        batches.map(|(_, keys)| keys.memory_bytes()).sum()
    }

    #[inline]
    pub(crate) fn has_only_tombstones(&self, place: usize) -> bool {
        self.tombstone_batches.binary_search(&place).is_ok()
    }

    pub(crate) fn keys_for_batch(&self, place: usize) -> Option<&BatchKeys> {
        let at = self
            .keys_per_batch
            .binary_search_by_key(&place, |(place, _)| *place)
            .ok()?;
        Some(&self.keys_per_batch[at].1)
    }

    /// Returns the validation errors of the batch at index `place` in the request.
    ///
    /// # Panics
    /// Panics if the request was not validated, because the batch would be appended unchecked.
    pub(crate) fn errors_for_batch(&self, place: usize) -> impl Iterator<Item = BatchError> {
        assert!(self.is_validated, "a compressed batch without a check");
        let first = self
            .batch_errors
            .partition_point(|(faulty, _)| *faulty < place);
        let own = self.batch_errors[first..]
            .iter()
            .take_while(move |(faulty, _)| *faulty == place);
        own.map(|(_, fault)| fault.clone())
    }
}

/// The requirements that produced batches must meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchRules {
    /// The maximum decompressed size of a batch's records, in bytes.
    pub bytes_max: u64,
    /// Whether batches must be readable by Kafka's Raft nodes.
    pub for_kraft: bool,
}

impl BatchRules {
    /// Returns whether a batch is large, or needs decompression or rewriting.
    #[inline(always)]
    fn must_validate(self, header: &BatchHeader) -> bool {
        self.for_kraft
            || is_checked_ahead(header.codec(), header.count)
            || lacks_max_timestamp(header)
    }

    /// Returns `false` only if [`Self::batches_to_validate`] would return no batch.
    #[inline]
    pub(crate) fn may_have_batch_to_validate(self, request: &ProduceRequest) -> bool {
        request.topic_data.iter().any(|topic| {
            topic.partition_data.iter().any(|partition| {
                let header = partition
                    .records
                    .as_deref()
                    .and_then(BatchHeader::read_unchecked);
                header.is_some_and(|header| self.must_validate(&header))
            })
        })
    }

    /// Returns the batches that must be validated, with their indexes in the request.
    /// Batches with an invalid header are skipped, because they are rejected later.
    pub(crate) fn batches_to_validate(
        self,
        request: &mut ProduceRequest,
    ) -> impl Iterator<Item = (usize, &mut Bytes)> {
        let topics = request.topic_data.iter_mut();
        let batches = topics.flat_map(|topic| &mut topic.partition_data);
        batches.enumerate().filter_map(move |(place, partition)| {
            let batch = partition.records.as_mut()?;
            let header = BatchHeader::parse(batch).ok()?;
            self.must_validate(&header).then_some((place, batch))
        })
    }

    /// Validates a batch's records, and rewrites the batch if the log needs a different form.
    fn validate_batch(
        self,
        batch: &mut Bytes,
        bytes_max: u64,
        decompressor: &mut Decompressor,
    ) -> Result<CheckedRecords, BatchError> {
        if !self.for_kraft {
            let header = BatchHeader::parse(batch)?;
            let is_compressed = header.codec() != Codec::None;
            let bytes_max = if is_compressed { bytes_max } else { u64::MAX };
            let checked = decompressor.validate_and_summarize(batch, bytes_max)?;
            if lacks_max_timestamp(&header) {
                *batch = with_max_timestamp(batch, decompressor)?.into();
            }
            return Ok(checked);
        }
        let readable = for_kraft(batch, bytes_max, decompressor)?;
        *batch = readable.into();
        // A converted batch has no record headers, and therefore no conditions.
        Ok(CheckedRecords {
            uncompressed_bytes: batch.len() as u64,
            has_condition_headers: false,
            has_only_tombstones: false,
        })
    }
}

/// Returns whether the records of a batch are checked and hashed before its turn to be appended,
/// because that takes long.
#[inline(always)]
pub(crate) fn is_checked_ahead(codec: Codec, count: i32) -> bool {
    codec != Codec::None || count.unsigned_abs() as usize > KEYS_PER_STEP
}

pub(crate) fn lacks_max_timestamp(header: &BatchHeader) -> bool {
    header.max_timestamp < header.base_timestamp
}

impl KeyValidationRules {
    pub(crate) fn has_record_checks(&self) -> bool {
        self.requires_record_keys || self.record_filter.is_some()
    }

    /// Returns an error for each record that breaks these rules or exceeds the sender's `rights`,
    /// up to `RECORD_ERRORS_MAX`.
    pub(crate) fn record_errors<'a>(
        self,
        batch: &'a [u8],
        rights: Option<&KeyRights>,
        decompressor: &'a mut Decompressor,
    ) -> impl Iterator<Item = BatchError> + use<'a> {
        let denied = rights.and_then(|rights| find_denied_record(batch, rights, decompressor));
        let is_checked = denied.is_none() && self.has_record_checks();
        let records = is_checked.then(|| decompressor.records(batch));
        let records = records.into_iter().flatten().flatten().flatten();
        let faults = (0..).zip(records).filter_map(move |(index, record)| {
            let fault = if self.requires_record_keys && record.key.is_none() {
                "it has no key, and the log keeps the latest record of each key \
                 (cleanup.policy=compact)"
            } else {
                self.record_filter
                    .is_some_and(|admits| !admits(&record))
                    .then_some(RECORD_REJECTED_MESSAGE)?
            };
            Some(BatchError::Record { index, fault })
        });
        denied.into_iter().chain(faults).take(RECORD_ERRORS_MAX)
    }
}
