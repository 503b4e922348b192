//! Estimates the round-trip time to the leader from a follower's regular Fetches.
//!
//! The estimate decides how many Fetches are pipelined. The leader reports how long it held each
//! Fetch, and the follower subtracts that time. Queueing can only add time, so the estimate is the
//! minimum over a measurement period. TCP's own estimate is not used, because behind a proxy it
//! covers only the path to the proxy.
//!
//! Frequent large responses raise the estimate enough to turn pipelining on, so that a follower
//! receives records while it writes earlier ones. So do a disk that gains from overlapping writes,
//! and packet loss (`packet_loss.rs`).

use super::Peers;
use super::packet_loss::LossDetector;
use quorate_raft::Instant;
use quorate_wire::ApiResponse;

/// The minimum duration of a measurement period.
const MEASUREMENT_PERIOD_MS: u64 = 1_000;
const SAMPLES_PER_PERIOD_MIN: u32 = 16;

/// The approximate rate at which the leader processes small records. It is used to subtract
/// processing time when all responses are large.
const LEADER_PROCESSING_BYTES_PER_US: u64 = 50;

/// Lower bounds on the reported round-trip time when Fetch responses are often large. Each entry is
/// `(response size in bytes, lower bound in microseconds)`.
///
/// The round-trip time decides whether Fetches are pipelined. Large responses benefit from
/// pipelining just as a slow network does, because the disk idles while they are built, sent and
/// verified. The first bound is high enough to keep pipelining on, but not to turn it on.
const RTT_FLOOR_US_BY_RESPONSE_SIZE: [(u64, u64); 2] = [(64 << 10, 400), (128 << 10, 800)];

/// The lower bound on the reported round-trip time while the link loses packets. It selects a
/// pipeline depth of 8.
const LOSSY_LINK_RTT_FLOOR_US: u64 = 2_400;

/// The lower bound on the reported round-trip time while the follower's write groups overlap. It
/// selects a pipeline depth of 4.
const OVERLAPPING_WRITES_RTT_FLOOR_US: u64 = 800;

#[derive(Default)]
pub(crate) struct RoundTripEstimator {
    loss_detector: LossDetector,
    do_writes_overlap: bool,
    // The remaining fields describe the current measurement period.
    /// Whether `do_writes_overlap` has changed, which ends the period early.
    has_overlap_changed: bool,
    period_started_at: Instant,
    response_count: u32,
    shortest_round_trip_us: u64,
    smallest_response_bytes: u64,
    /// The number of responses that reached each size in [`RTT_FLOOR_US_BY_RESPONSE_SIZE`].
    large_response_counts: [u32; 2],
}

impl RoundTripEstimator {
    pub(super) fn on_response(&mut self, sent: Instant, now: Instant, response: &ApiResponse) {
        if let ApiResponse::Fetch(fetch) = response
            && let Ok(held_us) = u64::try_from(fetch.held_us)
        {
            if self.response_count == 0 {
                (
                    self.period_started_at,
                    self.shortest_round_trip_us,
                    self.smallest_response_bytes,
                ) = (now, u64::MAX, u64::MAX);
            }
            let us = now.us_since(sent).saturating_sub(held_us);
            self.shortest_round_trip_us = self.shortest_round_trip_us.min(us);
            let bytes = response.record_bytes() as u64;
            self.loss_detector.on_response(sent, now, us, bytes);
            self.smallest_response_bytes = self.smallest_response_bytes.min(bytes);
            for (count, (least, _)) in self
                .large_response_counts
                .iter_mut()
                .zip(RTT_FLOOR_US_BY_RESPONSE_SIZE)
            {
                *count += u32::from(bytes >= least);
            }
            self.response_count = self.response_count.saturating_add(1);
        }
    }

