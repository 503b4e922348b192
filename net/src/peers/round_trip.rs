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

/// The disk rests while a response of this size travels, as it does on a round trip of this length.
const FULL_BYTES: u64 = 512 << 10;
const FULL_AS_US: u64 = 800;

#[derive(Default)]
pub(crate) struct RoundTrip {
    since: Instant,
    responses: u32,
    shortest_us: u64,
    fewest_bytes: u64,
    /// Responses of [`FULL_BYTES`] or more.
    full: u32,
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
            self.full += u32::from(bytes >= FULL_BYTES);
            self.responses = self.responses.saturating_add(1);
        }
    }
}

impl Peers {
    /// The round trip to the leader, once for each period. Many full responses count as a long one.
    pub fn take_round_trip_us(&mut self) -> Option<u64> {
        let period = self.round_trip.as_mut()?;
        let is_over =
            period.responses >= RESPONSES_MIN && self.now.ms_since(period.since) >= PERIOD_MS;
        let period = is_over.then(|| std::mem::take(period))?;
        let us = period
            .shortest_us
            .saturating_sub(period.fewest_bytes / BYTES_PER_US);
        Some(if period.full >= RESPONSES_MIN {
            us.max(FULL_AS_US)
        } else {
            us
        })
    }
}
