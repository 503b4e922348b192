//! Keeps a link to a distant peer while a response may still be on its way.
//!
//! A link to a near peer is replaced whenever it is in the way, because that costs a millisecond.
//! With a round trip of 800 ms, a new link takes longer than an election timeout to become ready,
//! so replacing it for each new request would prevent every election.

use quorate_raft::Instant;

/// The round trip from which a peer counts as distant.
const DISTANT_ROUND_TRIP_MS: u64 = 250;

/// The longest round trip that is taken at face value.
const ROUND_TRIP_MAX_MS: u64 = 2_000;

/// The round trips to wait for a response before the link counts as broken.
const ROUND_TRIPS_OF_PATIENCE: u64 = 2;

/// Estimates a peer's round trip from the steps of a link's setup: the connect, and each response
/// of the handshake.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SetupTimer {
    step_began_at: Instant,
    longest_step_ms: u64,
}

impl SetupTimer {
    pub(super) fn start(now: Instant) -> Self {
        Self {
            step_began_at: now,
            longest_step_ms: 0,
        }
    }

    pub(super) fn on_step_completed(&mut self, now: Instant) {
        self.longest_step_ms = self.longest_step_ms.max(now.ms_since(self.step_began_at));
        self.step_began_at = now;
    }

    /// Returns whether the peer is distant, and may still respond to what was sent at `sent_at`.
    pub(super) fn may_still_respond(&self, now: Instant, sent_at: Instant) -> bool {
        let round_trip_ms = self.longest_step_ms.min(ROUND_TRIP_MAX_MS);
        round_trip_ms >= DISTANT_ROUND_TRIP_MS
            && now.ms_since(sent_at) < ROUND_TRIPS_OF_PATIENCE * round_trip_ms
    }

    /// Returns whether the peer is distant, and may still complete the current step of the setup.
    pub(super) fn may_still_complete_step(&self, now: Instant) -> bool {
        self.may_still_respond(now, self.step_began_at)
    }
}
