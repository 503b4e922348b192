//! Collects the ages of keys into a bounded number of ranges, for a handover or a save.

use super::TtlRules;
use quorate_format::AgeRange;
use quorate_storage::{AGE_RANGES_MAX, AgeTable, SavedAges};
use std::cmp::Reverse;

/// Neighbouring keys share a range if their ages differ by at most this fraction. An absolute
/// tolerance would let a stream of new keys keep a range young for ever.
const AGE_TOLERANCE_DIVISOR: u64 = 256;

/// What the leader knows about a live key with a TTL.
#[derive(Clone, Copy, Debug)]
pub struct KeyAge {
    /// The offset of the key's value, or the serial number of a lease.
    pub position: u64,
    /// The TTL.
    pub ttl_ms: u64,
    /// A lower bound of the time since the key was written or last renewed.
    pub age_ms: u64,
    /// Whether this leader has renewed the key.
    pub is_renewed: bool,
}

/// Turns the ages of all live keys, in the order of their positions, into ranges.
#[derive(Debug, Default)]
pub struct AgeCollector {
    /// The rules and the previous save, if the ages are to be saved instead of handed over.
    save: Option<(TtlRules, SavedAges)>,
    ranges: Vec<AgeRange>,
    /// The range that the next key may join, and the age of its oldest key.
    open_range: Option<(AgeRange, u64)>,
}

impl AgeCollector {
    /// Creates a collector for all ages.
    #[must_use]
    pub fn for_handover() -> Self {
        Self::default()
    }

    /// Creates a collector for the ages that replace the `previous` saved ones.
    #[must_use]
    pub fn for_save(rules: TtlRules, previous: SavedAges) -> Self {
        Self {
            save: Some((rules, previous)),
            ..Self::default()
        }
    }

    /// Adds the next key. No live key may be skipped, because a range would then cover it.
    pub fn push(&mut self, key: KeyAge) {
        let is_wanted = match &self.save {
            Some((rules, _)) if !rules.is_long(key.ttl_ms) => return,
            Some((_, previous)) => key.age_ms > key.ttl_ms / 2 || is_never_renewed(key, previous),
            None => true,
        };
        if !is_wanted || key.age_ms == 0 {
            return self.close_range();
        }
        if let Some((range, oldest_ms)) = &mut self.open_range {
            let ages_ms = (range.age_ms.min(key.age_ms), key.age_ms.max(*oldest_ms));
            if ages_ms.1 - ages_ms.0 <= ages_ms.1 / AGE_TOLERANCE_DIVISOR {
                (range.age_ms, *oldest_ms) = ages_ms;
                range.end = key.position + 1;
                return;
            }
        }
        self.close_range();
        let range = AgeRange {
            start: key.position,
            end: key.position + 1,
            age_ms: key.age_ms,
        };
        self.open_range = Some((range, key.age_ms));
    }

    fn close_range(&mut self) {
        let closed = self.open_range.take();
        self.ranges.extend(closed.map(|(range, _)| range));
        if self.ranges.len() >= 2 * AGE_RANGES_MAX {
            self.keep_oldest_ranges();
        }
    }

    /// Drops the youngest ranges above the limit, because old keys are the likeliest to be dead.
    fn keep_oldest_ranges(&mut self) {
        if self.ranges.len() > AGE_RANGES_MAX {
            self.ranges
                .select_nth_unstable_by_key(AGE_RANGES_MAX, |range| Reverse(range.age_ms));
            self.ranges.truncate(AGE_RANGES_MAX);
        }
    }

    /// Returns the collected ages.
    #[must_use]
    pub fn finish(mut self) -> AgeTable {
        self.close_range();
        self.keep_oldest_ranges();
        AgeTable::new(&self.ranges)
    }
}

/// Returns whether neither this leader nor the `previous` save knows of a renewal of `key`.
fn is_never_renewed(key: KeyAge, previous: &SavedAges) -> bool {
    !key.is_renewed
        && (key.position >= previous.examined_end || previous.table.age_ms(key.position).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    fn key(position: u64, age_ms: u64) -> KeyAge {
        KeyAge {
            position,
            ttl_ms: HOUR_MS,
            age_ms,
            is_renewed: false,
        }
    }

    #[test]
    fn stream_of_keys_needs_few_ranges_and_no_key_gets_older() {
        let age_ms = |position| HOUR_MS - 3 * position;
        let mut collector = AgeCollector::for_handover();
        (0..1_000_000).for_each(|position| collector.push(key(position, age_ms(position))));
        let table = collector.finish();
        assert!(table.range_count() < 1_000);
        for position in (0..1_000_000).step_by(997) {
            let (found_ms, true_ms) = (table.age_ms(position).unwrap(), age_ms(position));
            assert!((true_ms - true_ms / 255..=true_ms).contains(&found_ms));
        }
    }

    #[test]
    fn dead_key_keeps_its_age_among_more_workers_than_a_record_holds() {
        let mut collector = AgeCollector::for_handover();
        let count = 3 * AGE_RANGES_MAX as u64;
        (0..count).for_each(|position| collector.push(key(position, 1_000 + position % 2 * 500)));
        collector.push(key(count, 9_000));
        let table = collector.finish();
        assert_eq!(table.range_count(), AGE_RANGES_MAX);
        assert_eq!(table.age_ms(count), Some(9_000));
    }

    #[test]
    fn save_has_the_keys_that_were_never_renewed_or_are_past_half_their_ttl() {
        let mut collector = AgeCollector::for_handover();
        collector.push(key(0, 1));
        let previous = SavedAges {
            history_id: 1,
            examined_end: 3,
            table: collector.finish(),
        };
        let renewed = |position, age_ms| KeyAge {
            is_renewed: true,
            ..key(position, age_ms)
        };
        let mut collector = AgeCollector::for_save(TtlRules::default(), previous);
        for key in [
            key(0, 500),
            key(1, 500),
            key(2, HOUR_MS - 1),
            key(3, 500),
            renewed(4, 500),
            renewed(5, HOUR_MS - 1),
        ] {
            collector.push(key);
        }
        let table = collector.finish();
        let saved = (0..6).filter(|position| table.age_ms(*position).is_some());
        assert_eq!(Vec::from_iter(saved), [0, 2, 3, 5]);
    }
}
