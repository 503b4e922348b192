//! A set of keys, as sorted intervals that neither overlap nor touch.

use bytes::Bytes;

/// The exclusive upper bound of a key range.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RangeEnd {
    Before(Bytes),
    Never,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct KeyRangeSet(Vec<(Bytes, RangeEnd)>);

impl KeyRangeSet {
    /// Builds the union of key ranges, each given as `key` and `range_end`.
    pub fn from_ranges<'a>(intervals: impl Iterator<Item = (&'a Bytes, &'a Bytes)>) -> Self {
        let with_end = intervals.map(|(key, end)| {
            let end = match end[..] {
                [] => RangeEnd::Before([key, &[0][..]].concat().into()),
                [0] => RangeEnd::Never,
                _ => RangeEnd::Before(end.clone()),
            };
            (key.clone(), end)
        });
        Self::merge_overlapping(with_end.collect())
    }

    pub fn union<'a>(all: impl Iterator<Item = &'a Self>) -> Self {
        Self::merge_overlapping(all.flat_map(|one| one.0.iter().cloned()).collect())
    }

    fn merge_overlapping(mut all: Vec<(Bytes, RangeEnd)>) -> Self {
        all.sort();
        all.dedup_by(|(key, end), (_, earlier_end)| {
            let touches = *earlier_end >= RangeEnd::Before(key.clone());
            if touches && end > earlier_end {
                std::mem::swap(end, earlier_end);
            }
            touches
        });
        Self(all)
    }

    /// Returns the end of the range that contains `key`, or `None` if no range does.
    pub fn containing_range_end(&self, key: &[u8]) -> Option<&RangeEnd> {
        let after = self.0.partition_point(|(first, _)| **first <= *key);
        let (_, end) = self.0[..after].last()?;
        end.is_after_key(key).then_some(end)
    }
}

impl RangeEnd {
    fn is_after_key(&self, key: &[u8]) -> bool {
        match self {
            Self::Before(end) => *key < **end,
            Self::Never => true,
        }
    }
}
