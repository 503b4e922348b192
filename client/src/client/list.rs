//! Lists keys by prefix.
//!
//! A list is a series of Fetches that carry the prefix, so a node keeps no state for it and can
//! prioritize commits. The leader first names the end of the log, which makes the list
//! linearizable. Any node can then serve any of the Fetches, and `consistency` decides when the
//! result is complete.
//!
//! The records arrive in log order. A limited list therefore keeps the lowest keys that it has seen
//! so far, and tells the node how many it keeps and from which key on it needs nothing any more.

use super::Client;
use crate::cursor::LogCursor;
use crate::entries::{Change, Listing};
use crate::key_error::KeyError;
use crate::pipeline::ReadPriority;
use crate::replicas;
use crate::session::{FetchSpec, FetchedRecords};
use bytes::Bytes;
use quorate_types::Offset;
use quorate_wire::fetch::KEY_PREFIX_BYTES_MAX;
use quorate_wire::get_key::GetKeyResponse;
use std::future::poll_fn;

/// Maximum number of attempts at a listing, which restarts if tombstones expire, or if the leader
/// that must confirm it is replaced.
const LIST_ATTEMPTS_MAX: usize = 10;

/// The size of all keys in a filter. A node closes the connection after a Fetch of over 64 KiB.
const FILTER_BYTES_MAX: usize = 60 << 10;

/// The number of changes below which a list saves too little memory by merging them early.
const CHANGES_BEFORE_FIRST_MERGE: usize = 1 << 16;

/// The part of a prefix that [`Client::list_with`] returns.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct ListOptions {
    limit: Option<usize>,
    after_key: Option<Bytes>,
    is_keys_only: bool,
    bytes_max: Option<usize>,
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

    /// Ends a page early, with at least one entry, once its keys and values have `bytes`.
    #[cfg(feature = "internal")]
    pub fn bytes_max(mut self, bytes: usize) -> Self {
        self.bytes_max = Some(bytes);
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
    /// The sorted entries of the last [`Self::merge`], and then the later changes in log order.
    changes: Vec<Change>,
    /// The number of changes at which they are merged again, so that memory follows the live keys.
    merge_at_count: usize,
    entries_max: usize,
    /// The size of the keys and values in `changes`, and the size at which the page is full.
    bytes: usize,
    bytes_max: usize,
    /// Whether `entries_max` was lowered to what fits `bytes_max`.
    is_cut_by_size: bool,
    /// The key from which entries were dropped for lack of space. The page is complete below it.
    end_key: Option<Bytes>,
    /// Whether a node has left out the keys above those that fill the page.
    has_omitted_keys: bool,
    has_seen_tombstone: bool,
}

impl<'a> Page<'a> {
    fn new(options: &'a ListOptions, entries_max: usize) -> Self {
        Self {
            options,
            changes: Vec::new(),
            merge_at_count: CHANGES_BEFORE_FIRST_MERGE,
            entries_max,
            bytes: 0,
            bytes_max: options.bytes_max.unwrap_or(usize::MAX),
            is_cut_by_size: false,
            end_key: None,
            has_omitted_keys: false,
            has_seen_tombstone: false,
        }
    }

    fn apply(&mut self, mut change: Change) {
        // A node leaves out the keys above those that fill the page. The page must find its end
        // before a tombstone makes room again.
        let is_first_tombstone = change.value.is_none() && !self.has_seen_tombstone;
        self.has_seen_tombstone |= is_first_tombstone;
        let is_large = self.changes.len() >= self.merge_at_count || self.bytes / 2 > self.bytes_max;
        if is_first_tombstone && self.is_overfull() || is_large {
            self.merge();
        }
        let is_outside = (self.options.after_key.as_ref()).is_some_and(|after| change.key <= after)
            || self.end_key.as_ref().is_some_and(|end| change.key >= end);
        if is_outside {
            return;
        }
        if self.options.is_keys_only {
            (change.value, change.ttl) = (change.value.map(|_| Bytes::new()), None);
        }
        self.bytes += size_of_change(&change);
        self.changes.push(change);
    }

