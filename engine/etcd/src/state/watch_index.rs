//! An index that finds the watches on a key without scanning unrelated watches.
//!
//! Each watched range is stored under the prefix that all of its keys share. A range that is
//! neither a single key nor a whole prefix also has a *middle*, a pivot key between its start and
//! end, as in a centered interval tree. Among ranges with the same middle, a key below the middle
//! needs to be compared only with the starts, and any other key only with the ends.

use crate::api::interval::Interval;
use bytes::Bytes;
use foldhash::HashMap;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum indexed prefix length. The index does not distinguish ranges that share a longer
/// prefix.
const PREFIX_BYTES_MAX: usize = 256;

/// A member-wide identifier of a watch: its stream number and its watch ID within that stream.
pub type Name = (u64, i64);

/// The watched key ranges that share a pivot key, sorted both by start and by end.
#[derive(Default)]
struct PivotGroup {
    starts: BTreeSet<(Bytes, Name)>,
    ends: BTreeSet<(Bytes, Name)>,
}

/// The watches whose key ranges have the same common prefix.
#[derive(Default)]
struct Bucket {
    whole: BTreeSet<Name>,
    single: BTreeSet<Name>,
    /// The ranges that cover only part of the prefix, grouped by pivot key (the prefix plus one
    /// byte). Unbounded ranges are stored under `None`.
    parts: BTreeMap<Option<Bytes>, PivotGroup>,
}

/// An index from keys to watches, organized by prefix length and then by prefix.
#[derive(Default)]
pub struct Index(BTreeMap<usize, HashMap<Box<[u8]>, Bucket>>);

fn set<T: Ord>(items: &mut BTreeSet<T>, item: T, is_listed: bool) {
    if is_listed {
        items.insert(item);
    } else {
        items.remove(&item);
    };
}

impl Bucket {
    fn set_part(&mut self, key: &Bytes, end: &Bytes, name: Name, is_listed: bool) {
        let shared = key.iter().zip(end).take_while(|(a, b)| a == b).count();
        let middle = (**end != [0]).then(|| Bytes::copy_from_slice(&end[..=shared]));
        let around = self.parts.entry(middle.clone()).or_default();
        set(&mut around.starts, (key.clone(), name), is_listed);
        set(&mut around.ends, (end.clone(), name), is_listed);
        if around.starts.is_empty() {
            self.parts.remove(&middle);
        }
    }

    fn names(&self, key: &[u8], is_prefix_itself: bool) -> impl Iterator<Item = Name> {
        let parts = self.parts.iter().flat_map(move |(middle, around)| {
            let is_before = middle.as_ref().is_none_or(|middle| *key < **middle);
            let starts = around.starts.iter();
            let begun = starts.take_while(move |(start, _)| is_before && **start <= *key);
            let ends = around.ends.iter().rev();
            begun.chain(ends.take_while(move |(end, _)| !is_before && *key < **end))
        });
        let single = self.single.iter().take_while(move |_| is_prefix_itself);
        (self.whole.iter().chain(single).copied()).chain(parts.map(|(_, name)| *name))
    }
}

impl Index {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a watch to the index if `is_listed` is true, and removes it otherwise. The key range
    /// must not be empty.
    pub fn set(&mut self, key: &Bytes, end: &Bytes, name: Name, is_listed: bool) {
        let shared = Interval(key, end).prefix();
        let prefix = &shared[..shared.len().min(PREFIX_BYTES_MAX)];
        let of_length = self.0.entry(prefix.len()).or_default();
        let bucket = of_length.entry(prefix.into()).or_default();
        if prefix != shared || prefix == key && key.len() == end.len() {
            set(&mut bucket.whole, name, is_listed);
        } else if end.is_empty() {
            set(&mut bucket.single, name, is_listed);
        } else {
            bucket.set_part(key, end, name, is_listed);
        }
        if bucket.whole.is_empty() && bucket.single.is_empty() && bucket.parts.is_empty() {
            of_length.remove(prefix);
        }
        if of_length.is_empty() {
            self.0.remove(&prefix.len());
        }
    }

    /// Returns the watches whose ranges contain `key`. May include false positives that share the
    /// key's first 256 bytes.
    pub fn containing(&self, key: &[u8]) -> impl Iterator<Item = Name> {
        let lengths = self.0.range(..=key.len());
        let buckets = lengths.filter_map(|(&length, all)| Some((length, all.get(&key[..length])?)));
        buckets.flat_map(|(length, bucket)| bucket.names(key, length == key.len()))
    }
}
