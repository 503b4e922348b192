//! The rules for TTLs that keys share with the leases of `quorate-etcd`.
//!
//! Only the leader knows the age of a key, because a renewal writes no record. Two mechanisms let
//! an age outlive its leader:
//!
//! - In an orderly transfer, the leader stops confirming renewals, and then *hands over* all ages.
//!   They hold for the very next epoch only, since a leader in between could have renewed any key.
//! - From time to time, the leader *saves* the ages of keys with a long TTL in the log. It leaves
//!   out the keys whose owners renew them in time, so that these still write nothing. The renewal
//!   of a key with a saved age *voids* that age, and is confirmed only when that is committed.
//!
//! A new leader leaves each key some time, in which its owner can find that leader and renew it.

mod collector;
mod deadlines;

pub use collector::{AgeCollector, KeyAge};
pub use deadlines::DeadlineQueue;
use quorate_storage::AgeTable;

/// The limit between short and long TTLs, from which all other times follow. Only tests and the
/// simulator use another limit than the default of ten minutes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TtlRules {
    /// The longest TTL whose age is not saved.
    pub short_ttl_ms_max: u64,
}

impl Default for TtlRules {
    fn default() -> Self {
        Self {
            short_ttl_ms_max: 600_000,
        }
    }
}

impl TtlRules {
    /// Returns whether keys with this TTL can have a saved age.
    #[must_use]
    pub fn is_long(self, ttl_ms: u64) -> bool {
        ttl_ms > self.short_ttl_ms_max
    }

    /// Returns the least time that a new leader leaves a key with this TTL.
    #[must_use]
    pub fn grace_ms(self, ttl_ms: u64) -> u64 {
        ttl_ms.div_ceil(3).min(self.short_ttl_ms_max / 2)
    }

    /// Returns the reading of the leader's clock at which the next save is due, if there may be
    /// long TTLs. The clock began with the leadership, and read `last_save_ms` at the last save.
    ///
    /// The intervals double from a minute to a sixteenth of the shortest long TTL. So even a short
    /// leadership saves half of its time, and a long one writes little.
    #[must_use]
    pub fn next_save_ms<Id: Copy + Ord>(
        self,
        last_save_ms: u64,
        deadlines: &DeadlineQueue<Id>,
    ) -> Option<u64> {
        let shortest_ttl_ms = deadlines.shortest_ttl_ms_above(self.short_ttl_ms_max)?;
        let interval_ms = last_save_ms.min(shortest_ttl_ms / 16);
        Some(last_save_ms + interval_ms.max(self.short_ttl_ms_max / 10))
    }
}

/// The ages that a new leader has from earlier leaders.
#[derive(Clone, Debug, Default)]
pub struct InheritedAges {
    /// The saved ages, which say nothing about short TTLs.
    pub saved: AgeTable,
    /// The ages from the leader of the previous epoch.
    pub handed_over: AgeTable,
}

impl InheritedAges {
    /// Returns how much of its TTL the key at `position` has left under the new leader.
    #[must_use]
    pub fn time_left_ms(&self, rules: TtlRules, position: u64, ttl_ms: u64) -> u64 {
        let saved_ms = rules.is_long(ttl_ms).then(|| self.saved.age_ms(position));
        let age_ms = saved_ms.flatten().max(self.handed_over.age_ms(position));
        let left_ms = ttl_ms.saturating_sub(age_ms.unwrap_or(0));
        left_ms.max(rules.grace_ms(ttl_ms))
    }

    /// Forgets the age of a key that has been renewed.
    pub fn remove(&mut self, position: u64) {
        self.saved.remove(position);
        self.handed_over.remove(position);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_format::AgeRange;

    const MINUTE_MS: u64 = 60_000;
    const DAY_MS: u64 = 86_400_000;

    fn table(age_ms: u64) -> AgeTable {
        let (start, end) = (0, 1);
        AgeTable::new(&[AgeRange { start, end, age_ms }])
    }

    #[test]
    fn new_leader_leaves_a_third_of_the_ttl_or_five_minutes() {
        let left_ms = |age_ms, ttl_ms| {
            let handed_over = table(age_ms);
            let ages = InheritedAges {
                handed_over,
                ..InheritedAges::default()
            };
            ages.time_left_ms(TtlRules::default(), 0, ttl_ms)
        };
        assert_eq!(left_ms(1_000, 9_000), 8_000);
        assert_eq!(left_ms(8_000, 9_000), 3_000);
        assert_eq!(left_ms(29 * DAY_MS, 30 * DAY_MS), DAY_MS);
        assert_eq!(left_ms(31 * DAY_MS, 30 * DAY_MS), 5 * MINUTE_MS);
    }

    #[test]
    fn saved_age_of_a_range_does_not_count_for_a_short_ttl_within_it() {
        let ages = InheritedAges {
            saved: table(MINUTE_MS),
            ..InheritedAges::default()
        };
        let left_ms = |ttl_ms| ages.time_left_ms(TtlRules::default(), 0, ttl_ms);
        assert_eq!(left_ms(10 * MINUTE_MS), 10 * MINUTE_MS);
        assert_eq!(left_ms(11 * MINUTE_MS), 10 * MINUTE_MS);
    }

    #[test]
    fn saves_begin_after_a_minute_and_become_rare_and_short_ttls_need_none() {
        let rules = TtlRules::default();
        let mut deadlines = DeadlineQueue::default();
        deadlines.insert(10_000, 0, 1);
        assert_eq!(rules.next_save_ms(0, &deadlines), None);
        deadlines.insert(30 * DAY_MS, 0, 2);
        let saves = std::iter::successors(Some(0), |last| rules.next_save_ms(*last, &deadlines));
        let saves = Vec::from_iter(saves.take_while(|ms| *ms < 30 * DAY_MS));
        assert_eq!(saves[1..4], [MINUTE_MS, 2 * MINUTE_MS, 4 * MINUTE_MS]);
        assert!(saves.len() < 40, "{saves:?}");
    }
}
