//! Rate limiting for background work that shares the disk with commits, such as catch-up reads and
//! snapshot creation.
//!
//! While clients append, the work gets a base rate plus a multiple of the appended bytes. So it
//! outpaces the growth of the log and finishes under any load. Without appends it is not limited.
//!
//! This limit applies in addition to the node's disk budget, because the work also competes with
//! commits for the CPUs and the network.

use crate::Instant;

/// How long clients count as active after an append.
const CLIENT_ACTIVITY_WINDOW_MS: u64 = 50;

/// The maximum budget that the rate limiter accumulates. It lets a distant replica receive a round
/// trip's worth of bytes in one response.
const BURST_BYTES: i64 = 1024 * 1024;

/// A token bucket that limits the bytes of background work while clients are appending.
#[derive(Debug)]
pub struct Pacer {
    bytes_per_s: u64,
    budget_per_appended_byte: u64,
    clients_active_until: Instant,
    /// The available bytes. Negative if the last step exceeded the budget.
    budget_bytes: i64,
    /// The time at which the budget was last refilled.
    last_refill_at: Instant,
}

impl Pacer {
    /// The default base rate of background work while clients are appending.
    pub const DEFAULT_BYTES_PER_S: u64 = 32 << 20;

    /// The configured rate that lets the speed of the disk decide the pace of catch-up.
    pub const RATE_FROM_DISK_SPEED: u64 = (1 << 40) - 1;

    /// Creates a limiter with a base rate, and with the budget that each appended byte adds.
    #[must_use]
    pub fn new(bytes_per_s: u64, budget_per_appended_byte: u64) -> Self {
        Self {
            bytes_per_s: bytes_per_s.max(1),
            budget_per_appended_byte,
            clients_active_until: Instant(0),
            budget_bytes: 0,
            last_refill_at: Instant(0),
        }
    }

    /// Records a client append of `bytes` bytes, which activates the rate limit and adds to the
    /// budget.
    pub fn on_append(&mut self, now: Instant, bytes: u64) {
        if now >= self.clients_active_until {
            // Work done while clients were idle is not charged.
            (self.budget_bytes, self.last_refill_at) = (0, now);
        }
        self.clients_active_until = now.plus_ms(CLIENT_ACTIVITY_WINDOW_MS);
        self.add_budget(
            bytes
                .saturating_mul(self.budget_per_appended_byte)
                .cast_signed(),
        );
    }

    /// Changes the base rate, and keeps the budget.
    pub fn set_rate(&mut self, bytes_per_s: u64) {
        self.bytes_per_s = bytes_per_s.max(1);
    }

    fn add_budget(&mut self, bytes: i64) {
        self.budget_bytes = self.budget_bytes.saturating_add(bytes).min(BURST_BYTES);
    }

    /// Refills the budget for the elapsed time. The background work calls this, to keep the cost
    /// off the append path.
    pub fn refill_budget(&mut self, now: Instant) {
        let nanos = u128::from(now.0.saturating_sub(self.last_refill_at.0));
        let bytes = nanos * u128::from(self.bytes_per_s) / 1_000_000_000;
        self.add_budget(i64::try_from(bytes).unwrap_or(BURST_BYTES));
        self.last_refill_at = now;
    }

    /// Returns how many bytes the background work may process now, or `None` if it is unlimited.
    pub fn budget(&mut self, now: Instant) -> Option<usize> {
        (now < self.clients_active_until).then(|| {
            self.refill_budget(now);
            usize::try_from(self.budget_bytes).unwrap_or(0)
        })
    }

    /// Deducts `bytes` of completed work from the budget.
    pub fn spend(&mut self, bytes: u64) {
        self.budget_bytes = self.budget_bytes.saturating_sub_unsigned(bytes);
    }

    /// Returns the earliest time at which the next step of background work may start.
    #[must_use]
    pub fn next_step_at(&self) -> Instant {
        let owed = u128::from(self.budget_bytes.min(0).unsigned_abs());
        let nanos = u64::try_from(owed * 1_000_000_000 / u128::from(self.bytes_per_s));
        Instant(
            self.last_refill_at
                .0
                .saturating_add(nanos.unwrap_or(u64::MAX)),
        )
        .min(self.clients_active_until)
    }
}
