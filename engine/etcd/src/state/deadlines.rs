//! Lease expiry times, tracked by the leader for the duration of its epoch.
//!
//! Deadlines are not replicated: a new leader restarts every lease with its full TTL. They are
//! measured on a *lease clock*, which advances by at most half a second between two ticks that a
//! quorum has confirmed. A stall of the cluster therefore does not expire leases whose renewals it
//! delayed.

use super::store::Lease;
use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

const STEP_MAX: Duration = Duration::from_millis(500);
/// How long a non-voter may send no heartbeat before it is dropped from the member list.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(10);

pub struct Deadlines {
    pub epoch: u32,
    /// The time of the last tick, on both the lease clock (which pauses during stalls) and the
    /// system clock.
    ticked: (Duration, Instant),
    by_lease: HashMap<i64, Duration>,
    by_time: BTreeSet<(Duration, i64)>,
    last_contact: HashMap<u64, Duration>,
}

impl Deadlines {
    /// Creates the deadlines for a new leader, restarting every lease with its full TTL.
    pub fn new<'a>(epoch: u32, leases: impl Iterator<Item = &'a Lease>) -> Self {
        let (by_lease, by_time, last_contact) = Default::default();
        let mut deadlines = Self {
            epoch,
            ticked: (Duration::ZERO, Instant::now()),
            by_lease,
            by_time,
            last_contact,
        };
        leases.for_each(|lease| deadlines.renew(lease));
        deadlines
    }

    fn now(&self) -> Duration {
        self.ticked.0 + self.ticked.1.elapsed().min(STEP_MAX)
    }

    pub fn tick(&mut self) {
        self.ticked = (self.now(), Instant::now());
    }

    /// Returns the IDs of the leases that had expired as of the last tick.
    pub fn expired_leases(&self) -> impl Iterator<Item = i64> {
        self.by_time
            .range(..=(self.ticked.0, i64::MAX))
            .map(|(_, id)| *id)
    }

    /// Returns the remaining time of a lease, or `None` if it is unknown or expired. An expired
    /// lease must not be renewed, because its revocation may be in flight.
    pub fn time_left(&self, id: i64) -> Option<Duration> {
        self.by_lease
            .get(&id)
            .filter(|end| **end > self.ticked.0)
            .map(|end| end.saturating_sub(self.now()))
    }

    pub fn renew(&mut self, lease: &Lease) {
        self.forget(lease.id);
        let end = self.now() + Duration::from_secs(lease.ttl.unsigned_abs());
        self.by_lease.insert(lease.id, end);
        self.by_time.insert((end, lease.id));
    }

    /// Starts or stops tracking a lease after a command that may have granted or revoked it.
    /// `lease` is `None` if it no longer exists.
    pub fn sync_lease(&mut self, id: i64, lease: Option<&Lease>) {
        match lease {
            None => self.forget(id),
            Some(lease) if !self.by_lease.contains_key(&id) => self.renew(lease),
            Some(_) => {}
        }
    }

    fn forget(&mut self, id: i64) {
        if let Some(end) = self.by_lease.remove(&id) {
            self.by_time.remove(&(end, id));
        }
    }

    pub fn record_contact(&mut self, member: u64) {
        self.last_contact.insert(member, self.now());
    }

    pub fn is_silent(&mut self, member: u64) -> bool {
        let now = self.now();
        *self.last_contact.entry(member).or_insert(now) + HEARTBEAT_TIMEOUT < now
    }
}
