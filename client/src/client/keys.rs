//! Writes and reads by key. Many tasks can share these calls.

use super::Client;
use crate::appender::Appender;
use crate::entries::{Lookup, WRITE_TOO_LARGE_ERROR, Write};
use crate::key_error::KeyError;
use crate::pipeline::{Append, ReadPriority, WriteClass};
use bytes::Bytes;
use quorate_format::BATCH_BYTES_MAX;
use quorate_raft::Offset;
use std::sync::Arc;
use tokio::time::Instant;

impl Client {
    /// Appends the records of a [`batch`](crate::batch) atomically and exactly once. Returns the
    /// offset of the first, after the commit.
    ///
    /// Appends without conditions are stored in the order in which their futures are first polled.
    /// This holds across failovers, for all clones of the client on one runtime. Appends that are
    /// waiting at the same time are sent together, so make many calls at once for a high rate.
    ///
    /// # Errors
    /// Only [`KeyError::Unknown`] leaves open whether the batch is stored.
    pub async fn append(&self, batch: Bytes) -> Result<Offset, KeyError> {
        let (append, has_conditions) = Append::from_batch(batch)?;
        let class = if has_conditions {
            WriteClass::Keyed
        } else {
            WriteClass::Ordered
        };
        self.pipelines.write(class, append, Instant::now())?.await
    }

    /// Creates an [`Appender`], the fastest way for one task to append a stream of records.
    pub fn appender(&self) -> Appender {
        Appender::new(Arc::clone(&self.pipelines))
    }

    /// Stores `writes` atomically at consecutive offsets, and returns the first offset. Concurrent
    /// calls can be stored in any order, and do not wait behind plain appends.
    ///
    /// # Errors
    /// [`KeyError::ConditionFailed`] identifies the failed write and the key's actual offset. See
    /// also [`Self::append`].
    pub async fn write(&self, writes: &[Write]) -> Result<Offset, KeyError> {
        self.encode_and_write(writes.iter().map(Write::size).sum(), || {
            Append::from_writes(writes)
        })
        .await
    }

    /// Stores the batch that `encode` returns, once there is memory for its `size` bytes.
    async fn encode_and_write(
        &self,
        size: usize,
        encode: impl FnOnce() -> Result<Append, KeyError>,
    ) -> Result<Offset, KeyError> {
        if size > BATCH_BYTES_MAX {
            return Err(WRITE_TOO_LARGE_ERROR);
        }
        let began = Instant::now();
        let reserved = self.pipelines.reserve_encoding_memory(size).await?;
        let mut append = encode()?;
        append.memory_permit = Some(reserved);
        self.pipelines
            .write(WriteClass::Keyed, append, began)?
            .await
    }

    /// Sets the value of a key, without a condition.
    ///
    /// # Errors
    /// See [`Self::append`].
    pub async fn put(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<Offset, KeyError> {
        let key = key.as_ref();
        let value = value.as_ref();
        let size = key.len() + value.len();
        self.encode_and_write(size, || Append::from_put(key, value))
            .await
    }

    /// Deletes a key unconditionally. Succeeds even if the key does not exist.
    ///
    /// # Errors
    /// See [`Self::append`].
    pub async fn delete(&self, key: impl AsRef<[u8]>) -> Result<Offset, KeyError> {
        self.write(&[Write::delete(key)]).await
    }

    /// Reads a key. The result reflects all writes acknowledged before the call.
    ///
    /// # Errors
    /// Fails if the quorum lacks `conditions=on`, or no leader responds before the deadline.
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Lookup, KeyError> {
        let key = key.as_ref();
        Ok(self
            .pipelines
            .lookup_key(ReadPriority::Ordinary, key)
            .await?
            .0)
    }
}
