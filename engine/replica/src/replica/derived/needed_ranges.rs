//! Tracks the offset ranges that a key listing must read: those with a live value or a tombstone.
//!
//! A listing skips the ranges that contain only overwritten values. The client then reads on to the
//! latest offset without skipping, so that it receives the records that replaced the skipped ones.
//! An index by prefix would skip more, but would have to keep the keys in memory.
//!
//! Tombstones are needed because a listing may have read the deleted value as part of a range with
//! a live one. There are at most 4,096 ranges, so they get coarser as the needed records spread
//! out.

use quorate_raft::Offset;

const RANGES_MAX: usize = 4096;

pub(super) struct NeededRanges {
    /// The base-2 logarithm of the range width. An offset belongs to range `offset >> shift`.
    shift: u32,
    /// Pairs of range number and count of live values and tombstones, in ascending order.
    ranges: Vec<(i64, u64)>,
}

impl NeededRanges {
    pub(super) fn new() -> Self {
        Self {
            shift: 0,
            ranges: Vec::with_capacity(RANGES_MAX),
        }
    }

    /// Counts the keyed record at `offset`, and discounts the value that it `replaced`.
    pub(super) fn add(&mut self, offset: Offset, replaced: Option<Offset>) {
        if let Some(replaced) = replaced {
            let at = self.position(replaced);
            self.ranges[at].1 -= 1;
        }
        if self.ranges.len() == RANGES_MAX {
            self.make_room();
        }
        let number = offset.0 >> self.shift;
        match self.ranges.last_mut() {
            Some((last, count)) if *last == number => *count += 1,
            _ => self.ranges.push((number, 1)),
        }
    }

    /// Returns the first offset at or after `from` whose range has a live value or a tombstone.
    pub(super) fn first_from(&self, from: Offset) -> Option<Offset> {
        let later = &self.ranges[self.position(from)..];
        let (number, _) = later.iter().find(|(_, count)| *count > 0)?;
        Some(Offset(number << self.shift).max(from))
    }

    /// Returns the index of the range that contains `offset`, or else of the next range.
    fn position(&self, offset: Offset) -> usize {
        let own = offset.0 >> self.shift;
        self.ranges.partition_point(|(number, _)| *number < own)
    }

    fn make_room(&mut self) {
        self.ranges.retain(|(_, count)| *count > 0);
        while self.ranges.len() > RANGES_MAX / 2 {
            self.shift += 1;
            self.ranges.iter_mut().for_each(|(number, _)| *number >>= 1);
            self.ranges.dedup_by(|later, earlier| {
                let is_same = later.0 == earlier.0;
                if is_same {
                    earlier.1 += later.1;
                }
                is_same
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_live_value_is_skipped_and_replaced_ones_are_in_fixed_memory() {
        // 20,000 keys stay. After the gap of a restore, 100 others are written 2,000 times each.
        let (mut needed, gap) = (NeededRanges::new(), 1_i64 << 40);
        (0..20_000).for_each(|at| needed.add(Offset(at), None));
        for at in 0..200_000 {
            let replaced = (at >= 100).then_some(Offset(gap + at - 100));
            needed.add(Offset(gap + at), replaced);
        }
        assert_eq!(needed.ranges.capacity(), RANGES_MAX);
        let first = needed.first_from(Offset(0));
        let read: Vec<_> = std::iter::successors(first, |at| needed.first_from(Offset(at.0 + 1)))
            .map(|at| at.0)
            .collect();
        let mut live = (0..20_000).chain(gap + 199_900..gap + 200_000);
        assert!(live.all(|at| read.binary_search(&at).is_ok()));
        assert!(read.len() < 20_200, "{}", read.len());
    }
}
