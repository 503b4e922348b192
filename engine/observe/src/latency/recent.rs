//! A summary of the latest measurements, which follows a change within seconds.

use quorate_raft::Instant;

const PERIOD_MS: u64 = 3_000;

/// How long the last measurements stay valid on an idle quorum.
const VALID_MS: u64 = 300_000;

#[derive(Clone, Copy, Debug, Default)]
struct Period {
    sum: u64,
    count: u64,
}

/// The values of the last two consecutive periods in which anything was measured.
#[derive(Debug, Default)]
pub(super) struct Recent {
    /// The start of the current period.
    since: Instant,
    current: Period,
    previous: Period,
}

impl Recent {
    pub(super) fn record(&mut self, now: Instant, value: u64) {
        let periods = now.ms_since(self.since) / PERIOD_MS;
        for _ in 0..periods.min(2) {
            self.previous = std::mem::take(&mut self.current);
            self.since = now;
        }
        self.current.sum += value;
        self.current.count += 1;
    }

    pub(super) fn mean(&self, now: Instant) -> Option<u64> {
        (self.current.sum + self.previous.sum)
            .checked_div(self.current.count + self.previous.count)
            .filter(|_| now.ms_since(self.since) < VALID_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_values_replace_old_ones_and_expire() {
        let mut recent = Recent::default();
        let at = |s: u64| Instant(0).plus_ms(s * 1000);
        for (second, value, mean) in [(0, 10, 10), (4, 30, 20), (8, 50, 40), (60, 7, 7)] {
            recent.record(at(second), value);
            assert_eq!(recent.mean(at(second + 100)), Some(mean));
        }
        assert_eq!(recent.mean(at(360)), None);
    }
}
