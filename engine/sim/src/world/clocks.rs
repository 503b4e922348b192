//! The clocks of a node: they start anywhere, run faster or slower than the true time, and jump.

use crate::rng::Rng;
use crate::world::queue::{MS, Nanos};
use quorate_raft::Instant;
use quorate_replica::Now;

/// Wall clock at the beginning of a run, in ms since the Unix epoch.
const WALL_MS: i64 = 1_700_000_000_000;

/// The true time of day at `now`, in ms since the Unix epoch.
pub(crate) fn true_wall_ms(now: Nanos) -> i64 {
    WALL_MS + (now / MS).cast_signed()
}

/// The clocks of a node. They agree with nobody's.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clocks {
    /// Nanoseconds that the monotonic clock was ahead when the run began, and what it jumped since.
    ahead: u64,
    /// Nanoseconds that it counts in a true millisecond.
    ns_per_ms: u64,
    /// Milliseconds that the wall clock is ahead.
    wall_ahead_ms: i64,
}

impl Clocks {
    pub(crate) fn new(rng: &mut Rng, drift_max: u64) -> Self {
        Self {
            ahead: rng.below(1 << 40),
            ns_per_ms: MS - drift_max + rng.below(2 * drift_max + 1),
            wall_ahead_ms: i64::try_from(rng.below(2_000)).unwrap_or(0) - 1_000,
        }
    }

    /// What they say at `now`.
    pub(crate) fn read(self, now: Nanos) -> Now {
        let elapsed = now / MS * self.ns_per_ms + now % MS * self.ns_per_ms / MS;
        Now {
            instant: Instant(self.ahead + elapsed),
            wall_ms: true_wall_ms(now) + self.wall_ahead_ms,
        }
    }

    /// The true time from which on the monotonic clock says `instant` or more.
    pub(crate) fn time_of(self, instant: Instant) -> Nanos {
        let elapsed = instant.0.saturating_sub(self.ahead);
        let rest = elapsed % self.ns_per_ms * MS;
        elapsed / self.ns_per_ms * MS + rest.div_ceil(self.ns_per_ms)
    }

    /// Both jump by so many milliseconds, the monotonic one only ahead.
    pub(crate) fn jump(&mut self, ms: i64) {
        self.ahead += u64::try_from(ms).unwrap_or(0) * MS;
        self.jump_wall(ms);
    }

    /// Only the wall clock jumps.
    pub(crate) fn jump_wall(&mut self, ms: i64) {
        self.wall_ahead_ms += ms;
    }

    /// The wall clock is set to the true time.
    pub(crate) fn set_wall(&mut self) {
        self.wall_ahead_ms = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_and_its_reading_belong_to_each_other_at_any_speed() {
        let mut rng = Rng::new(5);
        for _ in 0..200 {
            let mut clocks = Clocks::new(&mut rng, 10_000);
            clocks.jump(7);
            let (at, later) = (rng.below(1 << 40), rng.below(1 << 30));
            let read = |at| clocks.read(at).instant;
            assert!(read(at + later) >= read(at));
            let instant = Instant(read(at).0 + rng.below(1_000));
            let reached = clocks.time_of(instant);
            assert!(read(reached) >= instant, "{at}: not yet at {reached}");
            assert!(read(reached - 1) < instant, "{at}: before {reached}");
        }
    }
}
