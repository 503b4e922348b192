//! Lists keys by prefix.
//!
//! A list is a series of Fetches that carry the prefix, so a node keeps no state for it and can
//! prioritize commits. The leader first names the end of the log, which makes the list
//! linearizable. Any node can then serve any of the Fetches, and `consistency` decides when the
//! result is complete.
//!
//! The records arrive in log order. A limited list therefore keeps the lowest keys that it has seen
//! so far, and tells the node from which key on it needs nothing any more.

use super::Client;
use crate::cursor::LogCursor;
use crate::entries::{Change, Entry, Listing};
use crate::key_error::KeyError;
use crate::pipeline::ReadPriority;
use crate::replicas;
use crate::session::{FetchSpec, FetchedRecords};
use bytes::Bytes;
use quorate_types::Offset;
use quorate_wire::fetch::KEY_PREFIX_BYTES_MAX;
use quorate_wire::get_key::GetKeyResponse;
use std::collections::BTreeMap;
use std::future::poll_fn;

/// Maximum number of attempts at a listing, which restarts if tombstones expire, or if the leader
/// that must confirm it is replaced.
const LIST_ATTEMPTS_MAX: usize = 10;

/// The part of a prefix that [`Client::list_with`] returns.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct ListOptions {
    limit: Option<usize>,
    after_key: Option<Bytes>,
    is_keys_only: bool,
}

impl ListOptions {
    /// Returns the options for all entries, with their values.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns only the first `count` entries. [`Listing::has_more`] tells whether there are more.
    pub fn limit(mut self, count: usize) -> Self {
        self.limit = Some(count);
        self
    }

    /// Returns only the keys that sort after `key`. Pass the last key of a page to get the next.
    pub fn after(mut self, key: impl AsRef<[u8]>) -> Self {
        self.after_key = Some(Bytes::copy_from_slice(key.as_ref()));
        self
    }

    /// Leaves all values empty.
    pub fn keys_only(mut self) -> Self {
        self.is_keys_only = true;
        self
    }
}

/// The lowest keys of a list so far.
struct Page<'a> {
    options: &'a ListOptions,
    entries: BTreeMap<Bytes, Entry>,
    entries_max: usize,
    /// The lowest key that was dropped for lack of space. The page is complete below it.
    end_key: Option<Bytes>,
}

impl Page<'_> {
    fn apply(&mut self, Change { key, value, offset }: Change) {
        let after_key = self.options.after_key.as_ref();
        let is_outside = after_key.is_some_and(|after| key <= after)
            || self.end_key.as_ref().is_some_and(|end| key >= end);
        let Some(mut value) = value.filter(|_| !is_outside) else {
            self.entries.remove(&key);
            return;
        };
        if self.options.is_keys_only {
            value = Bytes::new();
        }
        self.entries
            .insert(key.clone(), Entry { key, value, offset });
        if self.entries.len() > self.entries_max {
            self.end_key = self.entries.pop_last().map(|(key, _)| key);
        }
    }

    /// Lets the node leave out the records that this page would ignore.
    fn narrow_filter(&self, cursor: &mut LogCursor) {
        let sendable =
            |key: &Option<Bytes>| key.clone().filter(|key| key.len() <= KEY_PREFIX_BYTES_MAX);
        let filter = &mut cursor.next_fetch.filter;
        filter.after_key = sendable(&self.options.after_key);
        filter.end_key = sendable(&self.end_key);
        filter.omits_values = self.options.is_keys_only;
    }
}

impl Client {
    /// Returns all entries whose key starts with `prefix`. The result reflects all writes
    /// acknowledged before the call. Filtering happens on the server.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// for entry in client.list("jobs/").await?.entries {
    ///     println!("{:?} = {:?}", entry.key, entry.value);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`Self::get`].
    pub async fn list(&self, prefix: impl AsRef<[u8]>) -> Result<Listing, KeyError> {
        self.list_with(prefix, &ListOptions::new()).await
    }

