//! Lists and watches keys by prefix.
//!
//! Both are a series of Fetches that carry the prefix, so the leader keeps no state for them and
//! can prioritize commits. The client filters again, because a node may return extra records and
//! older releases ignore the prefix.

use super::Client;
use super::pipeline::Request;
use crate::entries::{Change, Entry, Listing};
use crate::key_error::KeyError;
use crate::records::read_records;
use crate::retry::Retry;
use bytes::Bytes;
use quorate_raft::{ErrorCode, Offset};
use quorate_wire::fetch::{KeyFilter, PREFIX_BYTES_MAX};
use quorate_wire::get_key::GetKeyResponse;
use std::collections::BTreeMap;

/// Maximum long-poll time of a Fetch.
const WAIT_MS: i32 = 500;
const BYTES_MAX: i32 = 4 << 20;

/// Maximum number of attempts at a listing, which restarts if the leader changes or tombstones
/// expire.
const LISTS_MAX: usize = 10;

/// A stream of changes to the keys with a given prefix, created by [`Client::watch`]. Each watch
/// has its own connection.
pub struct Watch {
    client: Client,
    prefix: Vec<u8>,
    filter: KeyFilter,
    /// Long-poll time of the next Fetch.
    wait_ms: i32,
    position: Offset,
    /// Offset below which tombstones are not needed, even if `position` is lower.
    tombstones_from: Offset,
    /// The log start offset in the first response. Only `cleanup.policy=delete` advances the log
    /// start.
    earliest: Option<Offset>,
}

impl Watch {
    /// Returns the offset from which a new watch can resume without missing a change.
    #[must_use]
    pub fn position(&self) -> Offset {
        self.position
    }

    /// Waits for the next changes. They are in log order, and a batch is never split. On a
    /// compacted log, a lagging watch skips overwritten values.
    ///
    /// # Errors
    /// Returns [`KeyError::ListAgain`] if a deletion may have been missed. After any other error or
    /// a cancellation, the next call resumes without a gap.
    pub async fn next(&mut self) -> Result<Vec<Change>, KeyError> {
        loop {
            let changes = self.fetch().await?;
            if !changes.is_empty() {
                return Ok(changes);
            }
        }
    }

    async fn fetch(&mut self) -> Result<Vec<Change>, KeyError> {
        let (from, needed) = (self.position, self.position.max(self.tombstones_from));
        // A cancelled Fetch loses the progress of its filter. The next ones are short at first, so
        // that the position advances even if the caller cancels each call.
        let wait_ms = std::mem::replace(&mut self.wait_ms, 1);
        let fetched = at_leader!(&mut self.client, |session| session.fetch(
            from,
            wait_ms,
            BYTES_MAX,
            Some((needed, self.filter.clone()))
        ));
        self.wait_ms = (2 * wait_ms).min(WAIT_MS);
        let (fetched, filtered_end) = fetched.map_err(|error| match error.error_code() {
            Some(ErrorCode::OFFSET_OUT_OF_RANGE) => KeyError::ListAgain(from),
            _ => error.into(),
        })?;
        // `cleanup.policy=delete` removes keys without a tombstone, and may have been on only
        // briefly.
        if *self.earliest.get_or_insert(fetched.log_start) < fetched.log_start {
            return Err(KeyError::ListAgain(from));
        }
        let mut changes = Vec::new();
        let read_end = read_records(&fetched, from, |record| {
            let key = record.key.filter(|key| key.starts_with(&self.prefix));
            changes.extend(key.map(|key| Change {
                key: Bytes::copy_from_slice(key),
                value: record.value.map(Bytes::copy_from_slice),
                offset: record.offset,
            }));
        })?;
        self.position = read_end.max(filtered_end);
        Ok(changes)
    }
}

impl Client {
    /// Watches the keys with `prefix`, starting at offset `from`, or at the current end of the log
    /// if it is `None`.
    ///
    /// # Errors
    /// See [`Self::get`].
    pub async fn watch(
        &self,
        prefix: impl AsRef<[u8]>,
        from: Option<Offset>,
    ) -> Result<Watch, KeyError> {
        let end = self.offsets().await?.end;
        Ok(self.watch_from(prefix.as_ref(), from.unwrap_or(end), Offset(0)))
    }

    /// Returns all entries whose key starts with `prefix`. The result reflects all writes
    /// acknowledged before the call. Filtering happens on the leader.
    ///
    /// # Errors
    /// See [`Self::get`].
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
        watch.filter.skips_replaced = true;
        loop {
            watch.filter.wanted_end = log.latest;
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
            // Values overwritten after `end` may be missing, because the first round skips them and
            // a newer snapshot drops them. Later rounds skip nothing, so steady writes cannot
            // prolong them.
            let has_skipped = std::mem::take(&mut watch.filter.skips_replaced);
            if log.snapshot_end <= end && (!has_skipped || log.latest <= end) {
                return Ok(Listing {
                    entries: entries.into_values().collect(),
                    end,
                });
            }
        }
    }

    fn watch_from(&self, prefix: &[u8], position: Offset, tombstones_from: Offset) -> Watch {
        let sent = &prefix[..prefix.len().min(PREFIX_BYTES_MAX)];
        Watch {
            client: self.clone(),
            prefix: prefix.to_vec(),
            filter: KeyFilter {
                prefix: Some(Bytes::copy_from_slice(sent)),
                ..KeyFilter::default()
            },
            wait_ms: WAIT_MS,
            position,
            tombstones_from,
            earliest: None,
        }
    }

    async fn offsets(&self) -> Result<GetKeyResponse, KeyError> {
        self.call(|reply| Request::Get(None, reply)).await
    }
}
