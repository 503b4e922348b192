//! Connection and memory counters shared by all event loops.
//!
//! All clients share one memory budget, because limits per connection do not bound the total: 1,000
//! connections with 16 MiB each would use about 16 GB. Each connection also has 64 KiB of its own,
//! so that other clients cannot block it completely. `descriptors.rs` shares out file descriptors
//! for the same reason.
//!
//! Closing every connection that exceeds a limit would not help, because a slow consumer would
//! reconnect and repeat its request. The policies that pause or close connections are in
//! `starved.rs` and `pressure.rs`.

use quorate_wire::ApiResponse;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The number of client connections that may be open above the limit (`overflow.rs`).
const OVERFLOW_MAX: usize = 32;

/// A bounded count of open connections, shared by event loops.
#[derive(Debug)]
pub struct ConnectionCount {
    open: AtomicUsize,
    overflow: AtomicUsize,
    max: usize,
}

impl ConnectionCount {
    /// Creates a counter that admits up to `max` connections.
    #[must_use]
    pub fn new(max: usize) -> Arc<Self> {
        let open = AtomicUsize::new(0);
        let overflow = AtomicUsize::new(0);
        Arc::new(Self {
            open,
            overflow,
            max,
        })
    }

    /// Counts a new connection, or returns `false` if the limit is reached.
    pub(super) fn try_add_connection(&self) -> bool {
        try_increment(&self.open, self.max)
    }

    pub(super) fn leave(&self) {
        self.open.fetch_sub(1, Ordering::Relaxed);
    }

    /// Counts a connection above the limit, or returns `false` if there are too many of those.
    pub(super) fn try_add_overflow(&self) -> bool {
        try_increment(&self.overflow, OVERFLOW_MAX)
    }

    pub(super) fn leave_overflow(&self) {
        self.overflow.fetch_sub(1, Ordering::Relaxed);
    }

    pub(super) fn is_overflow_crowded(&self) -> bool {
        self.overflow.load(Ordering::Relaxed) > OVERFLOW_MAX / 2
    }
}

fn try_increment(count: &AtomicUsize, max: usize) -> bool {
    let next = |count| (count < max).then_some(count + 1);
    count
        .fetch_update(Ordering::Relaxed, Ordering::Relaxed, next)
        .is_ok()
}

/// A memory budget for buffered requests, shared by all event loops. Each connection also has a
/// small allowance of its own, which does not count against this budget.
#[derive(Debug)]
pub struct RequestBudget {
    used: AtomicUsize,
    /// The number of connections whose reads are paused until memory is freed.
    waiting: AtomicUsize,
    max: usize,
}

impl RequestBudget {
    /// Creates a budget of `max` bytes.
    #[must_use]
    pub fn new(max: usize) -> Arc<Self> {
        let used = AtomicUsize::new(0);
        let waiting = AtomicUsize::new(0);
        Arc::new(Self { used, waiting, max })
    }

    pub(super) fn is_used(&self) -> bool {
        self.used.load(Ordering::Relaxed) >= self.max
    }

    /// Returns whether `bytes` may be preallocated for an incoming request. This is allowed only if
    /// at least half of the memory budget stays free.
    pub(super) fn may_preallocate(&self, bytes: usize) -> bool {
        self.used.load(Ordering::Relaxed) + bytes <= self.max / 2
    }

    /// Returns how many bytes must be freed to get below the limit.
    pub(super) fn excess_bytes(&self) -> usize {
        (self.used.load(Ordering::Relaxed) + 1).saturating_sub(self.max)
    }

    /// Records that one connection's use of the memory budget changed from `before` to `now` bytes.
    pub(super) fn change(&self, before: usize, now: usize) {
        if now >= before {
            self.used.fetch_add(now - before, Ordering::Relaxed);
        } else {
            let used = self.used.fetch_sub(before - now, Ordering::Relaxed);
            assert!(used >= before - now, "{used} bytes used, {before} of one");
        }
    }

    pub(super) fn begin_waiting(&self) {
        self.waiting.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn end_waiting(&self) {
        self.waiting.fetch_sub(1, Ordering::Relaxed);
    }

    /// Returns whether a connection on any loop is waiting for memory.
    pub(super) fn has_waiters(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }
}

/// A memory budget for responses not yet handed to the kernel, shared by all connections of one
/// kind.
///
/// At `max` the budget is *tight*: connections with a backlog of responses are paused, and
/// consumers get small responses. At 1.5 times `max` it is *exhausted*: no requests are served, and
/// connections that do not read their responses are closed.
#[derive(Debug)]
pub struct AnswerBudget {
    used: AtomicUsize,
    max: usize,
}

impl AnswerBudget {
    /// Creates a budget with a soft limit of `max` bytes.
    #[must_use]
    pub fn new(max: usize) -> Arc<Self> {
        let used = AtomicUsize::new(0);
        Arc::new(Self { used, max })
    }

    /// Returns the number of bytes in use.
    #[must_use]
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    pub(super) fn is_tight(&self) -> bool {
        self.used() >= self.max
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.used() >= self.max + self.max / 2
    }

    /// Returns the free space left for responses to consumers.
    #[must_use]
    pub fn room(&self) -> AnswerRoom {
        let used = self.used();
        AnswerRoom {
            plenty: self.max.saturating_sub(used),
            last: (self.max + self.max / 2).saturating_sub(used),
        }
    }

    /// Counts a response's record bytes against the memory budget while the response travels to
    /// another event loop. The receiving loop must call [`Self::discharge`].
    pub fn charge(&self, response: &ApiResponse) {
        self.add(response.record_bytes());
    }

    /// Undoes [`Self::charge`] once the response has reached the event loop that owns its
    /// connection.
    pub fn discharge(&self, response: &ApiResponse) {
        self.sub(response.record_bytes());
    }

    pub(super) fn add(&self, bytes: usize) {
        self.used.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(super) fn sub(&self, bytes: usize) {
        let before = self.used.fetch_sub(bytes, Ordering::Relaxed);
        assert!(before >= bytes, "{bytes} bytes given back of {before}");
    }
}

/// A snapshot of the free space in the response budget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AnswerRoom {
    /// The bytes left in the memory budget for responses before its soft limit, at which consumers
    /// get only small responses.
    pub plenty: usize,
    /// The bytes left in the memory budget for responses before its hard limit, at which no more
    /// requests are served.
    pub last: usize,
}

impl AnswerRoom {
    /// Subtracts `bytes` from the free space.
    pub fn take(&mut self, bytes: usize) {
        self.plenty = self.plenty.saturating_sub(bytes);
        self.last = self.last.saturating_sub(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_counted_over_all_loops() {
        let count = ConnectionCount::new(2);
        assert!(count.try_add_connection() && count.try_add_connection());
        assert!(!count.try_add_connection());
        count.leave();
        assert!(count.try_add_connection());
    }

    #[test]
    fn response_budget_becomes_tight_before_it_is_exhausted() {
        let budget = AnswerBudget::new(100);
        budget.add(70);
        let mut room = budget.room();
        assert_eq!((room.plenty, room.last), (30, 80));
        room.take(50);
        assert_eq!((room.plenty, room.last), (0, 30));
        budget.add(50);
        assert!(budget.is_tight() && !budget.is_exhausted());
        budget.add(30);
        assert!(budget.is_exhausted());
        budget.sub(150);
        assert_eq!(budget.used(), 0);
    }
}
