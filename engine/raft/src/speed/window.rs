//! Statistics over the current and the previous period of measurement.

/// The longest delay that is taken at face value, so that one outage cannot outweigh all else.
const DELAY_MAX_US: u64 = 2_000_000;

#[derive(Clone, Copy, Debug, Default)]
struct Period {
    sum_us: u64,
    count: u64,
    shortest_us: Option<u64>,
}

/// The delays of the last two periods.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RecentDelays {
    current: Period,
    previous: Period,
}

impl RecentDelays {
    pub(super) fn begin_period(&mut self) {
        self.previous = core::mem::take(&mut self.current);
    }

    /// Records a delay that is measured about every `interval_us`.
    ///
    /// A long delay keeps the next measurements from starting, and they would have waited for its
    /// end too. They are added, or a stall would count as little as one quick measurement.
    pub(super) fn record(&mut self, delay_us: u64, interval_us: u64) {
        let delay_us = delay_us.min(DELAY_MAX_US);
        let usual_us = self.shortest_us().map_or(delay_us, |us| us.min(delay_us));
        let omitted = (delay_us - usual_us) / interval_us;
        let period = &mut self.current;
        period.sum_us += (omitted + 1) * (2 * delay_us - omitted * interval_us) / 2;
        period.count += omitted + 1;
        period.shortest_us = Some(period.shortest_us.map_or(delay_us, |us| us.min(delay_us)));
    }

    pub(super) fn mean_us(&self) -> Option<u64> {
        (self.current.sum_us + self.previous.sum_us)
            .checked_div(self.current.count + self.previous.count)
    }

    pub(super) fn shortest_us(&self) -> Option<u64> {
        let both = [self.current.shortest_us, self.previous.shortest_us];
        both.into_iter().flatten().min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stall_counts_for_the_measurements_that_it_prevents_but_distance_does_not() {
        let cases: [(&[u64], u64); 4] = [
            (&[100, 100, 100], 100),
            (&[0, 40], 20),
            // The stall stands for 200, 150, 100, 50 and 0.
            (&[0, 0, 0, 0, 0, 200], 50),
            (&[60_000], 2_000),
        ];
        for (delays_ms, mean_ms) in cases {
            let mut delays = RecentDelays::default();
            for ms in delays_ms {
                delays.record(ms * 1000, 50_000);
            }
            assert_eq!(delays.mean_us(), Some(mean_ms * 1000), "{delays_ms:?}");
        }
    }

    #[test]
    fn delay_is_forgotten_after_two_periods() {
        let mut delays = RecentDelays::default();
        delays.record(7, 50);
        delays.begin_period();
        assert_eq!(delays.shortest_us(), Some(7));
        delays.begin_period();
        assert_eq!((delays.mean_us(), delays.shortest_us()), (None, None));
    }
}
