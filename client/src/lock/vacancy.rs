//! Decides when a contender skips the waiters ahead of it, because they leave a free lock
//! unclaimed.
//!
//! A contender cannot see since when a lock has been free, so it counts from its own first read of
//! that state. Waiters near the front read more often and skip earlier, which keeps the order of
//! the live ones and the number of reads low. A wrong skip costs a waiter only its place.

use super::keys::LockState;
use quorate_types::{Epoch, Offset};
use std::time::Duration;
use tokio::time::Instant;

/// The time for which the first waiter may leave the lock free.
const FIRST_WAITER_GRACE: Duration = Duration::from_secs(2);

/// The interval at which the second waiter reads the lock. The third one needs twice as long, and
/// so on.
const READ_INTERVAL_PER_PLACE: Duration = Duration::from_millis(400);

/// The number of places that have intervals of their own. Waiters further back read the lock only
/// at the rechecks that every wait has.
const PLACES_MAX: usize = 6;

/// A lock that is free, with the first waiter's id, the leader's epoch and the offset of an expired
/// heartbeat. If any of those changes, the first waiter gets its full time again.
type FreeState = (String, Epoch, Option<Offset>);

/// The time for which one contender has seen the lock free.
#[derive(Default)]
pub(super) struct Vacancy(Option<(FreeState, Instant)>);

impl Vacancy {
    /// Returns the time after which a contender with `waiters_ahead` must read the lock again, or
    /// zero if it may skip them now.
    pub(super) fn time_until_skip(
        &mut self,
        state: &LockState,
        is_free: bool,
        waiters_ahead: usize,
    ) -> Duration {
        let places = u32::try_from(waiters_ahead.clamp(1, PLACES_MAX)).expect("few places");
        let Some(first) = state.waiters().next().filter(|_| is_free) else {
            self.0 = None;
            return if waiters_ahead > PLACES_MAX {
                Duration::MAX
            } else {
                READ_INTERVAL_PER_PLACE * places
            };
        };
        let heartbeat = state.heartbeat_lookup.entry.as_ref();
        let seen = (
            first.to_owned(),
            state.epoch,
            heartbeat.map(|one| one.offset),
        );
        self.0.take_if(|(earlier, _)| *earlier != seen);
        let (_, since) = self.0.get_or_insert((seen, Instant::now()));
        // Each waiter ahead has seen the free lock by the time that its own grace ends.
        let grace = FIRST_WAITER_GRACE + READ_INTERVAL_PER_PLACE * (places - 1);
        grace.saturating_sub(since.elapsed())
    }
}
