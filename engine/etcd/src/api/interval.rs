//! The key range selected by the `key` and `range_end` fields of a request.

use std::ops::{Bound, RangeBounds};

#[derive(Clone, Copy)]
pub struct KeyRange<'a>(pub &'a [u8], pub &'a [u8]);

impl RangeBounds<[u8]> for KeyRange<'_> {
    fn start_bound(&self) -> Bound<&[u8]> {
        Bound::Included(self.0)
    }

    /// Returns the upper bound of the key range. A range whose end precedes its start is treated as
    /// empty.
    fn end_bound(&self) -> Bound<&[u8]> {
        match self.1 {
            [] => Bound::Included(self.0),
            [0] => Bound::Unbounded,
            end => Bound::Excluded(end.max(self.0)),
        }
    }
}

impl<'a> KeyRange<'a> {
    pub fn contains_key(self, key: &[u8]) -> bool {
        self.contains(key)
    }

    /// Returns a prefix shared by all keys in the range.
    pub fn common_prefix(self) -> &'a [u8] {
        let Self(key, end) = self;
        let shared = key
            .iter()
            .zip(end)
            .take_while(|(one, other)| one == other)
            .count();
        match (end, &key[shared..], &end[shared..]) {
            ([], ..) => key,
            ([0], ..) => &[],
            (_, [next, ..], [last]) if next.checked_add(1) == Some(*last) => &key[..=shared],
            _ => &key[..shared],
        }
    }
}
