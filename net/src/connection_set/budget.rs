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

use super::traffic::TrafficTable;
use quorate_wire::ApiResponse;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The number of client connections that may be open above the limit (`overflow.rs`).
const OVER_LIMIT_CONNECTIONS_MAX: usize = 32;

/// A bounded count of open connections, shared by event loops.
#[derive(Debug)]
pub struct ConnectionCount {
    open_connections: AtomicUsize,
    over_limit_connections: AtomicUsize,
    max: usize,
    pub(super) traffic: Arc<TrafficTable>,
}

impl ConnectionCount {
    /// Creates a counter that admits up to `max` connections.
    #[must_use]
    pub fn new(max: usize) -> Arc<Self> {
        let open_connections = AtomicUsize::new(0);
        let over_limit_connections = AtomicUsize::new(0);
        Arc::new(Self {
            open_connections,
            over_limit_connections,
            max,
            traffic: Arc::default(),
        })
    }

    /// Counts a new connection, or returns `false` if the limit is reached.
    pub(super) fn try_add_connection(&self) -> bool {
        try_increment(&self.open_connections, self.max)
    }

    pub(super) fn max(&self) -> usize {
        self.max
    }

    pub(super) fn remove_connection(&self) {
        self.open_connections.fetch_sub(1, Ordering::Relaxed);
    }

    /// Counts a connection above the limit, or returns `false` if there are too many of those.
    pub(super) fn try_add_over_limit_connection(&self) -> bool {
        try_increment(&self.over_limit_connections, OVER_LIMIT_CONNECTIONS_MAX)
    }

    pub(super) fn remove_over_limit_connection(&self) {
        self.over_limit_connections.fetch_sub(1, Ordering::Relaxed);
    }

    pub(super) fn is_over_limit_quota_low(&self) -> bool {
        self.over_limit_connections.load(Ordering::Relaxed) > OVER_LIMIT_CONNECTIONS_MAX / 2
    }
}

fn try_increment(count: &AtomicUsize, max: usize) -> bool {
    let next = |count| (count < max).then_some(count + 1);
    count
        .try_update(Ordering::Relaxed, Ordering::Relaxed, next)
        .is_ok()
}

/// A memory budget for buffered requests, shared by all event loops. Each connection also has a
/// small allowance of its own, which does not count against this budget.
#[derive(Debug)]
pub struct RequestBudget {
    used_bytes: AtomicUsize,
    /// The number of connections whose reads are paused until memory is freed.
    waiting_connections: AtomicUsize,
    bytes_max: usize,
}

impl RequestBudget {
    /// Creates a budget of `bytes_max` bytes.
    #[must_use]
    pub fn new(bytes_max: usize) -> Arc<Self> {
        let used_bytes = AtomicUsize::new(0);
        let waiting_connections = AtomicUsize::new(0);
        Arc::new(Self {
            used_bytes,
            waiting_connections,
            bytes_max,
        })
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.used_bytes.load(Ordering::Relaxed) >= self.bytes_max
    }

    /// Returns whether `bytes` may be preallocated for an incoming request. This is allowed only if
    /// at least half of the memory budget stays free.
    pub(super) fn may_preallocate(&self, bytes: usize) -> bool {
        self.used_bytes.load(Ordering::Relaxed) + bytes <= self.bytes_max / 2
    }

    /// Returns how many bytes must be freed to get below the limit.
    pub(super) fn excess_bytes(&self) -> usize {
        (self.used_bytes.load(Ordering::Relaxed) + 1).saturating_sub(self.bytes_max)
    }

    /// Records that one connection's use of the memory budget changed from `before` to `now` bytes.
    pub(super) fn update_usage(&self, before: usize, now: usize) {
        if now >= before {
            self.used_bytes.fetch_add(now - before, Ordering::Relaxed);
        } else {
            let used = self.used_bytes.fetch_sub(before - now, Ordering::Relaxed);
            assert!(used >= before - now, "{used} bytes used, {before} of one");
        }
    }

    pub(super) fn add_waiter(&self) {
        self.waiting_connections.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn remove_waiter(&self) {
        self.waiting_connections.fetch_sub(1, Ordering::Relaxed);
    }

    /// Returns whether a connection on any loop is waiting for memory.
    pub(super) fn has_waiters(&self) -> bool {
        self.waiting_connections.load(Ordering::Relaxed) > 0
    }
}

/// A memory budget for responses not yet handed to the kernel, shared by all connections of one
/// kind.
///
/// At `soft_limit_bytes` the budget is *tight*: connections with a backlog of responses are paused,
/// and consumers get small responses. At 1.5 times `soft_limit_bytes` it is *exhausted*: no
/// requests are served, and connections that do not read their responses are closed.
#[derive(Debug)]
pub struct AnswerBudget {
    used_bytes: AtomicUsize,
    soft_limit_bytes: usize,
}

impl AnswerBudget {
    /// Creates a budget with a soft limit of `soft_limit_bytes` bytes.
    #[must_use]
    pub fn new(soft_limit_bytes: usize) -> Arc<Self> {
        let used_bytes = AtomicUsize::new(0);
        Arc::new(Self {
            used_bytes,
            soft_limit_bytes,
        })
    }

    /// Returns the number of bytes in use.
    #[must_use]
    pub fn used(&self) -> usize {
        self.used_bytes.load(Ordering::Relaxed)
    }

    pub(super) fn is_at_soft_limit(&self) -> bool {
        self.used() >= self.soft_limit_bytes
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.used() >= self.soft_limit_bytes + self.soft_limit_bytes / 2
    }

    /// Returns the free space left for responses to consumers.
    #[must_use]
    pub fn room(&self) -> AnswerRoom {
        let used = self.used();
        AnswerRoom {
            plenty: self.soft_limit_bytes.saturating_sub(used),
            last: (self.soft_limit_bytes + self.soft_limit_bytes / 2).saturating_sub(used),
        }
    }

    /// Counts a response's record bytes against the memory budget while the response travels to
    /// another event loop. The receiving loop must call [`Self::discharge`].
    pub fn charge(&self, response: &ApiResponse) {
        self.charge_bytes(response.record_bytes());
    }

    /// Undoes [`Self::charge`] once the response has reached the event loop that owns its
    /// connection.
    pub fn discharge(&self, response: &ApiResponse) {
        self.release_bytes(response.record_bytes());
    }

    pub(super) fn charge_bytes(&self, bytes: usize) {
        self.used_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(super) fn release_bytes(&self, bytes: usize) {
        let before = self.used_bytes.fetch_sub(bytes, Ordering::Relaxed);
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
    fn connection_limit_is_shared_by_all_event_loops() {
        let count = ConnectionCount::new(2);
        assert!(count.try_add_connection() && count.try_add_connection());
        assert!(!count.try_add_connection());
        count.remove_connection();
        assert!(count.try_add_connection());
    }

    #[test]
    fn response_budget_reaches_the_soft_limit_before_the_hard_limit() {
        let budget = AnswerBudget::new(100);
        budget.charge_bytes(70);
        let mut room = budget.room();
        assert_eq!((room.plenty, room.last), (30, 80));
        room.take(50);
        assert_eq!((room.plenty, room.last), (0, 30));
        budget.charge_bytes(50);
        assert!(budget.is_at_soft_limit() && !budget.is_exhausted());
        budget.charge_bytes(30);
        assert!(budget.is_exhausted());
        budget.release_bytes(150);
        assert_eq!(budget.used(), 0);
    }
}