    /// Returns whether there are more keys than the page keeps, if no two changes have the same.
    fn is_overfull(&self) -> bool {
        self.changes.len() + usize::from(self.has_omitted_keys) > self.entries_max
    }

    /// Reduces the changes to the entries that the page keeps, in the order of their keys.
    fn merge(&mut self) {
        sort_by_key_stably(&mut self.changes);
        self.changes.dedup_by(|newer, older| {
            let is_same_key = newer.key == older.key;
            if is_same_key {
                std::mem::swap(newer, older);
            }
            is_same_key
        });
        self.changes.retain(|change| change.value.is_some());
        self.bytes = 0;
        let fitting = self
            .changes
            .iter()
            .take(self.entries_max)
            .take_while(|change| {
                let has_room = self.bytes < self.bytes_max;
                self.bytes += if has_room { size_of_change(change) } else { 0 };
                has_room
            });
        let fitting_count = fitting.count();
        if fitting_count < self.changes.len().min(self.entries_max) {
            (self.entries_max, self.is_cut_by_size) = (fitting_count, true);
        }
        if self.is_overfull() {
            self.changes.truncate(self.entries_max);
            let after_last = |last: &Change| [&last.key[..], &[0]].concat().into();
            self.end_key = Some(self.changes.last().map_or(Bytes::new(), after_last));
        }
        self.merge_at_count = CHANGES_BEFORE_FIRST_MERGE.max(4 * self.changes.len());
    }

    /// Lets the node leave out the records that this page would ignore.
    fn narrow_filter(&mut self, cursor: &mut LogCursor) {
        if self.is_overfull() {
            self.merge();
        }
        let has_sent_prefix = cursor.key_prefix_length() <= KEY_PREFIX_BYTES_MAX;
        let mut filter_bytes = cursor.key_prefix_length();
        let mut sendable = |key: &Option<Bytes>| {
            let key = key
                .clone()
                .filter(|key| key.len() <= KEY_PREFIX_BYTES_MAX)?;
            filter_bytes += key.len();
            (filter_bytes <= FILTER_BYTES_MAX).then_some(key)
        };
        let filter = &mut cursor.next_fetch.filter;
        filter.after_key = sendable(&self.options.after_key);
        filter.end_key = sendable(&self.end_key);
        filter.omits_values = self.options.is_keys_only;
        // The node must count only keys that the page counts too.
        let may_limit = has_sent_prefix
            && filter.after_key == self.options.after_key
            && !self.has_seen_tombstone;
        filter.key_limit = self.entries_max.try_into().ok().filter(|_| may_limit);
    }
}

fn size_of_change(change: &Change) -> usize {
    change.key.len() + change.value.as_ref().map_or(0, Bytes::len)
}

