//! Simulated clocks with a random origin, drift and jumps.

use crate::rng::Rng;
use crate::world::queue::{MS, Nanos};
use quorate_raft::Instant;
use quorate_replica::Now;

/// Wall clock at the beginning of a run, in ms since the Unix epoch.
const INITIAL_WALL_CLOCK_MS: i64 = 1_700_000_000_000;

/// Returns the true wall-clock time at `now`, in ms since the Unix epoch.
pub(crate) fn true_wall_ms(now: Nanos) -> i64 {
    INITIAL_WALL_CLOCK_MS + (now / MS).cast_signed()
}

/// A node's monotonic and wall clocks, which are skewed relative to other nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clocks {
    /// The monotonic clock's initial value plus all its jumps, in ns.
    monotonic_offset_ns: u64,
    /// The number of nanoseconds that the monotonic clock advances per true millisecond.
    monotonic_ns_per_true_ms: u64,
    /// The wall clock's offset from the true time.
    wall_clock_skew_ms: i64,
}

impl Clocks {
    pub(crate) fn new(rng: &mut Rng, drift_max: u64) -> Self {
        Self {
            monotonic_offset_ns: rng.below(1 << 40),
            monotonic_ns_per_true_ms: MS - drift_max + rng.below(2 * drift_max + 1),
            wall_clock_skew_ms: i64::try_from(rng.below(2_000)).unwrap_or(0) - 1_000,
        }
    }

    /// Returns both clock readings at simulated time `now`.
    pub(crate) fn read(self, now: Nanos) -> Now {
        let elapsed = now / MS * self.monotonic_ns_per_true_ms
            + now % MS * self.monotonic_ns_per_true_ms / MS;
        Now {
            instant: Instant(self.monotonic_offset_ns + elapsed),
            wall_ms: true_wall_ms(now) + self.wall_clock_skew_ms,
        }
    }

    /// Returns the earliest simulated time at which the monotonic clock reads at least `instant`.
    pub(crate) fn instant_to_sim_time(self, instant: Instant) -> Nanos {
        let elapsed = instant.0.saturating_sub(self.monotonic_offset_ns);
        let rest = elapsed % self.monotonic_ns_per_true_ms * MS;
        elapsed / self.monotonic_ns_per_true_ms * MS + rest.div_ceil(self.monotonic_ns_per_true_ms)
    }

    /// Shifts both clocks by `ms`. A negative shift affects only the wall clock.
    pub(crate) fn jump(&mut self, ms: i64) {
        self.monotonic_offset_ns += u64::try_from(ms).unwrap_or(0) * MS;
        self.jump_wall_clock(ms);
    }

    /// Shifts only the wall clock by `ms`.
    pub(crate) fn jump_wall_clock(&mut self, ms: i64) {
        self.wall_clock_skew_ms += ms;
    }

    /// Resets the wall clock to the true time.
    pub(crate) fn reset_wall_clock(&mut self) {
        self.wall_clock_skew_ms = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_reading_and_true_time_convert_consistently_at_any_drift() {
        let mut rng = Rng::new(5);
        for _ in 0..200 {
            let mut clocks = Clocks::new(&mut rng, 10_000);
            clocks.jump(7);
            let at = rng.below(1 << 40);
            let later = rng.below(1 << 30);
            let read = |at| clocks.read(at).instant;
            assert!(read(at + later) >= read(at));
            let instant = Instant(read(at).0 + rng.below(1_000));
            let reached = clocks.instant_to_sim_time(instant);
            assert!(read(reached) >= instant, "{at}: not yet at {reached}");
            assert!(read(reached - 1) < instant, "{at}: before {reached}");
        }
    }
}
