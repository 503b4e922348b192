//! An index that finds the watches on a key without scanning unrelated watches.
//!
//! Each watched range is stored under the prefix that all of its keys share. A range that is
//! neither a single key nor a whole prefix also has a *middle*, a pivot key between its start and
//! end, as in a centered interval tree. Among ranges with the same middle, a key below the middle
//! needs to be compared only with the starts, and any other key only with the ends.

use crate::api::interval::KeyRange;
use bytes::Bytes;
use foldhash::HashMap;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum indexed prefix length. The index does not distinguish ranges that share a longer
/// prefix.
const PREFIX_BYTES_MAX: usize = 256;

/// A member-wide identifier of a watch: its stream number and its watch ID within that stream.
pub type GlobalWatchId = (u64, i64);

/// The watched key ranges that share a pivot key, sorted both by start and by end.
#[derive(Default)]
struct OverlappingRanges {
    by_range_start: BTreeSet<(Bytes, GlobalWatchId)>,
    by_range_end: BTreeSet<(Bytes, GlobalWatchId)>,
}

/// The watches whose key ranges have the same common prefix.
#[derive(Default)]
struct PrefixBucket {
    whole_prefix_watches: BTreeSet<GlobalWatchId>,
    single_key_watches: BTreeSet<GlobalWatchId>,
    /// The ranges that cover only part of the prefix, grouped by pivot key (the prefix plus one
    /// byte). Unbounded ranges are stored under `None`.
    partial_range_watches: BTreeMap<Option<Bytes>, OverlappingRanges>,
}

/// An index from keys to watches, organized by prefix length and then by prefix.
#[derive(Default)]
pub struct WatchIndex(BTreeMap<usize, HashMap<Box<[u8]>, PrefixBucket>>);

fn insert_or_remove<T: Ord>(items: &mut BTreeSet<T>, item: T, is_listed: bool) {
    if is_listed {
        items.insert(item);
    } else {
        items.remove(&item);
    };
}

impl PrefixBucket {
    fn update_partial_range_watch(
        &mut self,
        key: &Bytes,
        end: &Bytes,
        name: GlobalWatchId,
        is_listed: bool,
    ) {
        let shared = key.iter().zip(end).take_while(|(a, b)| a == b).count();
        let middle = (**end != [0]).then(|| Bytes::copy_from_slice(&end[..=shared]));
        let around = self
            .partial_range_watches
            .entry(middle.clone())
            .or_default();
        insert_or_remove(&mut around.by_range_start, (key.clone(), name), is_listed);
        insert_or_remove(&mut around.by_range_end, (end.clone(), name), is_listed);
        if around.by_range_start.is_empty() {
            self.partial_range_watches.remove(&middle);
        }
    }

    fn watches_for_key(
        &self,
        key: &[u8],
        is_prefix_itself: bool,
    ) -> impl Iterator<Item = GlobalWatchId> {
        let parts = self
            .partial_range_watches
            .iter()
            .flat_map(move |(middle, around)| {
                let is_before = middle.as_ref().is_none_or(|middle| *key < **middle);
                let starts = around.by_range_start.iter();
                let begun = starts.take_while(move |(start, _)| is_before && **start <= *key);
                let ends = around.by_range_end.iter().rev();
                begun.chain(ends.take_while(move |(end, _)| !is_before && *key < **end))
            });
        let single = self
            .single_key_watches
            .iter()
            .take_while(move |_| is_prefix_itself);
        (self.whole_prefix_watches.iter().chain(single).copied())
            .chain(parts.map(|(_, name)| *name))
    }
}

impl WatchIndex {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a watch to the index if `is_listed` is true, and removes it otherwise. The key range
    /// must not be empty.
    pub fn insert_or_remove(
        &mut self,
        key: &Bytes,
        end: &Bytes,
        name: GlobalWatchId,
        is_listed: bool,
    ) {
        let shared = KeyRange(key, end).common_prefix();
        let prefix = &shared[..shared.len().min(PREFIX_BYTES_MAX)];
        let of_length = self.0.entry(prefix.len()).or_default();
        let bucket = of_length.entry(prefix.into()).or_default();
        if prefix != shared || prefix == key && key.len() == end.len() {
            insert_or_remove(&mut bucket.whole_prefix_watches, name, is_listed);
        } else if end.is_empty() {
            insert_or_remove(&mut bucket.single_key_watches, name, is_listed);
        } else {
            bucket.update_partial_range_watch(key, end, name, is_listed);
        }
        if bucket.whole_prefix_watches.is_empty()
            && bucket.single_key_watches.is_empty()
            && bucket.partial_range_watches.is_empty()
        {
            of_length.remove(prefix);
        }
        if of_length.is_empty() {
            self.0.remove(&prefix.len());
        }
    }

    /// Returns the watches whose ranges contain `key`. May include false positives that share the
    /// key's first 256 bytes.
    pub fn watches_for_key(&self, key: &[u8]) -> impl Iterator<Item = GlobalWatchId> {
        let lengths = self.0.range(..=key.len());
        let buckets = lengths.filter_map(|(&length, all)| Some((length, all.get(&key[..length])?)));
        buckets.flat_map(|(length, bucket)| bucket.watches_for_key(key, length == key.len()))
    }
}
