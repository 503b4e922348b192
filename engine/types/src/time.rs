//! The monotonic time that the logic receives instead of reading a clock.

use core::time::Duration;

/// A monotonic time in nanoseconds from an arbitrary origin. The event loop reads the clock and
/// passes the value in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(pub u64);

impl Instant {
    /// Returns the time elapsed since `earlier`, saturating at zero.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }

    /// Returns the instant `ms` milliseconds later.
    #[must_use]
    pub fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms.saturating_mul(1_000_000)))
    }

    /// Returns the instant `ms` milliseconds earlier, saturating at zero.
    #[must_use]
    pub fn minus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_sub(ms.saturating_mul(1_000_000)))
    }

    /// Returns the earliest of the given deadlines, or `None` if none is set.
    #[must_use]
    pub fn earliest<const N: usize>(deadlines: [Option<Self>; N]) -> Option<Self> {
        // This is on the hot path, so it uses a sentinel that no real deadline reaches.
        const NEVER: Instant = Instant(u64::MAX);
        let earlier = |first: Self, next: Option<Self>| next.map_or(first, |next| first.min(next));
        let first = deadlines.into_iter().fold(NEVER, earlier);
        (first != NEVER).then_some(first)
    }

    /// Returns the whole milliseconds elapsed since `earlier`, saturating at zero.
    #[must_use]
    pub fn ms_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0) / 1_000_000
    }

    /// Returns the whole microseconds elapsed since `earlier`, saturating at zero.
    #[must_use]
    pub fn us_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0) / 1000
    }
}
