//! The two clocks. Only loops own one; what they read is handed down as [`Now`].

use quorate_raft::Instant;
use quorate_replica::Now;
use quorate_ring::clocks::{monotonic_ns, wall_ms};

/// The real clocks. Only loops own one.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    zero_ns: u64,
}

impl Clock {
    /// A clock whose monotonic zero is now.
    #[must_use]
    pub fn new() -> Self {
        Self {
            zero_ns: monotonic_ns(),
        }
    }

    /// Reads the monotonic clock only.
    #[must_use]
    pub fn instant(&self) -> Instant {
        Instant(monotonic_ns().saturating_sub(self.zero_ns))
    }

    /// Reads both clocks.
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
