//! Measures the round trip to the leader with the Fetches that a follower sends anyway.
//!
//! Queues and busy loops only ever add time. So the shortest round trip of a period counts.

use super::Peers;
use quorate_raft::Instant;
use quorate_wire::ApiResponse;

/// A period has at least this duration, and this many responses.
const PERIOD_MS: u64 = 1_000;
const RESPONSES_MIN: u32 = 16;

/// If all responses are large, the time includes the leader's work on them. It is about one
/// microsecond for this many bytes of small records.
const BYTES_PER_US: u64 = 50;

/// The disk rests while a large response is made, sent and checked. Frequent responses of each
/// size count as the round trip beside it. The smaller size keeps a pipeline, but begins none.
const LARGE_AS_US: [(u64, u64); 2] = [(64 << 10, 400), (128 << 10, 800)];

#[derive(Default)]
pub(crate) struct RoundTrip {
    since: Instant,
    responses: u32,
    shortest_us: u64,
    fewest_bytes: u64,
    /// Responses of at least each size in [`LARGE_AS_US`].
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
    /// The round trip to the leader, once for each period. Large responses count as a long one.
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
