//! CPU-heavy jobs for worker threads: validating produced batches, hashing keys and filtering
//! records.

use super::batch_keys::{BatchKeys, ENTRIES_MAX, KeyHasher};
use super::prefix_filter::{Filtered, filter};
use bytes::Bytes;
use quorate_format::{
    BatchError, BatchHeader, CheckedRecords, Codec, Decompressor, for_kraft, with_max_timestamp,
};
use quorate_raft::Offset;
use quorate_wire::produce::ProduceRequest;

/// Decompression budget per request, as a multiple of the per-batch limit. With 2, one oversized
/// batch does not cause the others to fail.
const BATCHES_PER_REQUEST: u64 = 2;

/// Maximum number of invalid records per batch that a response lists.
const REPORTED_RECORDS_MAX: usize = 100;

/// Identifies a job that was passed to a worker thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct CheckId(pub(crate) u64);

/// A predicate that decides whether a state machine accepts a record from a Kafka producer.
pub type Admits = fn(&quorate_format::Record<'_>) -> bool;

/// The error message for a record that the state machine does not accept.
pub(crate) const NOT_ADMITTED: &str = "the log belongs to a state machine that does not admit \
    this record. Write through the application that runs the nodes";

/// The rules for checking and hashing the keys of a batch.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct KeyRules {
    /// Whether every record must have a key.
    pub(crate) needs_keys: bool,
    pub(crate) admits: Option<Admits>,
    pub(crate) is_indexed: bool,
    pub(crate) hasher: KeyHasher,
}

/// A batch validation, key hashing or filter job for a worker thread.
#[derive(Debug)]
pub struct BatchCheck {
    pub(crate) id: CheckId,
    pub(crate) task: CheckTask,
}

#[derive(Debug)]
pub(crate) enum CheckTask {
    /// Validate the batches of a Produce request.
    Request(ProduceRequest, BatchRules, KeyRules),
    /// Hash the keys of a stored batch for the key index.
    Keys(BatchHeader, Bytes, KeyHasher),
    /// Select the records with a key prefix from a slice of the log.
    Filter {
        slice: Vec<Bytes>,
        from: Offset,
        prefix: Bytes,
    },
}

impl BatchCheck {
    /// Returns whether this is a filter job for a reader. Such jobs must not delay the validation
    /// of appends.
    #[doc(hidden)]
    #[must_use]
    pub fn is_for_reader(&self) -> bool {
        matches!(self.task, CheckTask::Filter { .. })
    }

    /// Runs the job, which can take a few hundred milliseconds.
    #[must_use]
    pub fn run(self, decompressor: &mut Decompressor) -> BatchChecked {
        let result = match self.task {
            CheckTask::Request(mut request, rules, keys) => {
                let mut left = rules.bytes_max.saturating_mul(BATCHES_PER_REQUEST);
                let mut validation = ValidationResults::begun();
                for (place, batch) in rules.batches(&mut request) {
                    let allowed = left.min(rules.bytes_max);
                    let checked =
                        validation.check((rules, keys), (place, batch), allowed, decompressor);
                    left = left.saturating_sub(checked.unwrap_or(allowed));
                }
                CheckResult::Request(request, validation)
            }
            CheckTask::Keys(header, batch, hasher) => {
                let mut keys = BatchKeys::default();
                let plain = decompressor.plain(&header, &batch, u64::MAX);
                let read = plain.and_then(|plain| keys.read(hasher, &header, plain, None));
                CheckResult::Keys(header, read.map(|()| keys))
            }
            CheckTask::Filter {
                slice,
                from,
                prefix,
            } => CheckResult::Filter(filter(&slice, from, &prefix, decompressor)),
        };
        decompressor.shrink();
        BatchChecked {
            id: self.id,
            result,
        }
    }
}

/// The result of a [`BatchCheck`].
#[derive(Debug)]
pub struct BatchChecked {
    pub(crate) id: CheckId,
    pub(crate) result: CheckResult,
}

#[derive(Debug)]
pub(crate) enum CheckResult {
    Request(ProduceRequest, ValidationResults),
    Keys(BatchHeader, Result<BatchKeys, BatchError>),
    Filter(Filtered),
}

/// The validation results for the compressed batches of a Produce request.
#[derive(Debug, Default)]
pub(crate) struct ValidationResults {
    are_known: bool,
    /// The validation errors, sorted by the index of their batch in the request.
    faults: Vec<(usize, BatchError)>,
    /// The hashed keys of batches that have conditions or must be indexed, sorted by batch index.
    keys: Vec<(usize, BatchKeys)>,
    key_count: usize,
}

impl ValidationResults {
    pub(crate) fn begun() -> Self {
        Self {
            are_known: true,
            ..Self::default()
        }
    }

