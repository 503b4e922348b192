//! Measures the network round trip to a follower on the leader, without extra messages.
//!
//! A follower with one Fetch in flight reports its own processing time, so the rest is the network.
//! A pipelining follower instead reports how many responses it has received. It often sends that
//! report at once, but sometimes only after a flush, so the shortest delay is the round trip.

use super::micros;
use super::recent::Recent;
use quorate_raft::Instant;

/// The round trip measurements of one connection.
#[derive(Debug, Default)]
pub struct RoundTrip {
    unpipelined: Recent,
    pipelined: Recent,
    /// The number of responses sent in the current pipelining session.
    responses: u64,
    /// The number and the time of the response that is being timed.
    timed: Option<(u64, Instant)>,
}

impl RoundTrip {
    /// Records a round trip from which the follower's processing time has been subtracted.
    #[inline]
    pub fn record(&mut self, now: Instant, round_trip_us: u64) {
        self.unpipelined.record(now, round_trip_us);
    }

    /// Counts a response of a pipelining session.
    #[inline]
    pub fn on_session_response(&mut self, now: Instant) {
        self.responses += 1;
        self.timed.get_or_insert((self.responses, now));
    }

    /// Handles a Fetch which reports that `responses` responses of its session have arrived.
    #[inline]
    pub fn on_session_fetch(&mut self, now: Instant, responses: u64) {
        if responses == 0 {
            (self.responses, self.timed) = (0, None);
        } else if let Some((_, sent)) = self.timed.take_if(|(number, _)| *number <= responses) {
            self.pipelined.record(now, micros(sent, now));
        }
    }

    /// Returns the recent round trip in microseconds, if it is known.
    #[must_use]
    pub fn micros(&self, now: Instant) -> Option<u64> {
        match self.pipelined.since > self.unpipelined.since {
            true => self.pipelined.min(),
            false => self.unpipelined.mean(now).or(self.pipelined.min()),
        }
    }
}
