//! Tracks the lowest keys that one Fetch of a paged list has found, so that it can leave out the
//! higher ones.
//!
//! The page is *full* once it has one key more than the reader keeps. That key ends it, and is not
//! sent, because its value may be large. The response says instead that keys were left out. Only
//! the live values of a list's first round count, because no tombstone comes before them.

use bytes::Bytes;
use std::ops::Range;

/// The factor by which a list reads more values after each slice that has not filled its page.
const READ_GROWTH_FACTOR: usize = 4;

#[derive(Debug)]
pub(crate) struct PageKeys {
    /// The number of keys at which the page is full, which is one more than the reader keeps.
    count_max: usize,
    /// The places in `key_bytes` of the lowest keys in ascending order, and then of those that were
    /// admitted since the last sort.
    keys: Vec<Range<usize>>,
    key_bytes: Vec<u8>,
    sorted_count: usize,
    /// Whether a key that was admitted has since lost its place.
    has_displaced_key: bool,
    filtered_slice_count: u32,
}

impl PageKeys {
    pub(crate) fn new(key_limit: u32) -> Self {
        Self {
            count_max: key_limit as usize + 1,
            keys: Vec::new(),
            key_bytes: Vec::new(),
            sorted_count: 0,
            has_displaced_key: false,
            filtered_slice_count: 0,
        }
    }

    /// Returns the key from which the reader needs nothing, once the page is full.
    pub(crate) fn end_key(&self) -> Option<&[u8]> {
        (self.sorted_count == self.count_max)
            .then(|| &self.key_bytes[self.keys[self.count_max - 1].clone()])
    }

    /// Counts a live value of `key`, which must be below the end. Returns whether it must be sent.
    pub(crate) fn admit(&mut self, key: &[u8]) -> bool {
        let start = self.key_bytes.len();
        self.key_bytes.extend_from_slice(key);
        self.keys.push(start..self.key_bytes.len());
        let count = self.keys.len();
        if count < self.count_max.max(2 * self.sorted_count) {
            return true;
        }
        self.sort();
        // If keys come in order, the one that fills the page ends it, and displaces no other.
        let is_end = count == self.count_max && self.end_key() == Some(key);
        self.has_displaced_key &= !is_end;
        !is_end
    }

    fn sort(&mut self) {
        let key = |place: &Range<usize>| &self.key_bytes[place.clone()];
        self.keys.sort_by_key(key);
        self.keys.dedup_by_key(|place| key(place));
        self.has_displaced_key |= self.keys.len() >= self.count_max;
        if self.keys.len() > self.count_max {
            self.keys.truncate(self.count_max);
            let mut kept = Vec::with_capacity(self.key_bytes.len());
            for place in &mut self.keys {
                let start = kept.len();
                kept.extend_from_slice(key(place));
                *place = start..kept.len();
            }
            self.key_bytes = kept;
        }
        self.sorted_count = self.keys.len();
    }

    /// Ends a slice. If admitted records have become unnecessary, returns the key from which they
    /// can be taken out of the response.
    pub(crate) fn finish_slice(&mut self) -> Option<Bytes> {
        self.filtered_slice_count += 1;
        if self.keys.len() > self.sorted_count {
            self.sort();
        }
        let has_displaced_key = std::mem::take(&mut self.has_displaced_key);
        let end = self.end_key().filter(|_| has_displaced_key);
        end.map(Bytes::copy_from_slice)
    }

    /// Returns the number of values that the next slice should have, or `None` if the page is full.
    ///
    /// The index also names some values that are not wanted, such as the last of the previous page.
    pub(crate) fn next_slice_value_count(&self) -> Option<usize> {
        let missing = self.count_max - self.sorted_count;
        let factor = READ_GROWTH_FACTOR.saturating_pow(self.filtered_slice_count);
        (missing > 0).then(|| (missing + 1).saturating_mul(factor))
    }
}
