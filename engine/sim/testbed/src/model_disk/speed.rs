//! When a request to a modelled disk ends. The model has no jitter.

use std::time::{Duration, Instant};

/// An idle disk saves up its rates for this long.
const BURST: Duration = Duration::from_millis(50);

/// A larger request counts as several, as on cloud volumes.
const REQUEST_BYTES_MAX: usize = 256 * 1024;

/// The delays and rates of a modelled disk. Requests overlap as far as the rates allow.
#[derive(Clone, Copy, Debug)]
pub struct DiskSpeed {
    /// The time of a read or a write.
    pub request: Duration,
    /// The time of a flush.
    pub flush: Duration,
    /// Reads and writes in a second, at most.
    pub requests_per_s: f64,
    /// Their bytes in a second, at most.
    pub bytes_per_s: f64,
}

impl DiskSpeed {
    /// As fast as this machine can serve it.
    pub const UNLIMITED: Self = Self {
        request: Duration::ZERO,
        flush: Duration::ZERO,
        requests_per_s: f64::INFINITY,
        bytes_per_s: f64::INFINITY,
    };
}

/// Shares the rates among the requests, in the order of their arrival.
pub(super) struct Schedule {
    pub(super) speed: DiskSpeed,
    requests_used_until: Instant,
    bytes_used_until: Instant,
}

impl Schedule {
    pub(super) fn new(speed: DiskSpeed, now: Instant) -> Self {
        Self {
            speed,
            requests_used_until: now,
            bytes_used_until: now,
        }
    }

    /// The end of a read or a write that arrives now.
    pub(super) fn end_of_transfer(&mut self, now: Instant, bytes: usize) -> Instant {
        let charge = |until: &mut Instant, amount: usize, rate: f64| {
            *until = (now - BURST).max(*until) + Duration::from_secs_f64(amount as f64 / rate);
        };
        let requests = bytes.div_ceil(REQUEST_BYTES_MAX);
        charge(
            &mut self.requests_used_until,
            requests,
            self.speed.requests_per_s,
        );
        charge(&mut self.bytes_used_until, bytes, self.speed.bytes_per_s);
        now.max(self.requests_used_until).max(self.bytes_used_until) + self.speed.request
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_overlap_until_a_rate_is_used_up() {
        let speed = DiskSpeed {
            request: Duration::from_millis(2),
            requests_per_s: 1e3,
            bytes_per_s: 1e7,
            ..DiskSpeed::UNLIMITED
        };
        for (count, bytes, expected_ms) in [(50, 512, 2), (150, 512, 102), (30, 100_000, 252)] {
            let start = Instant::now();
            let mut schedule = Schedule::new(speed, start);
            let now = start + Duration::from_secs(1);
            let ends = (0..count).map(|_| schedule.end_of_transfer(now, bytes));
            assert_eq!(ends.max(), Some(now + Duration::from_millis(expected_ms)));
        }
    }
}