    /// Validates one batch and records the result. Returns the number of bytes decompressed.
    pub(crate) fn check(
        &mut self,
        (rules, key_rules): (BatchRules, KeyRules),
        (place, batch): (usize, &mut Bytes),
        bytes_max: u64,
        decompressor: &mut Decompressor,
    ) -> Result<u64, BatchError> {
        let checked = rules
            .check(batch, bytes_max, decompressor)
            .and_then(|checked| {
                let header = BatchHeader::parse(batch)?;
                if header.codec() != Codec::None && (checked.has_conditions || key_rules.is_indexed)
                {
                    let mut keys = BatchKeys::default();
                    let limit = ENTRIES_MAX - self.key_count;
                    let plain = decompressor.plain(&header, batch, bytes_max)?;
                    keys.read(key_rules.hasher, &header, plain, Some(limit))?;
                    self.key_count += keys.len();
                    self.keys.push((place, keys));
                }
                Ok(checked.bytes)
            });
        match &checked {
            Err(fault) => self.faults.push((place, fault.clone())),
            Ok(_) if key_rules.has_any() => {
                let refused = key_rules.record_errors(batch, decompressor);
                self.faults.extend(refused.map(|fault| (place, fault)));
            }
            Ok(_) => {}
        }
        checked
    }

    pub(crate) fn keys_of(&self, place: usize) -> Option<&BatchKeys> {
        let at = self
            .keys
            .binary_search_by_key(&place, |(place, _)| *place)
            .ok()?;
        Some(&self.keys[at].1)
    }

    /// Returns the validation errors of the batch at index `place` in the request.
    ///
    /// # Panics
    /// Panics if the request was not validated, because the batch would be appended unchecked.
    pub(crate) fn of(&self, place: usize) -> impl Iterator<Item = BatchError> {
        assert!(self.are_known, "a compressed batch without a check");
        let first = self.faults.partition_point(|(faulty, _)| *faulty < place);
        let own = self.faults[first..]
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
    /// Returns the batches that need decompression or rewriting, with their indexes in the request.
    /// Batches with an invalid header are skipped, because they are rejected later.
    pub(crate) fn batches(
        self,
        request: &mut ProduceRequest,
    ) -> impl Iterator<Item = (usize, &mut Bytes)> {
        let topics = request.topic_data.iter_mut();
        let batches = topics.flat_map(|topic| &mut topic.partition_data);
        batches.enumerate().filter_map(move |(place, partition)| {
            let batch = partition.records.as_mut()?;
            let header = BatchHeader::parse(batch).ok()?;
            (self.for_kraft || header.codec() != Codec::None || lacks_max_timestamp(&header))
                .then_some((place, batch))
        })
    }

    /// Validates a batch's records, and rewrites the batch if the log needs a different form.
    fn check(
        self,
        batch: &mut Bytes,
        bytes_max: u64,
        decompressor: &mut Decompressor,
    ) -> Result<CheckedRecords, BatchError> {
        if !self.for_kraft {
            let checked = decompressor.inspect(batch, bytes_max)?;
            if lacks_max_timestamp(&BatchHeader::parse(batch)?) {
                *batch = with_max_timestamp(batch, decompressor)?.into();
            }
            return Ok(checked);
        }
        let readable = for_kraft(batch, bytes_max, decompressor)?;
        *batch = readable.into();
        // A converted batch has no record headers, and therefore no conditions.
        Ok(CheckedRecords {
            bytes: batch.len() as u64,
            has_conditions: false,
        })
    }
}

pub(crate) fn lacks_max_timestamp(header: &BatchHeader) -> bool {
    header.max_timestamp < header.base_timestamp
}

impl KeyRules {
    pub(crate) fn has_any(&self) -> bool {
        self.needs_keys || self.admits.is_some()
    }

    /// Returns an error for each record that breaks these rules, up to `REPORTED_RECORDS_MAX`.
    pub(crate) fn record_errors<'a>(
        self,
        batch: &'a [u8],
        decompressor: &'a mut Decompressor,
    ) -> impl Iterator<Item = BatchError> {
        let records = decompressor.records(batch).into_iter().flatten().flatten();
        let faults = (0..).zip(records).filter_map(move |(index, record)| {
            let fault = if self.needs_keys && record.key.is_none() {
                "it has no key, and the log keeps the latest record of each key \
                 (cleanup.policy=compact)"
            } else {
                self.admits
                    .is_some_and(|admits| !admits(&record))
                    .then_some(NOT_ADMITTED)?
            };
            Some(BatchError::Record { index, fault })
        });
        faults.take(REPORTED_RECORDS_MAX)
    }
}
