//! Writes and reads by key. Many tasks can share these calls.

use super::Client;
use super::list::ListOptions;
use crate::appender::Appender;
use crate::entries::{Entry, Lookup, WRITE_TOO_LARGE_ERROR, Write, check_key};
use crate::key_error::KeyError;
use crate::pipeline::{Append, ReadPriority, WriteClass};
use crate::renewal::Renewal;
use bytes::Bytes;
use quorate_format::BATCH_BYTES_MAX;
use quorate_types::Offset;
use quorate_wire::renewal::RenewedKey;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The number and the total size of the keys that [`Client::delete_prefix`] deletes in one write.
const DELETED_KEYS_MAX: usize = 100_000;
const DELETED_KEY_BYTES_MAX: usize = 4 << 20;

impl Client {
    /// Appends the records of a [`batch`](crate::batch) atomically and exactly once. Returns the
    /// offset of the first, after the commit.
    ///
    /// Appends without conditions are stored in the order in which their futures are first polled.
    /// This holds across failovers, for all clones of the client on one runtime. Appends that are
    /// waiting at the same time are sent together, so make many calls at once for a high rate.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// let offset = client.append(quorate_client::batch(["hello", "world"])).await?;
    /// println!("hello is at offset {offset}");
    /// # Ok(())
    /// # }
    /// ```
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
        match self.pipelines.write(class, append, Instant::now())?.await {
            Err(error) => Err(Box::pin(self.with_failed_key(error)).await),
            stored => stored,
        }
    }

    /// Finds out which of a record's conditions on other keys has failed, by reading those keys.
    /// Such a condition never holds again, so the key that is named does have another offset.
    async fn with_failed_key(&self, mut error: KeyError) -> KeyError {
        if let KeyError::ConditionFailed(failed) = &mut error {
            for (key, expected) in std::mem::take(&mut failed.candidates) {
                let Ok(found) = self.get(&key).await else {
                    break;
                };
                let offset = found.entry.map(|entry| entry.offset);
                if offset != Some(expected) && (failed.key.is_none() || offset == failed.actual) {
                    failed.key = Some(key);
                    if offset == failed.actual {
                        break;
                    }
                }
            }
        }
        error
    }

    /// Creates an [`Appender`], the fastest way for one task to append a stream of records.
    ///
    /// ```no_run
    /// # use quorate_client::{AppendError, Client};
    /// # async fn example(client: Client) -> Result<(), AppendError> {
    /// let mut appender = client.appender();
    /// for number in 0..1000 {
    ///     appender.push(format!("event {number}")).await?;
    /// }
    /// appender.flush().await
    /// # }
    /// ```
    pub fn appender(&self) -> Appender {
        Appender::new(Arc::clone(&self.pipelines))
    }

    /// Stores `writes` atomically at consecutive offsets, and returns the first offset. Concurrent
    /// calls can be stored in any order, and do not wait behind plain appends.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// use quorate_client::{KeyError, Write};
    ///
    /// // Change two keys together, unless somebody else changes the first one meanwhile.
    /// let found = client.get("db/host").await?;
    /// let writes = [
    ///     Write::put("db/host", "db-2").only_if(found.unchanged()),
    ///     Write::put("db/port", "5432"),
    /// ];
    /// match client.write(&writes).await {
    ///     Ok(offset) => println!("stored at offset {offset}"),
    ///     Err(KeyError::ConditionFailed(_)) => println!("another writer was first"),
    ///     Err(error) => return Err(error),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`KeyError::ConditionFailed`] names the failed write, its key and the actual offset. See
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
        match self
            .pipelines
            .write(WriteClass::Keyed, append, began)?
            .await
        {
            Err(error) => Err(Box::pin(self.with_failed_key(error)).await),
            stored => stored,
        }
    }

    /// Sets the value of a key, without a condition.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// client.put("config/color", "blue").await?;
    /// # Ok(())
    /// # }
    /// ```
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

    /// Restarts the [TTLs](Write::with_ttl) of `keys` without writing a record, and returns a
    /// result for each key, in their order. Each key comes with the offset of its write, so that a
    /// renewal cannot keep the value of a later writer alive.
    ///
    /// One request has up to 4,096 keys or 60 KiB, and more keys take several concurrent requests.
    /// Renewals have their own connection, so they do not wait behind writes or reads.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// let ttl = std::time::Duration::from_secs(60);
    /// let write = quorate_client::Write::put("sessions/7", "alice").with_ttl(ttl);
    /// let offset = client.write(&[write]).await?;
    /// while client.renew(&[("sessions/7", offset)]).await?[0].is_renewed() {
    ///     tokio::time::sleep(ttl / 3).await;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if the quorum lacks `expiry=on`, the user may not write, or no leader responds before
    /// the deadline. Some keys may have been renewed nevertheless. The call is safe to repeat.
    pub async fn renew(
        &self,
        keys: &[(impl AsRef<[u8]>, Offset)],
    ) -> Result<Vec<Renewal>, KeyError> {
        let mut renewed = Vec::with_capacity(keys.len());
        for (key, offset) in keys {
            check_key(key.as_ref())?;
            renewed.push(RenewedKey {
                key: Bytes::copy_from_slice(key.as_ref()),
                offset: *offset,
            });
        }
        self.pipelines.renew(&renewed, Duration::ZERO).await
    }

    /// Deletes a key unconditionally. Succeeds even if the key does not exist.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// client.delete("config/color").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`Self::append`].
    pub async fn delete(&self, key: impl AsRef<[u8]>) -> Result<Offset, KeyError> {
        self.write(&[Write::delete(key)]).await
    }

    /// Deletes the keys that start with `prefix`, and returns their number.
    ///
    /// The call lists the keys and then deletes them, so a key that is created in between remains.
    /// Up to 100,000 keys with up to 4 MiB of names are deleted in one atomic write. More keys take
    /// several writes, in the order of the keys, and readers can see the states between those.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// let count = client.delete_prefix("jobs/2026/").await?;
    /// println!("deleted {count} keys");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if `prefix` is empty. After [`KeyError::Unknown`], some of the keys may be deleted.
    pub async fn delete_prefix(&self, prefix: impl AsRef<[u8]>) -> Result<usize, KeyError> {
        if prefix.as_ref().is_empty() {
            return Err(KeyError::Invalid(
                "the prefix is empty, which would delete all keys. Name a prefix",
            ));
        }
        let keys_only = ListOptions::new().keys_only();
        let entries = self.list_with(prefix, &keys_only).await?.entries;
        let mut deleted_count = 0;
        while deleted_count < entries.len() {
            let deletes = next_deletes(&entries[deleted_count..]);
            match self.write(&deletes).await {
                Err(KeyError::Failed(cause)) if deleted_count > 0 => {
                    return Err(KeyError::Unknown(cause));
                }
                result => result?,
            };
            deleted_count += deletes.len();
        }
        Ok(deleted_count)
    }

    /// Reads a key. The result reflects all writes acknowledged before the call.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// match client.get("config/color").await?.entry {
    ///     Some(entry) => println!("{:?} at offset {}", entry.value, entry.offset),
    ///     None => println!("absent"),
    /// }
    /// # Ok(())
    /// # }
    /// ```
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

/// Returns the deletes of as many of the first `entries` as one write of a prefix takes.
fn next_deletes(entries: &[Entry]) -> Vec<Write> {
    let mut deletes = Vec::new();
    let mut key_bytes = 0;
    for entry in entries.iter().take(DELETED_KEYS_MAX) {
        key_bytes += entry.key.len();
        if key_bytes > DELETED_KEY_BYTES_MAX && !deletes.is_empty() {
            break;
        }
        deletes.push(Write::delete(&entry.key));
    }
    deletes
}
