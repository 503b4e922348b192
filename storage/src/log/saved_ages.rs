//! The ages of keys with a TTL that a log has stored. `format/ttl_ages.rs` has the records.

use imbl::OrdMap;
use quorate_format::{AgeRange, AgesRecord};

/// The most ranges that a leader puts into one record.
pub const AGE_RANGES_MAX: usize = 32_768;

/// The ages of keys by their positions. A clone shares its memory with the original.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AgeTable {
    ranges_by_start: OrdMap<u64, AgeRange>,
}

impl AgeTable {
    /// Creates a table from ranges that do not overlap.
    #[must_use]
    pub fn new(ranges: &[AgeRange]) -> Self {
        let mut table = Self::default();
        table.extend(ranges);
        table
    }

    /// Adds ranges that overlap neither each other nor those of the table.
    pub fn extend(&mut self, ranges: &[AgeRange]) {
        let ranges = ranges.iter().filter(|range| range.start < range.end);
        self.ranges_by_start
            .extend(ranges.map(|range| (range.start, *range)));
    }

    /// Returns the number of ranges.
    #[must_use]
    pub fn range_count(&self) -> usize {
        self.ranges_by_start.len()
    }

    /// Returns the ranges in ascending order.
    #[must_use]
    pub fn to_ranges(&self) -> Vec<AgeRange> {
        self.ranges_by_start.values().copied().collect()
    }

    fn range_with(&self, position: u64) -> Option<AgeRange> {
        let (_, range) = self.ranges_by_start.get_prev(&position)?;
        (position < range.end).then_some(*range)
    }

    /// Returns the age of the key at `position`, if the table has one.
    #[must_use]
    pub fn age_ms(&self, position: u64) -> Option<u64> {
        self.range_with(position).map(|range| range.age_ms)
    }

    /// Forgets the age of the key at `position`. A table that has been split into very many ranges
    /// forgets the whole range, which bounds its size.
    pub fn remove(&mut self, position: u64) {
        let Some(range) = self.range_with(position) else {
            return;
        };
        self.ranges_by_start.remove(&range.start);
        if self.range_count() < 2 * AGE_RANGES_MAX {
            let before = AgeRange {
                end: position,
                ..range
            };
            let after = AgeRange {
                start: position + 1,
                ..range
            };
            self.extend(&[before, after]);
        }
    }
}

/// The newest saved ages, without those that have been voided since.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SavedAges {
    /// The id of the history in which the ages hold. A restore or a recovery begins another one.
    pub history_id: u64,
    /// The position from which no save has looked at the keys. An earlier key that has a long TTL
    /// but no age here has been renewed.
    pub examined_end: u64,
    /// The ages.
    pub table: AgeTable,
}

impl SavedAges {
    /// Applies the next record of the log. A handover is not stored.
    pub fn apply(&mut self, record: &AgesRecord) {
        match record {
            AgesRecord::Handover(_) => {}
            AgesRecord::Save {
                history_id,
                examined_end,
                ranges,
            } => {
                self.history_id = *history_id;
                self.examined_end = *examined_end;
                self.table = AgeTable::new(ranges);
            }
            AgesRecord::Void(positions) => {
                for position in positions {
                    self.table.remove(*position);
                }
            }
        }
    }

    /// Returns the record that stores these ages.
    #[must_use]
    pub fn to_record(&self) -> AgesRecord {
        AgesRecord::Save {
            history_id: self.history_id,
            examined_end: self.examined_end,
            ranges: self.table.to_ranges(),
        }
    }

    /// Decodes an encoded [`Self::to_record`] from the front of `rest`.
    pub fn decode_from(rest: &mut &[u8]) -> Option<Self> {
        let mut ages = Self::default();
        ages.apply(&AgesRecord::decode_from(rest)?);
        Some(ages)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(start: u64, end: u64) -> AgeTable {
        let age_ms = 7;
        AgeTable::new(&[AgeRange { start, end, age_ms }])
    }

    #[test]
    fn removed_key_leaves_the_ages_of_its_neighbours() {
        let mut table = table(10, 15);
        for position in [9, 10, 12, 14, 15] {
            table.remove(position);
        }
        let known = (0..20).filter(|position| table.age_ms(*position) == Some(7));
        assert_eq!(Vec::from_iter(known), [11, 13]);
    }

    #[test]
    fn removals_cannot_grow_a_table_without_limit() {
        let end = 8 * AGE_RANGES_MAX as u64;
        let mut table = table(0, end);
        for position in (1..end).step_by(2) {
            table.remove(position);
            assert_eq!(table.age_ms(position), None);
        }
        assert!(table.range_count() <= 2 * AGE_RANGES_MAX + 1);
    }
}
