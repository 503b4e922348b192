//! The records of one call, which are a caller's batch, writes by key or an appender's chunk.

use super::chunk::Chunk;
use super::form::Form;
use super::queue::Request;
use crate::entries::{TOO_LARGE, Write, batch_of, check_key};
use crate::key_error::KeyError;
use crate::records::{builder_with, unix_ms};
use bytes::Bytes;
use quorate_format::{
    BATCH_BYTES_MAX, BATCH_HEADER_BYTES, BatchBuilder, BatchHeader, Codec, NewRecord,
    inspect_produced, keyed_records,
};
use quorate_raft::Offset;
use tokio::sync::OwnedSemaphorePermit;

pub(crate) struct Append {
    /// The records. A batch that the client has encoded gets its CRC only with its producer id.
    pub(super) batch: Bytes,
    pub(super) count: i32,
    /// The index of the first record in the batch with which the call was last sent.
    pub(super) first_index: i32,
    pub(super) form: Form,
    /// The memory reserved for the batch, if it holds writes by key.
    pub(crate) reserved: Option<OwnedSemaphorePermit>,
    /// The link to the appender, if the records come from one.
    pub(super) chunk: Option<Box<Chunk>>,
}

impl Append {
    /// Checks a caller's batch. Also returns whether the batch has conditions.
    pub(crate) fn of_batch(batch: Bytes) -> Result<(Self, bool), KeyError> {
        let Ok((info, has_conditions)) = inspect_produced(&batch) else {
            check_shape(&batch).map_err(KeyError::Invalid)?;
            return Ok((Self::new(batch, 0, Form::Verbatim), false));
        };
        let form = if info.producer_id >= 0 {
            Form::Verbatim
        } else if has_conditions || info.codec != Codec::None {
            Form::Alone
        } else if has_keys(&batch)? {
            Form::Keyed
        } else {
            Form::Keyless
        };
        Ok((Self::new(batch, info.count, form), has_conditions))
    }

    pub(crate) fn of_writes(writes: &[Write]) -> Result<Self, KeyError> {
        // A full log still accepts a batch of nothing but tombstones.
        let is_alone =
            writes.iter().all(Write::is_delete) || writes.iter().any(Write::has_conditions);
        let form = if is_alone { Form::Alone } else { Form::Keyed };
        Ok(Self::of_builder(batch_of(writes)?, form))
    }

    pub(crate) fn of_put(key: &[u8], value: &[u8]) -> Result<Self, KeyError> {
        check_key(key)?;
        let builder = builder_with(NewRecord {
            key: Some(key),
            ..NewRecord::value(unix_ms(), value)
        });
        if builder.size() > BATCH_BYTES_MAX {
            return Err(TOO_LARGE);
        }
        Ok(Self::of_builder(builder, Form::Keyed))
    }

    /// Creates the call of an open chunk, which gets its records from [`Self::seal`].
    pub(crate) fn of_chunk(chunk: Chunk) -> Self {
        Self {
            chunk: Some(Box::new(chunk)),
            ..Self::new(Bytes::new(), 0, Form::Alone)
        }
    }

    fn of_builder(builder: BatchBuilder, form: Form) -> Self {
        let count = builder.count();
        Self::new(builder.build_without_crc().into(), count, form)
    }

    fn new(batch: Bytes, count: i32, form: Form) -> Self {
        Self {
            batch,
            count,
            first_index: 0,
            form,
            reserved: None,
            chunk: None,
        }
    }

    /// Takes the records out of the call's chunk, if that is still open.
    pub(super) fn seal(&mut self) {
        if let Some(open) = self.chunk.as_mut().and_then(|chunk| chunk.seal()) {
            *self = Self {
                chunk: self.chunk.take(),
                ..Self::of_builder(open.builder, open.form)
            };
        }
    }

    /// Returns the codec with which the client has yet to compress the records.
    pub(super) fn codec(&self) -> Codec {
        self.chunk.as_ref().map_or(Codec::None, |chunk| chunk.codec)
    }

    /// Returns whether the call has several records that were pushed separately.
    pub(super) fn is_divisible(&self) -> bool {
        self.chunk.is_some() && self.count > 1
    }

    /// Replaces a divisible call with one for each record.
    pub(super) fn split(self) -> Vec<Self> {
        let chunks = self.chunk.expect("only a chunk is divisible").split();
        let single = |(builder, chunk)| Self {
            chunk: Some(Box::new(chunk)),
            ..Self::of_builder(builder, Form::Alone)
        };
        BatchBuilder::split(&self.batch)
            .zip(chunks)
            .map(single)
            .collect()
    }
}

impl Request<Offset> for Append {
    fn on_detached_result(self, result: Result<Offset, KeyError>) {
        let mut chunk = self.chunk.expect("only a chunk is detached");
        chunk.receipt.finish(result);
    }
}

/// Returns whether a record of a valid, uncompressed batch has a key.
fn has_keys(batch: &[u8]) -> Result<bool, KeyError> {
    let header = BatchHeader::parse(batch)?;
    let mut records = keyed_records(&header, &batch[BATCH_HEADER_BYTES..]).map_while(Result::ok);
    Ok(records.any(|record| record.key.is_some()))
}

/// Rejects the mistakes that the leader could not explain any better.
fn check_shape(batch: &[u8]) -> Result<(), &'static str> {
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
