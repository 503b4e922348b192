//! The records of one call, which are a caller's batch, writes by key or an appender's chunk.

use super::chunk::{Chunk, Fence};
use super::form::MergePolicy;
use super::queue::Request;
use crate::entries::{WRITE_TOO_LARGE_ERROR, Write, build_write_batch, check_key};
use crate::key_error::KeyError;
use crate::records::{builder_with_record, has_header};
use bytes::Bytes;
use quorate_format::wall_clock::unix_ms;
use quorate_format::{
    BATCH_BYTES_MAX, BATCH_HEADER_BYTES, BatchBuilder, BatchHeader, Codec, NewRecord,
    is_condition_header, keyed_records, validate_and_detect_conditions,
};
use quorate_types::Offset;
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;

pub(crate) struct Append {
    /// The records. A batch that the client has encoded gets its CRC only with its producer id.
    pub(super) batch: Bytes,
    pub(super) record_count: i32,
    /// The index of the first record in the batch with which the call was last sent.
    pub(super) index_in_sent_batch: i32,
    pub(super) merge_policy: MergePolicy,
    /// The memory reserved for the batch, if it holds writes by key.
    pub(crate) memory_permit: Option<OwnedSemaphorePermit>,
    /// The link to the appender, if the records come from one.
    pub(super) appender_chunk: Option<Box<Chunk>>,
}

impl Append {
    /// Checks a caller's batch. Also returns whether the batch has conditions.
    pub(crate) fn from_batch(batch: Bytes) -> Result<(Self, bool), KeyError> {
        let Ok((info, needs_check)) = validate_and_detect_conditions(&batch) else {
            validate_batch(&batch).map_err(KeyError::Invalid)?;
            return Ok((Self::new(batch, 0, MergePolicy::Verbatim), false));
        };
        // The leader also checks a TTL, but such a batch keeps its place among the appends.
        let has_conditions = needs_check && has_header(&batch, is_condition_header);
        let form = if info.producer_id >= 0 {
            MergePolicy::Verbatim
        } else if has_conditions || info.codec != Codec::None {
            MergePolicy::Alone
        } else if has_keys(&batch)? {
            MergePolicy::Keyed
        } else {
            MergePolicy::Keyless
        };
        Ok((Self::new(batch, info.count, form), has_conditions))
    }

    pub(crate) fn from_writes(writes: &[Write]) -> Result<Self, KeyError> {
        // A full log still accepts a batch of nothing but tombstones.
        let is_alone =
            writes.iter().all(Write::is_delete) || writes.iter().any(Write::has_conditions);
        let form = if is_alone {
            MergePolicy::Alone
        } else {
            MergePolicy::Keyed
        };
        Ok(Self::from_builder(build_write_batch(writes)?, form))
    }

    pub(crate) fn from_put(key: &[u8], value: &[u8]) -> Result<Self, KeyError> {
        check_key(key)?;
        let builder = builder_with_record(NewRecord {
            key: Some(key),
            ..NewRecord::value(unix_ms(), value)
        });
        if builder.size() > BATCH_BYTES_MAX {
            return Err(WRITE_TOO_LARGE_ERROR);
        }
        Ok(Self::from_builder(builder, MergePolicy::Keyed))
    }

    /// Creates the call of an open chunk, which gets its records from [`Self::seal_chunk`].
    pub(crate) fn from_chunk(chunk: Chunk) -> Self {
        Self {
            appender_chunk: Some(Box::new(chunk)),
            ..Self::new(Bytes::new(), 0, MergePolicy::Alone)
        }
    }

    fn from_builder(builder: BatchBuilder, form: MergePolicy) -> Self {
        let count = builder.count();
        Self::new(builder.build_without_crc().into(), count, form)
    }

    fn new(batch: Bytes, record_count: i32, merge_policy: MergePolicy) -> Self {
        Self {
            batch,
            record_count,
            index_in_sent_batch: 0,
            merge_policy,
            memory_permit: None,
            appender_chunk: None,
        }
    }

    /// Takes the records out of the call's chunk, if that is still open.
    pub(super) fn seal_chunk(&mut self) {
        if let Some(open) = self.appender_chunk.as_mut().and_then(|chunk| chunk.seal()) {
            *self = Self {
                appender_chunk: self.appender_chunk.take(),
                ..Self::from_builder(open.builder, open.merge_policy)
            };
        }
    }

    /// Returns the codec with which the client has yet to compress the records.
    pub(super) fn codec(&self) -> Codec {
        self.appender_chunk
            .as_ref()
            .map_or(Codec::None, |chunk| chunk.codec)
    }

    /// Returns the condition that each batch with these records must carry.
    pub(super) fn fence(&self) -> Option<&Arc<Fence>> {
        self.appender_chunk.as_ref()?.fence.as_ref()
    }

    /// Returns whether the call has several records that were pushed separately.
    pub(super) fn is_splittable(&self) -> bool {
        self.appender_chunk.is_some() && self.record_count > 1
    }

    /// Replaces a divisible call with one for each record.
    pub(super) fn split_per_record(self) -> Vec<Self> {
        let chunks = self
            .appender_chunk
            .expect("only a chunk is divisible")
            .split_per_record();
        let single = |(builder, chunk)| Self {
            appender_chunk: Some(Box::new(chunk)),
            ..Self::from_builder(builder, MergePolicy::Alone)
        };
        BatchBuilder::split(&self.batch)
            .zip(chunks)
            .map(single)
            .collect()
    }
}

impl Request<Offset> for Append {
    fn on_detached_result(self, result: Result<Offset, KeyError>) {
        let mut chunk = self.appender_chunk.expect("only a chunk is detached");
        let cause = result.expect_err("the lane reports stored chunks directly");
        chunk.result_reporter.report_failure(cause);
    }
}

/// Returns whether a record of a valid, uncompressed batch has a key.
fn has_keys(batch: &[u8]) -> Result<bool, KeyError> {
    let header = BatchHeader::parse(batch)?;
    let mut records = keyed_records(&header, &batch[BATCH_HEADER_BYTES..]).map_while(Result::ok);
    Ok(records.any(|record| record.key.is_some()))
}

/// Rejects the mistakes that the leader could not explain any better.
fn validate_batch(batch: &[u8]) -> Result<(), &'static str> {
    if batch.is_empty() {
        Err("the batch has no record. Give at least one")
    } else if batch.len() > BATCH_BYTES_MAX {
        Err("the batch has more than 8 MiB. Append less at once")
    } else if BatchHeader::parse(batch).is_err() {
        Err("these bytes are not a record batch. Wrap a value in batch([value])")
    } else {
        Ok(())
    }
}
