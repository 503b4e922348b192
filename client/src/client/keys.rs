//! Writes and reads by key. Many tasks can share these calls.

use super::Client;
use super::pipeline::Request;
use crate::entries::{Entry, Lookup, Write, batch_of, check_key};
use crate::key_error::KeyError;
use bytes::Bytes;
use quorate_format::{BatchError, BatchHeader, Decompressor};
use quorate_raft::Offset;

impl Client {
    /// Appends a record batch exactly once. Returns its first offset, after the commit.
    ///
    /// # Errors
    /// Only [`KeyError::Unknown`] leaves open whether the batch is stored.
    pub async fn append(&self, batch: Bytes) -> Result<Offset, KeyError> {
        self.call(|reply| Request::Append(batch, reply)).await
    }

    /// Stores `writes` atomically at consecutive offsets, and returns the first offset.
    ///
    /// # Errors
    /// [`KeyError::ConditionFailed`] identifies the failed write and the key's actual offset. See
    /// also [`Self::append`].
    pub async fn write(&self, writes: &[Write]) -> Result<Offset, KeyError> {
        self.append(batch_of(writes)?).await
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
        self.write(&[Write::put(key, value)]).await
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
        check_key(key.as_ref())?;
        let key = Bytes::copy_from_slice(key.as_ref());
        let found = self
            .call(|reply| Request::Get(Some(key.clone()), reply))
            .await?;
        let offset = found.offset;
        let value = match found.value {
            Some(batch) if found.is_batch => Some(value_at(&batch, offset)?),
            // A copy, so that the caller does not keep the buffer of the connection.
            value => value.as_deref().map(Bytes::copy_from_slice),
        };
        Ok(Lookup {
            entry: value.map(|value| Entry { key, value, offset }),
            end: found.end,
        })
    }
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
