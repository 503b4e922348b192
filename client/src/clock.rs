//! A monotonic clock that keeps running while the machine is suspended.
//!
//! The standard library's and tokio's clocks stop in a suspend. The quorum's time does not, so an
//! owner that relied on them could wake up with a lock that another process has long taken.

use rustix::time::{ClockId, clock_gettime};
use std::ops::{Add, Sub};
use std::time::Duration;

/// A point in time, measured from the boot of the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BootInstant(Duration);

impl BootInstant {
    pub(crate) fn now() -> Self {
        let since_boot = clock_gettime(ClockId::Boottime).try_into();
        Self(since_boot.expect("the time since the boot is not negative"))
    }

    /// Returns the time from `earlier` until this instant, or zero if that is later.
    pub(crate) fn duration_since(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }

    /// Returns the time from now until this instant, or zero if it has passed.
    pub(crate) fn remaining(self) -> Duration {
        self.duration_since(Self::now())
    }
}

impl Add<Duration> for BootInstant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl Sub<Duration> for BootInstant {
    type Output = Self;

    /// Returns the earlier instant, or the boot if that is later.
    fn sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(duration))
    }
}
