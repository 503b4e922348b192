//! Computes the completion times of requests to a modelled disk. The model has no jitter.

use std::time::{Duration, Instant};

/// The maximum idle time that a disk can accumulate as burst credit against its rate limits.
const BURST_CREDIT_MAX: Duration = Duration::from_millis(50);

/// The largest request that counts as one operation against the IOPS limit. Larger requests count
/// as several, as on cloud volumes.
const REQUEST_BYTES_MAX: usize = 256 * 1024;

/// The latencies and rate limits of a modelled disk. Requests run concurrently within the limits.
#[derive(Clone, Copy, Debug)]
pub struct DiskSpeed {
    /// The latency of a read or write.
    pub request: Duration,
    /// The latency of a flush.
    pub flush: Duration,
    /// The maximum number of reads and writes per second (IOPS).
    pub requests_per_s: f64,
    /// The maximum combined read and write throughput, in bytes per second.
    pub bytes_per_s: f64,
}

impl DiskSpeed {
    /// A disk speed with no added latency and no rate limits.
    pub const UNLIMITED: Self = Self {
        request: Duration::ZERO,
        flush: Duration::ZERO,
        requests_per_s: f64::INFINITY,
        bytes_per_s: f64::INFINITY,
    };
}

/// A rate limiter that schedules disk requests in arrival order.
pub(super) struct DiskRateLimiter {
    pub(super) speed: DiskSpeed,
    iops_reserved_until: Instant,
    bandwidth_reserved_until: Instant,
}

impl DiskRateLimiter {
    pub(super) fn new(speed: DiskSpeed, now: Instant) -> Self {
        Self {
            speed,
            iops_reserved_until: now,
            bandwidth_reserved_until: now,
        }
    }

    /// Charges a read or write arriving at `now` to the rate limits, and returns its completion
    /// time.
    pub(super) fn reserve_completion_time(&mut self, now: Instant, bytes: usize) -> Instant {
        let charge = |until: &mut Instant, amount: usize, rate: f64| {
            *until = (now - BURST_CREDIT_MAX).max(*until)
                + Duration::from_secs_f64(amount as f64 / rate);
        };
        let requests = bytes.div_ceil(REQUEST_BYTES_MAX);
        charge(
            &mut self.iops_reserved_until,
            requests,
            self.speed.requests_per_s,
        );
        charge(
            &mut self.bandwidth_reserved_until,
            bytes,
            self.speed.bytes_per_s,
        );
        now.max(self.iops_reserved_until)
            .max(self.bandwidth_reserved_until)
            + self.speed.request
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_requests_overlap_until_a_rate_limit_is_reached() {
        let speed = DiskSpeed {
            request: Duration::from_millis(2),
            requests_per_s: 1e3,
            bytes_per_s: 1e7,
            ..DiskSpeed::UNLIMITED
        };
        for (count, bytes, expected_ms) in [(50, 512, 2), (150, 512, 102), (30, 100_000, 252)] {
            let start = Instant::now();
            let mut schedule = DiskRateLimiter::new(speed, start);
            let now = start + Duration::from_secs(1);
            let ends = (0..count).map(|_| schedule.reserve_completion_time(now, bytes));
            assert_eq!(ends.max(), Some(now + Duration::from_millis(expected_ms)));
        }
    }
}
