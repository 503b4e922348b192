//! Access to the real monotonic and wall clocks. Only event loops read them, and pass the readings
//! down as [`Now`].

use quorate_raft::Instant;
use quorate_replica::Now;
use quorate_ring::clocks::{monotonic_ns, wall_ms};

/// The real monotonic and wall clocks. Only event loops own an instance.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    monotonic_origin_ns: u64,
}

impl Clock {
    /// Creates a clock whose monotonic time starts at zero now.
    #[must_use]
    pub fn new() -> Self {
        Self {
            monotonic_origin_ns: monotonic_ns(),
        }
    }

    /// Reads the monotonic clock only.
    #[must_use]
    pub fn instant(&self) -> Instant {
        Instant(monotonic_ns().saturating_sub(self.monotonic_origin_ns))
    }

    /// Reads the monotonic clock and the wall clock.
    #[must_use]
    pub fn read(&self) -> Now {
        Now {
            instant: self.instant(),
            wall_ms: wall_ms(),
        }
    }
}

impl Default for Clock {
    fn default() -> Self {
        Self::new()
    }
}
