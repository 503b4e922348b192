//! Lease expiry times, tracked by the leader for the duration of its epoch.
//!
//! Deadlines are not replicated: a new leader restarts every lease with its full TTL. They are
//! measured on a *lease clock*, which advances by at most half a second between two ticks that a
//! quorum has confirmed. A stall of the cluster therefore does not expire leases whose renewals it
//! delayed.

use super::store::Lease;
use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

const LEASE_CLOCK_STEP_MAX: Duration = Duration::from_millis(500);
/// How long a non-voter may send no heartbeat before it is dropped from the member list.
const NON_VOTER_HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(10);

pub struct LeaseDeadlines {
    pub leader_epoch: u32,
    /// The time of the last tick, on both the lease clock (which pauses during stalls) and the
    /// system clock.
    last_tick_at: (Duration, Instant),
    deadline_by_lease: HashMap<i64, Duration>,
    leases_by_deadline: BTreeSet<(Duration, i64)>,
    last_contact_by_member: HashMap<u64, Duration>,
}

impl LeaseDeadlines {
    /// Creates the deadlines for a new leader, restarting every lease with its full TTL.
    pub fn new<'a>(leader_epoch: u32, leases: impl Iterator<Item = &'a Lease>) -> Self {
        let (deadline_by_lease, leases_by_deadline, last_contact_by_member) = Default::default();
        let mut deadlines = Self {
            leader_epoch,
            last_tick_at: (Duration::ZERO, Instant::now()),
            deadline_by_lease,
            leases_by_deadline,
            last_contact_by_member,
        };
        leases.for_each(|lease| deadlines.renew(lease));
        deadlines
    }

    fn lease_clock_now(&self) -> Duration {
        self.last_tick_at.0 + self.last_tick_at.1.elapsed().min(LEASE_CLOCK_STEP_MAX)
    }

    pub fn tick(&mut self) {
        self.last_tick_at = (self.lease_clock_now(), Instant::now());
    }

    /// Returns the IDs of the leases that had expired as of the last tick.
    pub fn expired_leases(&self) -> impl Iterator<Item = i64> {
        self.leases_by_deadline
            .range(..=(self.last_tick_at.0, i64::MAX))
            .map(|(_, id)| *id)
    }

    /// Returns the remaining time of a lease, or `None` if it is unknown or expired. An expired
    /// lease must not be renewed, because its revocation may be in flight.
    pub fn time_left(&self, id: i64) -> Option<Duration> {
        self.deadline_by_lease
            .get(&id)
            .filter(|end| **end > self.last_tick_at.0)
            .map(|end| end.saturating_sub(self.lease_clock_now()))
    }

    pub fn renew(&mut self, lease: &Lease) {
        self.remove_lease(lease.id);
        let end = self.lease_clock_now() + Duration::from_secs(lease.ttl.unsigned_abs());
        self.deadline_by_lease.insert(lease.id, end);
        self.leases_by_deadline.insert((end, lease.id));
    }

    /// Starts or stops tracking a lease after a command that may have granted or revoked it.
    /// `lease` is `None` if it no longer exists.
    pub fn update_lease_tracking(&mut self, id: i64, lease: Option<&Lease>) {
        match lease {
            None => self.remove_lease(id),
            Some(lease) if !self.deadline_by_lease.contains_key(&id) => self.renew(lease),
            Some(_) => {}
        }
    }

    fn remove_lease(&mut self, id: i64) {
        if let Some(end) = self.deadline_by_lease.remove(&id) {
            self.leases_by_deadline.remove(&(end, id));
        }
    }

    pub fn record_member_contact(&mut self, member: u64) {
        self.last_contact_by_member
            .insert(member, self.lease_clock_now());
    }

    pub fn is_member_unresponsive(&mut self, member: u64) -> bool {
        let now = self.lease_clock_now();
        *self.last_contact_by_member.entry(member).or_insert(now) + NON_VOTER_HEARTBEAT_TIMEOUT
            < now
    }
}
