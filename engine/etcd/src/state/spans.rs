//! A set of keys, as sorted intervals that neither overlap nor touch.

use bytes::Bytes;

/// The exclusive upper bound of a key range.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum End {
    Before(Bytes),
    Never,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Spans(Vec<(Bytes, End)>);

impl Spans {
    /// Builds the union of key ranges, each given as `key` and `range_end`.
    pub fn of<'a>(intervals: impl Iterator<Item = (&'a Bytes, &'a Bytes)>) -> Self {
        let with_end = intervals.map(|(key, end)| {
            let end = match end[..] {
                [] => End::Before([key, &[0][..]].concat().into()),
                [0] => End::Never,
                _ => End::Before(end.clone()),
            };
            (key.clone(), end)
        });
        Self::merge_overlapping(with_end.collect())
    }

    pub fn union<'a>(all: impl Iterator<Item = &'a Self>) -> Self {
        Self::merge_overlapping(all.flat_map(|one| one.0.iter().cloned()).collect())
    }

    fn merge_overlapping(mut all: Vec<(Bytes, End)>) -> Self {
        all.sort();
        all.dedup_by(|(key, end), (_, earlier_end)| {
            let touches = *earlier_end >= End::Before(key.clone());
            if touches && end > earlier_end {
                std::mem::swap(end, earlier_end);
            }
            touches
        });
        Self(all)
    }

    /// Returns the end of the range that contains `key`, or `None` if no range does.
    pub fn end_from(&self, key: &[u8]) -> Option<&End> {
        let after = self.0.partition_point(|(first, _)| **first <= *key);
        let (_, end) = self.0[..after].last()?;
        end.is_after(key).then_some(end)
    }
}

impl End {
    fn is_after(&self, key: &[u8]) -> bool {
        match self {
            Self::Before(end) => *key < **end,
            Self::Never => true,
        }
    }
}
