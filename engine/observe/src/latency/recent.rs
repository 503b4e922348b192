//! A summary of the latest measurements, which follows a change within seconds.

use quorate_raft::Instant;

const AVERAGING_PERIOD_MS: u64 = 3_000;

/// How long the last measurements stay valid on an idle quorum.
const MEASUREMENT_TTL_MS: u64 = 300_000;

#[derive(Clone, Copy, Debug, Default)]
struct PeriodTotals {
    sum: u64,
    count: u64,
}

/// The values of the last two consecutive periods in which anything was measured.
#[derive(Debug, Default)]
pub(super) struct RecentMean {
    /// The start of the current period.
    period_started_at: Instant,
    current_period: PeriodTotals,
    previous_period: PeriodTotals,
}

impl RecentMean {
    pub(super) fn record(&mut self, now: Instant, value: u64) {
        let periods = now.ms_since(self.period_started_at) / AVERAGING_PERIOD_MS;
        for _ in 0..periods.min(2) {
            self.previous_period = std::mem::take(&mut self.current_period);
            self.period_started_at = now;
        }
        self.current_period.sum += value;
        self.current_period.count += 1;
    }

    pub(super) fn mean(&self, now: Instant) -> Option<u64> {
        (self.current_period.sum + self.previous_period.sum)
            .checked_div(self.current_period.count + self.previous_period.count)
            .filter(|_| now.ms_since(self.period_started_at) < MEASUREMENT_TTL_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_mean_drops_old_periods_and_expires_when_idle() {
        let mut recent = RecentMean::default();
        let at = |s: u64| Instant(0).plus_ms(s * 1000);
        for (second, value, mean) in [(0, 10, 10), (4, 30, 20), (8, 50, 40), (60, 7, 7)] {
            recent.record(at(second), value);
            assert_eq!(recent.mean(at(second + 100)), Some(mean));
        }
        assert_eq!(recent.mean(at(360)), None);
    }
}
