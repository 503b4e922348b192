//! Measures the network round trip to a follower on the leader, without extra messages.
//!
//! The first Fetch after a response with records reports how long ago that response arrived. The
//! rest of the time since it was sent is the network. A pipelining follower also reports how many
//! responses it has received, which identifies the one that it means.

use super::recent::RecentMean;
use quorate_raft::{FETCH_PIPELINE_DEPTH_MAX, FetchSession, Instant};

const TRACKED_RESPONSES_MAX: u64 = FETCH_PIPELINE_DEPTH_MAX as u64;

/// The round trip measurements of one connection.
#[derive(Debug, Default)]
pub struct RoundTripEstimator {
    recent_round_trips: RecentMean,
    /// The number of Fetch responses since the last Fetch that continued no session.
    response_count: u64,
    /// When the latest responses with records were sent, indexed by their numbers.
    response_send_times: [Option<Instant>; FETCH_PIPELINE_DEPTH_MAX],
}

impl RoundTripEstimator {
    /// Records that a Fetch response is sent.
    #[inline]
    pub fn on_response(&mut self, now: Instant, has_records: bool) {
        self.response_count += 1;
        self.response_send_times[(self.response_count % TRACKED_RESPONSES_MAX) as usize] =
            has_records.then_some(now);
    }

    /// Handles a Fetch, and returns the round trip in nanoseconds if the Fetch completes one.
    #[inline]
    pub fn on_fetch(
        &mut self,
        now: Instant,
        session: Option<FetchSession>,
        worked_us: Option<u64>,
    ) -> Option<u64> {
        let number = match session {
            Some(session) if !session.is_first() => session.answers,
            _ => std::mem::take(&mut self.response_count),
        };
        let sent_at = self.response_send_times[(number % TRACKED_RESPONSES_MAX) as usize].take()?;
        let nanos = now.0.saturating_sub(sent_at.0 + worked_us? * 1000);
        self.recent_round_trips.record(now, nanos / 1000);
        Some(nanos)
    }

    /// Returns the recent round trip in microseconds, if it is known.
    #[must_use]
    pub fn mean_us(&self, now: Instant) -> Option<u64> {
        self.recent_round_trips.mean(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pipelined_round_trip_estimate_excludes_flush_time_and_idle_fetch_waits() {
        let mut link = RoundTripEstimator::default();
        let at = |ms| Instant(0).plus_ms(ms);
        let session = |answers| Some(FetchSession { id: 1, answers });
        link.on_response(at(0), true);
        link.on_response(at(91), true);
        link.on_fetch(at(92), session(1), Some(90_000));
        link.on_response(at(500), false);
        link.on_fetch(at(600), session(3), None);
        assert_eq!(link.mean_us(at(600)), Some(2000));
    }
}
