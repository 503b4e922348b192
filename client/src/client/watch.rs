//! Lists and watches keys by their prefix. Both read the log as a consumer does, so the leader
//! keeps no state for them, and commits go first.

use super::Client;
use super::pipeline::Request;
use crate::entries::{Change, Entry, Listing};
use crate::key_error::KeyError;
use crate::records::read_records;
use crate::tries::Tries;
use bytes::Bytes;
use quorate_raft::{ErrorCode, Offset};
use quorate_wire::get_key::GetKeyResponse;
use std::collections::BTreeMap;

/// How long the leader may hold a Fetch, and the records in its response.
const WAIT_MS: i32 = 500;
const BYTES_MAX: i32 = 4 << 20;

/// A list begins again so often, if the leader changes or tombstones expire meanwhile.
const LISTS_MAX: usize = 10;

/// The changes of the keys with a prefix. [`Client::watch`] makes it. It has its own connection.
pub struct Watch {
    client: Client,
    prefix: Vec<u8>,
    position: Offset,
    /// Tombstones before this offset are not needed, also if `position` is lower.
    tombstones_from: Offset,
    /// The start of the log in the first response. Only `cleanup.policy=delete` raises it.
    earliest: Option<Offset>,
}

impl Watch {
    /// The offset from which a later watch goes on without a gap.
    #[must_use]
    pub fn position(&self) -> Offset {
        self.position
    }

    /// Waits for the next changes. They come in order, and those of one batch come together.
    /// On a compacted log, a watch that lags skips values that later ones have replaced.
    ///
    /// # Errors
    /// [`KeyError::ListAgain`] if it could miss a deletion. After other errors, and after a
    /// cancelled call, the next call goes on without a gap.
    pub async fn next(&mut self) -> Result<Vec<Change>, KeyError> {
        loop {
            let changes = self.fetch().await?;
            if !changes.is_empty() {
                return Ok(changes);
            }
        }
    }

    async fn fetch(&mut self) -> Result<Vec<Change>, KeyError> {
        let (from, needed) = (self.position, Some(self.position.max(self.tombstones_from)));
        let fetched = at_leader!(&mut self.client, |session| session
            .fetch(from, WAIT_MS, BYTES_MAX, needed));
        let fetched = fetched.map_err(|error| match error.error_code() {
            Some(ErrorCode::OFFSET_OUT_OF_RANGE) => KeyError::ListAgain(from),
            _ => error.into(),
        })?;
        // That policy removes keys without a tombstone, and may have ended again meanwhile.
        if *self.earliest.get_or_insert(fetched.log_start) < fetched.log_start {
            return Err(KeyError::ListAgain(from));
        }
        let mut changes = Vec::new();
        self.position = read_records(&fetched, from, |record| {
            let key = record.key.filter(|key| key.starts_with(&self.prefix));
            changes.extend(key.map(|key| Change {
                key: Bytes::copy_from_slice(key),
                value: record.value.map(Bytes::copy_from_slice),
                offset: record.offset,
            }));
        })?;
        Ok(changes)
    }
}

impl Client {
    /// Watches the keys with `prefix`, from an offset on or from now on.
    ///
    /// # Errors
    /// As [`Self::get`].
    pub async fn watch(
        &self,
        prefix: impl AsRef<[u8]>,
        from: Option<Offset>,
    ) -> Result<Watch, KeyError> {
        let end = self.offsets().await?.end;
        Ok(self.watch_from(prefix.as_ref(), from.unwrap_or(end), Offset(0)))
    }

    /// The keys with `prefix`. The result has all writes that were acknowledged before the call.
    /// It reads the whole log, and keeps only those keys in memory.
    ///
    /// # Errors
    /// As [`Self::get`].
    pub async fn list(&self, prefix: impl AsRef<[u8]>) -> Result<Listing, KeyError> {
        for _ in 1..LISTS_MAX {
            match self.list_once(prefix.as_ref()).await {
                Err(KeyError::ListAgain(_)) => {}
                listed => return listed,
            }
        }
        self.list_once(prefix.as_ref()).await
    }

    async fn list_once(&self, prefix: &[u8]) -> Result<Listing, KeyError> {
        let mut log = self.offsets().await?;
        let mut watch = self.watch_from(prefix, log.earliest, log.tombstones_from);
        let mut entries = BTreeMap::new();
        loop {
            while watch.position < log.latest {
                for Change { key, value, offset } in watch.fetch().await? {
                    match value {
                        Some(value) => entries.insert(key.clone(), Entry { key, value, offset }),
                        None => entries.remove(&key),
                    };
                }
            }
            let (end, epoch) = (watch.position.max(log.end), log.leader_epoch);
            log = self.offsets().await?;
            // Another leader may have served another snapshot.
            if log.leader_epoch != epoch {
                return Err(KeyError::ListAgain(end));
            }
            // A newer snapshot lacks the records that those after `end` replace.
            if log.snapshot_end <= end {
                return Ok(Listing {
                    entries: entries.into_values().collect(),
                    end,
                });
            }
        }
    }

    fn watch_from(&self, prefix: &[u8], position: Offset, tombstones_from: Offset) -> Watch {
        Watch {
            client: self.clone(),
            prefix: prefix.to_vec(),
            position,
            tombstones_from,
            earliest: None,
        }
    }

    async fn offsets(&self) -> Result<GetKeyResponse, KeyError> {
        self.call(|reply| Request::Get(None, reply)).await
    }
}
