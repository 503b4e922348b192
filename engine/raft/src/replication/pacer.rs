//! The pace of work that shares the disk with commits: catching up, and making a snapshot.
//!
//! While clients append, such work gets a rate and a multiple of their bytes. So it is faster than
//! the log grows, and ends under any load. Without appends it runs at full speed.

use crate::types::Instant;

/// Clients count as active for so long after an append.
const BUSY_MS: u64 = 50;

/// What work may save up during a pause. A distant replica asks again only after a round trip, and
/// gets in one piece what that time has earned.
const BURST_BYTES: i64 = 1024 * 1024;

/// A budget of bytes.
#[doc(hidden)]
#[derive(Debug)]
pub struct Pacer {
    bytes_per_s: u64,
    times_appended: u64,
    busy_until: Instant,
    /// Below 0 if the last step took more.
    budget: i64,
    /// Time before this is in the budget.
    at: Instant,
}

impl Pacer {
    /// The usual rate beside appends.
    pub const BYTES_PER_S: u64 = 32 << 20;

    #[must_use]
    pub fn new(bytes_per_s: u64, times_appended: u64) -> Self {
        Self {
            bytes_per_s: bytes_per_s.max(1),
            times_appended,
            busy_until: Instant(0),
            budget: 0,
            at: Instant(0),
        }
    }

    /// Clients have appended so many bytes.
    pub fn on_append(&mut self, now: Instant, bytes: u64) {
        if now >= self.busy_until {
            // Earlier work was in nobody's way.
            (self.budget, self.at) = (0, now);
        }
        self.busy_until = now.plus_ms(BUSY_MS);
        self.earn(bytes.saturating_mul(self.times_appended).cast_signed());
    }

    fn earn(&mut self, bytes: i64) {
        self.budget = self.budget.saturating_add(bytes).min(BURST_BYTES);
    }

    /// Adds what the time has brought. Appends are many, so they leave that to the work.
    pub fn on_step(&mut self, now: Instant) {
        let nanos = u128::from(now.0.saturating_sub(self.at.0));
        let bytes = nanos * u128::from(self.bytes_per_s) / 1_000_000_000;
        self.earn(i64::try_from(bytes).unwrap_or(BURST_BYTES));
        self.at = now;
    }

    /// The bytes that the work may take now. `None`: any number.
    pub fn budget(&mut self, now: Instant) -> Option<usize> {
        (now < self.busy_until).then(|| {
            self.on_step(now);
            usize::try_from(self.budget).unwrap_or(0)
        })
    }

    /// The work has taken so many bytes.
    pub fn spend(&mut self, bytes: u64) {
        self.budget = self.budget.saturating_sub_unsigned(bytes);
    }

    /// When the next step may begin.
    #[must_use]
    pub fn due(&self) -> Instant {
        let owed = u128::from(self.budget.min(0).unsigned_abs());
        let nanos = u64::try_from(owed * 1_000_000_000 / u128::from(self.bytes_per_s));
        Instant(self.at.0.saturating_add(nanos.unwrap_or(u64::MAX))).min(self.busy_until)
    }
}
