//! The current time, which the event loop reads once and passes to code that has no clock.

use quorate_raft::Instant;

/// The current time on both the monotonic clock and the wall clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Monotonic time, used for all timers.
    pub instant: Instant,
    /// Wall-clock time in milliseconds since the Unix epoch. It is never used for timers.
    pub wall_ms: i64,
}

impl Now {
    /// Converts a past or future `instant` to wall-clock milliseconds.
    #[must_use]
    pub fn wall_ms_of(self, instant: Instant) -> i64 {
        self.wall_ms - self.instant.ms_since(instant).cast_signed()
            + instant.ms_since(self.instant).cast_signed()
    }
}
