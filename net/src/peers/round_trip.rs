//! Estimates the round-trip time to the leader from a follower's regular Fetches.
//!
//! The estimate decides how many Fetches are pipelined. The leader reports how long it held each
//! Fetch, and the follower subtracts that time. Queueing can only add time, so the estimate is the
//! minimum over a measurement period. TCP's own estimate is not used, because behind a proxy it
//! covers only the path to the proxy.
//!
//! Frequent large responses raise the estimate enough to turn pipelining on, so that a follower
//! receives records while it writes earlier ones.

use super::Peers;
use quorate_raft::Instant;
use quorate_wire::ApiResponse;

/// The minimum duration of a measurement period.
const PERIOD_MS: u64 = 1_000;
const RESPONSES_MIN: u32 = 16;

/// The approximate rate at which the leader processes small records. It is used to subtract
/// processing time when all responses are large.
const BYTES_PER_US: u64 = 50;

/// Lower bounds on the reported round-trip time when Fetch responses are often large. Each entry is
/// `(response size in bytes, lower bound in microseconds)`.
///
/// The round-trip time decides whether Fetches are pipelined. Large responses benefit from
/// pipelining just as a slow network does, because the disk idles while they are built, sent and
/// verified. The first bound is high enough to keep pipelining on, but not to turn it on.
const LARGE_AS_US: [(u64, u64); 2] = [(64 << 10, 400), (128 << 10, 800)];

#[derive(Default)]
pub(crate) struct RoundTrip {
    since: Instant,
    responses: u32,
    shortest_us: u64,
    fewest_bytes: u64,
    /// The number of responses that reached each size in [`LARGE_AS_US`].
    large: [u32; 2],
}

impl RoundTrip {
    pub(super) fn on_response(&mut self, sent: Instant, now: Instant, response: &ApiResponse) {
        if let ApiResponse::Fetch(fetch) = response
            && let Ok(held_us) = u64::try_from(fetch.held_us)
        {
            if self.responses == 0 {
                (self.since, self.shortest_us, self.fewest_bytes) = (now, u64::MAX, u64::MAX);
            }
            let us = (now.0.saturating_sub(sent.0) / 1000).saturating_sub(held_us);
            self.shortest_us = self.shortest_us.min(us);
            let bytes = response.record_bytes() as u64;
            self.fewest_bytes = self.fewest_bytes.min(bytes);
            for (count, (least, _)) in self.large.iter_mut().zip(LARGE_AS_US) {
                *count += u32::from(bytes >= least);
            }
            self.responses = self.responses.saturating_add(1);
        }
    }

    fn us(&self) -> u64 {
        let us = (self.shortest_us).saturating_sub(self.fewest_bytes / BYTES_PER_US);
        let sizes = self.large.iter().zip(LARGE_AS_US);
        let frequent = sizes.filter(|(count, _)| **count >= RESPONSES_MIN);
        frequent.map(|(_, (_, as_us))| as_us).fold(us, u64::max)
    }
}

impl Peers {
    /// Returns the round-trip time to the leader, once per measurement period. Frequent large
    /// responses raise the estimate.
    pub fn take_round_trip_us(&mut self) -> Option<u64> {
        let period = self.round_trip.as_mut()?;
        let is_over =
            period.responses >= RESPONSES_MIN && self.now.ms_since(period.since) >= PERIOD_MS;
        is_over.then(|| std::mem::take(period).us())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_frequent_large_responses_count_as_a_longer_round_trip() {
        for (shortest_us, large, expected_us) in [
            (90, [15, 15], 90),
            (90, [99, 15], 400),
            (90, [99, 16], 800),
            (5000, [99, 99], 5000),
        ] {
            let period = RoundTrip {
                shortest_us,
                large,
                ..RoundTrip::default()
            };
            assert_eq!(period.us(), expected_us);
        }
    }
}