/// Sorts first by the 16 bytes after the keys' common prefix. Those decide most comparisons, which
/// then need not look at keys that are scattered in memory.
fn sort_by_key_stably(changes: &mut [Change]) {
    if changes.is_sorted_by_key(|change| &change.key) {
        return;
    }
    let shared_with_first = |change: &Change| {
        let pairs = change.key.iter().zip(&changes[0].key);
        pairs.take_while(|(left, right)| left == right).count()
    };
    let common = changes.iter().map(shared_with_first).min().unwrap_or(0);
    let head = |change: &Change| {
        let (rest, mut head) = (&change.key[common..], [0; 16]);
        let length = rest.len().min(head.len());
        head[..length].copy_from_slice(&rest[..length]);
        u128::from_be_bytes(head)
    };
    changes.sort_by_cached_key(head);
    for equal_heads in changes.chunk_by_mut(|left, right| head(left) == head(right)) {
        equal_heads.sort_by(|left, right| left.key.cmp(&right.key));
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
    /// If keys were written out of order, the node reads much more than the page, so prefer large
    /// pages.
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
        Ok(self.list_with_cursor(prefix.as_ref(), options).await?.0)
    }

    /// Lists like [`Self::list_with`], and also returns the cursor that has read the list.
    pub(super) async fn list_with_cursor(
        &self,
        prefix: &[u8],
        options: &ListOptions,
    ) -> Result<(Listing, LogCursor), KeyError> {
        // Successive lists share their connections, because they prefer the same replica.
        let seed = self.connector.shared_replica_seed();
        let list = || self.list_once(prefix, options, ReadPriority::Ordinary, seed);
        for _ in 1..LIST_ATTEMPTS_MAX {
            match list().await {
                Err(KeyError::ListAgain(_)) => {}
                listed => return listed,
            }
        }
        list().await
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
        let mut entries_max = limit.saturating_add(limit / 16);
        let mut size_factor = 1usize;
        loop {
            let mut page = Page::new(options, entries_max);
            page.bytes_max = page.bytes_max.saturating_mul(size_factor);
            let log = self.pipelines.log_offsets(class).await?;
            let mut cursor = LogCursor::for_list(prefix, &log).allow_replicas(replica_seed);
            let end = self.scan(&mut cursor, log, &mut page, class).await?;
            page.merge();
            let has_more = page.changes.len() + usize::from(page.end_key.is_some()) > limit
                || page.is_cut_by_size && !page.changes.is_empty();
            if has_more || page.end_key.is_none() {
                let changes = page.changes.into_iter().take(limit);
                let entries = changes.filter_map(Change::into_entry).collect();
                let listing = Listing {
                    entries,
                    end,
                    has_more,
                };
                return Ok((listing, cursor));
            }
            entries_max = entries_max.saturating_add(1).saturating_mul(8);
            size_factor = size_factor.saturating_mul(2);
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
                page.has_omitted_keys = cursor.has_omitted_keys;
                for change in cursor.decode_changes_in_chunks()? {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn apply(page: &mut Page, changes: &[(&'static str, Option<&'static str>)]) {
        for (key, value) in changes {
            page.apply(Change {
                key: (*key).into(),
                value: value.map(Bytes::from),
                offset: Offset(0),
                ttl: None,
                ends_atomic_write: true,
            });
        }
        page.merge();
    }

    #[test]
    fn newest_change_of_each_key_counts() {
        let options = ListOptions::new();
        let page = &mut Page::new(&options, usize::MAX);
        apply(page, &[("b", Some("1")), ("a", Some("1")), ("c", None)]);
        apply(page, &[("b", None), ("b", Some("2")), ("a", None)]);
        let entries = page.changes.iter().map(|it| (&it.key, &it.value));
        assert!(entries.eq([(&"b".into(), &Some("2".into()))]));
    }

    #[test]
    fn keys_with_equal_heads_and_trailing_zeros_sort_like_any_bytes() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut change = |offset| Change {
            key: (0..rng.usize(2..24))
                .map(|_| u8::from(rng.u8(..9) == 0))
                .collect(),
            value: None,
            offset: Offset(offset),
            ttl: None,
            ends_atomic_write: true,
        };
        let mut sorted = Vec::from_iter((0..2000).map(&mut change));
        let mut expected = sorted.clone();
        expected.sort_by(|left, right| left.key.cmp(&right.key));
        sort_by_key_stably(&mut sorted);
        assert_eq!(sorted, expected);
    }

    #[test]
    fn page_with_a_size_limit_keeps_the_lowest_keys_that_fit() {
        let options = ListOptions::new();
        let page = &mut Page::new(&options, 100);
        page.bytes_max = 8;
        apply(
            page,
            &["d", "b", "e", "a", "c"].map(|key| (key, Some("1234"))),
        );
        let keys = Vec::from_iter(page.changes.iter().map(|change| &change.key[..]));
        assert_eq!(keys, [b"a", b"b"]);
        assert_eq!(page.end_key.as_deref(), Some(&b"b\0"[..]));
    }

    #[test]
    fn page_that_was_overfull_keeps_its_end_after_deletions() {
        for (keys, has_omitted_keys) in [(&["c", "a", "b"][..], false), (&["a", "b"], true)] {
            let options = ListOptions::new().limit(2);
            let page = &mut Page::new(&options, 2);
            page.has_omitted_keys = has_omitted_keys;
            let puts = keys.iter().map(|key| (*key, Some("")));
            apply(
                page,
                &Vec::from_iter(puts.chain([("a", None), ("b", None)])),
            );
            let end_key = page.end_key.as_deref();
            assert_eq!((page.changes.len(), end_key), (0, Some(&b"b\0"[..])));
        }
    }
}