    fn estimate_us(&self) -> u64 {
        let us = (self.shortest_round_trip_us)
            .saturating_sub(self.smallest_response_bytes / LEADER_PROCESSING_BYTES_PER_US);
        let sizes = self
            .large_response_counts
            .iter()
            .zip(RTT_FLOOR_US_BY_RESPONSE_SIZE);
        let frequent = sizes.filter(|(count, _)| **count >= SAMPLES_PER_PERIOD_MIN);
        frequent.map(|(_, (_, as_us))| as_us).fold(us, u64::max)
    }

    /// Ends the measurement period, and returns the round-trip time to report.
    fn finish_period(&mut self, now: Instant) -> u64 {
        let us = self.estimate_us();
        (self.response_count, self.large_response_counts) = (0, [0; 2]);
        self.has_overlap_changed = false;
        if self.loss_detector.is_lossy(now) {
            us.max(LOSSY_LINK_RTT_FLOOR_US)
        } else if self.do_writes_overlap {
            us.max(OVERLAPPING_WRITES_RTT_FLOOR_US)
        } else {
            us
        }
    }
}

impl Peers {
    /// Records whether the log's write groups overlap, which needs pipelined Fetches on a follower.
    #[inline]
    pub fn set_overlapping_writes(&mut self, do_writes_overlap: bool) {
        if let Some(estimator) = &mut self.round_trip {
            estimator.has_overlap_changed |= estimator.do_writes_overlap != do_writes_overlap;
            estimator.do_writes_overlap = do_writes_overlap;
        }
    }

    /// Returns the round-trip time to the leader, once per measurement period. Frequent large
    /// responses, overlapping writes and packet loss raise the estimate.
    pub fn take_round_trip_us(&mut self) -> Option<u64> {
        let period = self.round_trip.as_mut()?;
        let is_over = period.response_count >= SAMPLES_PER_PERIOD_MIN
            && (period.has_overlap_changed
                || self.now.ms_since(period.period_started_at) >= MEASUREMENT_PERIOD_MS);
        is_over.then(|| period.finish_period(self.now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_wire::fetch::FetchResponse;

    #[test]
    fn timeouts_in_different_periods_raise_the_estimate_but_held_fetches_do_not() {
        for (held_us, expected_us) in [(0, LOSSY_LINK_RTT_FLOOR_US), (199_900, 100)] {
            let mut estimator = RoundTripEstimator::default();
            let estimates = [1, 2, 3].map(|second| {
                let sent = Instant(0).plus_ms(second * 1000);
                let held = FetchResponse {
                    held_us,
                    ..FetchResponse::default()
                };
                let prompt = FetchResponse {
                    held_us: 0,
                    ..FetchResponse::default()
                };
                estimator.on_response(sent, Instant(sent.0 + 100_000), &prompt.into());
                estimator.on_response(sent, sent.plus_ms(200), &held.into());
                estimator.finish_period(sent.plus_ms(200))
            });
            assert_eq!(estimates, [100, 100, expected_us]);
        }
    }

    #[test]
    fn overlapping_writes_raise_only_a_short_round_trip_estimate() {
        for (shortest_round_trip_us, expected_us) in [(90, 800), (5000, 5000)] {
            let mut estimator = RoundTripEstimator {
                shortest_round_trip_us,
                do_writes_overlap: true,
                ..RoundTripEstimator::default()
            };
            assert_eq!(estimator.finish_period(Instant(0)), expected_us);
        }
    }

    #[test]
    fn large_responses_raise_the_round_trip_estimate_only_if_frequent() {
        for (shortest_round_trip_us, large_response_counts, expected_us) in [
            (90, [15, 15], 90),
            (90, [99, 15], 400),
            (90, [99, 16], 800),
            (5000, [99, 99], 5000),
        ] {
            let period = RoundTripEstimator {
                shortest_round_trip_us,
                large_response_counts,
                ..RoundTripEstimator::default()
            };
            assert_eq!(period.estimate_us(), expected_us);
        }
    }
}
