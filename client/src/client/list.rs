//! Lists keys by prefix.
//!
//! A list is a series of Fetches that carry the prefix, so the leader keeps no state for it and can
//! prioritize commits.

use super::Client;
use crate::cursor::LogCursor;
use crate::entries::{Change, Entry, Listing};
use crate::key_error::KeyError;
use crate::pipeline::ReadPriority;
use std::collections::BTreeMap;
use std::future::poll_fn;

/// The time for which the leader may filter records for one Fetch, while other reads wait behind
/// it.
const FILTER_SCAN_MS_MAX: i32 = 100;

/// Maximum number of attempts at a listing, which restarts if the leader changes or tombstones
/// expire.
const LIST_ATTEMPTS_MAX: usize = 10;

impl Client {
    /// Returns all entries whose key starts with `prefix`. The result reflects all writes
    /// acknowledged before the call. Filtering happens on the leader.
    ///
    /// # Errors
    /// See [`Self::get`].
    pub async fn list(&self, prefix: impl AsRef<[u8]>) -> Result<Listing, KeyError> {
        for _ in 1..LIST_ATTEMPTS_MAX {
            match self
                .list_once(prefix.as_ref(), ReadPriority::Ordinary)
                .await
            {
                Err(KeyError::ListAgain(_)) => {}
                listed => return listed,
            }
        }
        self.list_once(prefix.as_ref(), ReadPriority::Ordinary)
            .await
    }

    /// Lists without starting again. An urgent list fetches on a connection of its own.
    pub(super) async fn list_once(
        &self,
        prefix: &[u8],
        class: ReadPriority,
    ) -> Result<Listing, KeyError> {
        let mut log = self.pipelines.log_offsets(class).await?;
        let mut cursor = LogCursor::for_key_prefix(prefix, log.earliest, log.tombstones_from);
        cursor.next_fetch.max_wait_ms = FILTER_SCAN_MS_MAX;
        let mut entries = BTreeMap::new();
        cursor.next_fetch.filter.skips_replaced = true;
        loop {
            cursor.next_fetch.filter.wanted_end = log.latest;
            while !cursor.needs_fetch() || cursor.position() < log.latest {
                if let ReadPriority::Urgent = class {
                    poll_fn(|cx| cursor.poll_fetch(cx, &self.connector)).await?;
                } else if cursor.needs_fetch() {
                    cursor
                        .on_fetch_result(self.pipelines.fetch(cursor.next_fetch.clone()).await)?;
                }
                for Change { key, value, offset } in cursor.decode_changes()? {
                    match value {
                        Some(value) => entries.insert(key.clone(), Entry { key, value, offset }),
                        None => entries.remove(&key),
                    };
                }
            }
            let end = cursor.position().max(log.end);
            let epoch = log.leader_epoch;
            log = self.pipelines.log_offsets(ReadPriority::Urgent).await?;
            // Another leader may have served another snapshot.
            if log.leader_epoch != epoch {
                return Err(KeyError::ListAgain(end));
            }
            // Values overwritten after `end` may be missing, because the first round skips them and
            // a newer snapshot drops them. Later rounds skip nothing, so steady writes cannot
            // prolong them.
            let has_skipped = std::mem::take(&mut cursor.next_fetch.filter.skips_replaced);
            if log.snapshot_end <= end && (!has_skipped || log.latest <= end) {
                return Ok(Listing {
                    entries: entries.into_values().collect(),
                    end,
                });
            }
        }
    }
}
