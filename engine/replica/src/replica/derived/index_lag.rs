//! Decides whether the key index is being built, or merely a moment behind the log.
//!
//! Under load, an index may never be exactly at the end of the log. It counts as built as long as
//! it needs at most a second to reach the end that the log had when that second began.

use quorate_raft::{Instant, Offset};

const LAG_MAX_MS: u64 = 1_000;

#[derive(Debug, Default)]
pub(crate) struct IndexLag {
    is_building: bool,
    /// An end of the log that the index has yet to reach, and the time when the log had that end.
    awaited_end: Option<(Offset, Instant)>,
}

impl IndexLag {
    /// Returns the state of a new index, which is being built until it proves otherwise.
    pub(super) fn of_new_index() -> Self {
        Self {
            is_building: true,
            awaited_end: None,
        }
    }

    pub(crate) fn is_building(&self) -> bool {
        self.is_building
    }

    pub(crate) fn update(&mut self, now: Instant, indexed_end: Offset, log_end: Offset) {
        if indexed_end >= log_end {
            *self = Self::default();
            return;
        }
        let (awaited, since) = *self.awaited_end.get_or_insert((log_end, now));
        let is_late = now.ms_since(since) > LAG_MAX_MS;
        if indexed_end >= awaited {
            self.is_building = is_late;
            self.awaited_end = Some((log_end, now));
        } else {
            self.is_building |= is_late;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a log that grows by one offset each millisecond, and returns the times in seconds at
    /// which the index is being built. `indexed_end` gives the index's end at each time.
    fn seconds_of_building(indexed_end: impl Fn(i64) -> i64) -> Vec<i64> {
        let mut lag = IndexLag::of_new_index();
        let mut seconds = Vec::new();
        for ms in (0..=8_000_i64).step_by(100) {
            let now = Instant(0).plus_ms(ms.unsigned_abs());
            lag.update(now, Offset(indexed_end(ms)), Offset(10_000 + ms));
            seconds.extend((ms % 1_000 == 0 && lag.is_building()).then_some(ms / 1_000));
        }
        seconds
    }

    #[test]
    fn index_is_being_built_until_it_follows_the_log_closely() {
        assert_eq!(seconds_of_building(|ms| 9_800 + ms), [0]);
        let catching_up = |ms: i64| (4 * ms).min(9_800 + ms);
        assert_eq!(seconds_of_building(catching_up), [0, 1, 2, 3]);
        let stuck = |ms: i64| 10_000 + ms.min(5_000);
        assert_eq!(seconds_of_building(stuck), [7, 8]);
    }
}
