//! A bitset of offsets, used to select the records that survive compaction.

use quorate_raft::Offset;

/// The maximum offset range of one compaction, which takes a 128 MiB bitset.
pub(crate) const OFFSETS_MAX: i64 = 1 << 30;

#[derive(Debug)]
pub(crate) struct RecordOffsetSet {
    first: Offset,
    bits: Vec<u64>,
}

impl RecordOffsetSet {
    /// Creates an empty set for offsets starting at `first`.
    pub(crate) fn new(first: Offset) -> Self {
        let bits = Vec::new();
        Self { first, bits }
    }

    /// Returns the word index and bit mask that represent `offset` in the bitset.
    fn bit_position(&self, offset: Offset) -> (usize, u64) {
        let index = usize::try_from(offset.0 - self.first.0).expect("an offset in range");
        (index / 64, 1 << (index % 64))
    }

    /// Adds `offset` to the set.
    pub(crate) fn add(&mut self, offset: Offset) {
        let (word, bit) = self.bit_position(offset);
        if word >= self.bits.len() {
            self.bits.resize(word + 1, 0);
        }
        self.bits[word] |= bit;
    }

    /// Returns whether the set contains `offset`.
    pub(crate) fn has(&self, offset: Offset) -> bool {
        let (word, bit) = self.bit_position(offset);
        self.bits.get(word).is_some_and(|bits| bits & bit != 0)
    }

    /// Counts the set's offsets in `from..to`.
    pub(crate) fn count(&self, from: Offset, to: Offset) -> i64 {
        let stays = |offset: &i64| self.has(Offset(*offset));
        i64::try_from((from.0..to.0).filter(stays).count()).expect("a small number")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_record_set_reports_membership_and_counts_by_offset() {
        let mut latest = RecordOffsetSet::new(Offset(1000));
        let stays = |offset: i64| offset % 3 == 0;
        (1000..1500)
            .rev()
            .filter(|offset| stays(*offset))
            .for_each(|offset| latest.add(Offset(offset)));
        assert!(
            (1000..2000)
                .all(|offset| latest.has(Offset(offset)) == (stays(offset) && offset < 1500))
        );
        assert_eq!(latest.count(Offset(1002), Offset(1006)), 2);
        assert_eq!(latest.count(Offset(1500), Offset(1600)), 0);
    }
}
