//! What time it is, for code that reads no clock: a loop reads both once and hands them down.

use quorate_raft::Instant;

/// One reading of both clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Monotonic; all timers.
    pub instant: Instant,
    /// Wall clock in ms since the Unix epoch; only for record timestamps and for people.
    pub wall_ms: i64,
}

impl Now {
    /// The wall-clock ms of an earlier (or later) `instant`.
    #[must_use]
    pub fn wall_ms_of(self, instant: Instant) -> i64 {
        self.wall_ms - self.instant.ms_since(instant).cast_signed()
            + instant.ms_since(self.instant).cast_signed()
    }
}
