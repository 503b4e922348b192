//! Writes and reads by key. Many tasks can share these calls.

use super::Client;
use crate::entries::{Entry, Lookup, TOO_LARGE, Write, batch_of, check_key};
use crate::key_error::KeyError;
use crate::pipeline::{Append, Class};
use bytes::Bytes;
use quorate_format::{BATCH_BYTES_MAX, BatchError, BatchHeader, Decompressor};
use quorate_raft::{Epoch, Offset};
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
        let append = Append::new(batch)?;
        let class = match append.has_conditions {
            true => Class::Keyed,
            false => Class::Ordered,
        };
        self.pipelines.write(class, append, Instant::now()).await
    }

    /// Appends like [`Self::append`], but a refusal keeps every later append of this client from
    /// being stored. The log then has no gap in the caller's input.
    #[doc(hidden)]
    pub async fn append_or_stop(&self, batch: Bytes) -> Result<Offset, KeyError> {
        let mut append = Append::new(batch)?;
        append.stops_on_failure = true;
        self.pipelines
            .write(Class::Ordered, append, Instant::now())
            .await
    }

    /// Stores `writes` atomically at consecutive offsets, and returns the first offset. Concurrent
    /// calls can be stored in any order, and do not wait behind plain appends.
    ///
    /// # Errors
    /// [`KeyError::ConditionFailed`] identifies the failed write and the key's actual offset. See
    /// also [`Self::append`].
    pub async fn write(&self, writes: &[Write]) -> Result<Offset, KeyError> {
        self.write_with(writes.iter().map(Write::size).sum(), || writes)
            .await
    }

    /// Stores the writes that `make` returns, once there is memory for their `size` bytes.
    async fn write_with<W: AsRef<[Write]>>(
        &self,
        size: usize,
        make: impl FnOnce() -> W,
    ) -> Result<Offset, KeyError> {
        if size > BATCH_BYTES_MAX {
            return Err(TOO_LARGE);
        }
        let began = Instant::now();
        let reserved = self.pipelines.reserve(size).await?;
        let mut append = encode(make().as_ref())?;
        append.reserved = Some(reserved);
        self.pipelines.write(Class::Keyed, append, began).await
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
        let (key, value) = (key.as_ref(), value.as_ref());
        let size = key.len() + value.len();
        self.write_with(size, || [Write::put(key, value)]).await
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
        Ok(self.get_with_epoch(key).await?.0)
    }

    /// Reads a key, and also returns the epoch of the leader that responded.
    pub(super) async fn get_with_epoch(&self, key: &[u8]) -> Result<(Lookup, Epoch), KeyError> {
        check_key(key)?;
        let key = Bytes::copy_from_slice(key);
        let found = self.pipelines.get(Some(key.clone())).await?;
        let offset = found.offset;
        let value = match found.value {
            Some(batch) if found.is_batch => Some(value_at(&batch, offset)?),
            // A copy, so that the caller does not keep the buffer of the connection.
            value => value.as_deref().map(Bytes::copy_from_slice),
        };
        let lookup = Lookup {
            entry: value.map(|value| Entry { key, value, offset }),
            end: found.end,
        };
        Ok((lookup, found.leader_epoch))
    }
}

fn encode(writes: &[Write]) -> Result<Append, KeyError> {
    let mut append = Append::new(batch_of(writes)?)?;
    // A full log still accepts a batch of nothing but tombstones.
    if writes.iter().all(Write::is_delete) {
        append.prevent_merging();
    }
    Ok(append)
}

fn value_at(batch: &[u8], offset: Offset) -> Result<Bytes, BatchError> {
    BatchHeader::parse_whole(batch)?;
    for record in Decompressor::new().records(batch)? {
        let record = record?;
        if let Some(value) = record.value.filter(|_| record.offset == offset) {
            return Ok(Bytes::copy_from_slice(value));
        }
    }
    Err(BatchError::Field {
        field: "offset of the key",
        value: offset.0,
    })
}