    /// Lists like [`Self::list`], but only a page of the entries, or only their keys.
    ///
    /// Each page is a snapshot of its own. A key that exists during all calls appears exactly once.
    /// If keys were written out of order, each page costs about a whole list, so prefer large ones.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// use quorate_client::ListOptions;
    ///
    /// let mut options = ListOptions::new().limit(1000).keys_only();
    /// loop {
    ///     let page = client.list_with("jobs/", &options).await?;
    ///     page.entries.iter().for_each(|entry| println!("{:?}", entry.key));
    ///     match page.entries.last() {
    ///         Some(last) if page.has_more => options = options.after(&last.key),
    ///         _ => return Ok(()),
    ///     }
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`Self::get`].
    pub async fn list_with(
        &self,
        prefix: impl AsRef<[u8]>,
        options: &ListOptions,
    ) -> Result<Listing, KeyError> {
        let prefix = prefix.as_ref();
        // Successive lists share their connections, because they prefer the same replica.
        let seed = self.connector.shared_replica_seed();
        let list = || self.list_once(prefix, options, ReadPriority::Ordinary, seed);
        for _ in 1..LIST_ATTEMPTS_MAX {
            match list().await {
                Err(KeyError::ListAgain(_)) => {}
                listed => return Ok(listed?.0),
            }
        }
        Ok(list().await?.0)
    }

    /// Lists without starting again after an error. An urgent list fetches on a connection of its
    /// own. Also returns the cursor that has read the list.
    pub(super) async fn list_once(
        &self,
        prefix: &[u8],
        options: &ListOptions,
        class: ReadPriority,
        replica_seed: Option<u64>,
    ) -> Result<(Listing, LogCursor), KeyError> {
        let limit = options.limit.unwrap_or(usize::MAX);
        // The spare entries replace those that are deleted during the scan.
        let mut entries_max = limit.saturating_mul(2).saturating_add(1);
        loop {
            let mut page = Page {
                options,
                entries: BTreeMap::new(),
                entries_max,
                end_key: None,
            };
            let log = self.pipelines.log_offsets(class).await?;
            let mut cursor = LogCursor::for_list(prefix, &log).allow_replicas(replica_seed);
            let end = self.scan(&mut cursor, log, &mut page, class).await?;
            let has_more = page.entries.len() > limit;
            if has_more || page.end_key.is_none() {
                let entries = page.entries.into_values().take(limit).collect();
                let listing = Listing {
                    entries,
                    end,
                    has_more,
                };
                return Ok((listing, cursor));
            }
            entries_max = entries_max.saturating_mul(8);
        }
    }

    /// Applies the log's changes to `page`, and returns the offset at which it equals the log.
    async fn scan(
        &self,
        cursor: &mut LogCursor,
        mut log: GetKeyResponse,
        page: &mut Page<'_>,
        class: ReadPriority,
    ) -> Result<Offset, KeyError> {
        let mut has_skipped = true;
        loop {
            while !cursor.needs_fetch() || !cursor.is_consistent() {
                cursor.aim_at_consistency();
                page.narrow_filter(cursor);
                if let ReadPriority::Urgent = class {
                    poll_fn(|cx| cursor.poll_fetch(cx, &self.connector)).await?;
                } else if cursor.needs_fetch() {
                    cursor.on_fetch_result(self.fetch_for_list(&cursor.next_fetch).await)?;
                }
                for change in cursor.decode_changes()? {
                    page.apply(change);
                }
            }
            cursor.aim_at_consistency();
            let end = cursor.position().max(log.end);
            if !cursor.needs_confirmation() {
                return Ok(end);
            }
            let epoch = log.leader_epoch;
            log = self.pipelines.log_offsets(ReadPriority::Urgent).await?;
            if log.leader_epoch != epoch {
                return Err(KeyError::ListAgain(end));
            }
            // Values overwritten after `end` may be missing, because the first round skips them and
            // a newer snapshot drops them. Later rounds skip nothing, so steady writes cannot
            // prolong them.
            if log.snapshot_end <= end && (!has_skipped || log.latest <= end) {
                return Ok(end);
            }
            has_skipped = false;
            cursor.read_at_least_to(log.latest);
        }
    }

    /// Sends a Fetch of an ordinary list, which shares its connections with the other lists.
    async fn fetch_for_list(&self, spec: &FetchSpec) -> Result<FetchedRecords, KeyError> {
        match replicas::fetch_for_list(&self.connector, spec).await {
            Some(fetched) => Ok(fetched),
            None => self.pipelines.fetch(spec.clone()).await,
        }
    }
}
