//! Lease expiry times, tracked by the leader for the duration of its epoch.
//!
//! Deadlines are not replicated. They are measured on a *lease clock*, which advances by at most
//! half a second between two ticks that a quorum has confirmed. A stall of the cluster therefore
//! does not expire leases whose renewals it delayed.
//!
//! A new leader restarts each lease, except for the ages that earlier leaders have saved or handed
//! over by the rules of [`quorate_engine::internal::ttl`]. A lease's position is its serial number.

use super::store::{Lease, Store};
use quorate_engine::internal::AgeRange;
use quorate_engine::internal::ttl::{AgeCollector, DeadlineQueue, InheritedAges, KeyAge, TtlRules};
use quorate_engine::internal::{AgeTable, SavedAges};
use std::collections::HashMap;
use std::time::{Duration, Instant};

const LEASE_CLOCK_STEP_MAX: Duration = Duration::from_millis(500);
/// How long a non-voter may send no heartbeat before it is dropped from the member list.
const NON_VOTER_HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a new leader accepts a handover. A later one would contradict the remaining TTLs that
/// this leader has reported.
const HANDOVER_DELAY_MAX: Duration = Duration::from_secs(5);

struct TrackedLease {
    serial: u64,
    ttl_ms: u64,
    deadline_ms: u64,
    is_renewed: bool,
}

pub struct LeaseDeadlines {
    pub leader_epoch: u32,
    rules: TtlRules,
    /// The time of the last tick, on both the lease clock (which pauses during stalls) and the
    /// system clock.
    last_tick_at: (Duration, Instant),
    leases: HashMap<i64, TrackedLease>,
    queue: DeadlineQueue<i64>,
    /// Whether `leases` shows every renewal of this epoch, without which a handover is useless.
    knows_all_renewals: bool,
    last_save_ms: u64,
    /// The ages that this leader has proposed to save. They may still be committed until another
    /// change of the saved ages is applied.
    pub proposed_ages: Option<SavedAges>,
    last_contact_by_member: HashMap<u64, Duration>,
}

fn whole_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl LeaseDeadlines {
    /// Creates the deadlines for a new leader. If it cannot trust the saved ages, it restarts all
    /// leases and proposes to discard those ages.
    pub fn new(leader_epoch: u32, rules: TtlRules, store: &Store, trusts_saved_ages: bool) -> Self {
        let mut deadlines = Self {
            leader_epoch,
            rules,
            last_tick_at: (Duration::ZERO, Instant::now()),
            leases: HashMap::new(),
            queue: DeadlineQueue::default(),
            knows_all_renewals: true,
            last_save_ms: 0,
            proposed_ages: None,
            last_contact_by_member: HashMap::new(),
        };
        for lease in store.leases.values() {
            deadlines.add(lease);
        }
        let saved = store.lease_ages.table.clone();
        if trusts_saved_ages {
            deadlines.inherit(&InheritedAges {
                saved,
                ..InheritedAges::default()
            });
        } else if saved.range_count() > 0 {
            deadlines.proposed_ages = Some(SavedAges::default());
        }
        deadlines
    }

    /// Restarts all leases, because `store` has replaced the one that they belong to.
    pub fn restart_all(&mut self, store: &Store) {
        *self = Self::new(self.leader_epoch, self.rules, store, false);
        self.knows_all_renewals = false;
    }

    /// Shortens the leases that have not been renewed in this epoch, whose beginning is 0 on the
    /// lease clock.
    fn inherit(&mut self, ages: &InheritedAges) {
        for (id, lease) in self.leases.iter_mut().filter(|(_, one)| !one.is_renewed) {
            let deadline_ms = ages.time_left_ms(self.rules, lease.serial, lease.ttl_ms);
            if deadline_ms < lease.ttl_ms.min(lease.deadline_ms) {
                self.queue.remove(lease.ttl_ms, lease.deadline_ms, *id);
                lease.deadline_ms = deadline_ms;
                self.queue.insert(lease.ttl_ms, deadline_ms, *id);
            }
        }
    }

    /// Applies ages that the leader of `epoch` has handed over, if that was the previous epoch.
    pub fn on_handover(&mut self, epoch: u32, ranges: &[AgeRange]) {
        if self.leader_epoch.checked_sub(1) == Some(epoch)
            && self.knows_all_renewals
            && self.lease_clock_now() < HANDOVER_DELAY_MAX
        {
            self.inherit(&InheritedAges {
                handed_over: AgeTable::new(ranges),
                ..InheritedAges::default()
            });
        }
    }

    fn collect_ages(&self, mut collector: AgeCollector, clock_ms: u64) -> AgeTable {
        let mut ages = Vec::from_iter(self.leases.values().map(|lease| KeyAge {
            position: lease.serial,
            ttl_ms: lease.ttl_ms,
            age_ms: (clock_ms + lease.ttl_ms).saturating_sub(lease.deadline_ms),
            is_renewed: lease.is_renewed,
        }));
        ages.sort_unstable_by_key(|age| age.position);
        ages.into_iter().for_each(|age| collector.push(age));
        collector.finish()
    }

    /// Returns the ages for the next leader, after this leadership has ended. They leave out the
    /// last tick, which may have overlapped with the time that the next leader counts.
    pub fn handover(&self) -> Vec<AgeRange> {
        let clock_ms = whole_ms(self.last_tick_at.0.saturating_sub(LEASE_CLOCK_STEP_MAX));
        let ages = self.collect_ages(AgeCollector::for_handover(), clock_ms);
        ages.to_ranges()
    }

    /// Returns the ages that the leader should propose to save now, if there are any.
    pub fn ages_to_save(&mut self, store: &Store) -> Option<&SavedAges> {
        let clock_ms = whole_ms(self.last_tick_at.0);
        let save_ms = self.rules.next_save_ms(self.last_save_ms, &self.queue);
        if self.proposed_ages.is_none() && save_ms.is_some_and(|ms| ms <= clock_ms) {
            self.last_save_ms = clock_ms;
            let previous = store.lease_ages.clone();
            let table = self.collect_ages(AgeCollector::for_save(self.rules, previous), clock_ms);
            self.proposed_ages = (table.range_count() > 0).then(|| SavedAges {
                history_id: 0,
                examined_end: store.cluster.grants + 1,
                table,
            });
        }
        self.proposed_ages.as_ref()
    }

    /// Returns whether a renewal of `lease` must void an age that is saved, or that may still be.
    pub fn has_saved_age(&self, lease: &Lease, store: &Store) -> bool {
        let mut saves = [&store.lease_ages].into_iter().chain(&self.proposed_ages);
        self.rules.is_long(lease.ttl_ms())
            && saves.any(|ages| ages.table.age_ms(lease.serial).is_some())
    }

    fn lease_clock_now(&self) -> Duration {
        self.last_tick_at.0 + self.last_tick_at.1.elapsed().min(LEASE_CLOCK_STEP_MAX)
    }

    pub fn tick(&mut self) {
        self.last_tick_at = (self.lease_clock_now(), Instant::now());
    }

    /// Advances the lease clock by `step`, for tests that cannot wait for a long TTL.
    pub fn skip_time(&mut self, step: Duration) {
        self.last_tick_at.0 += step;
    }

    /// Returns the IDs of the leases that had expired as of the last tick, short ones first.
    pub fn expired_leases(&self) -> impl Iterator<Item = i64> {
        self.queue.expired(whole_ms(self.last_tick_at.0))
    }

    /// Returns the remaining time of a lease, or `None` if it is unknown or expired. An expired
    /// lease must not be renewed, because its revocation may be in flight.
    pub fn time_left(&self, id: i64) -> Option<Duration> {
        let end = Duration::from_millis(self.leases.get(&id)?.deadline_ms);
        let left = end.saturating_sub(self.lease_clock_now() + Duration::from_millis(1));
        (end > self.last_tick_at.0).then_some(left)
    }

    /// Starts the whole TTL of a lease that is not tracked yet.
    fn add(&mut self, lease: &Lease) -> &mut TrackedLease {
        let ttl_ms = lease.ttl_ms();
        let deadline_ms = whole_ms(self.lease_clock_now()) + 1 + ttl_ms;
        self.queue.insert(ttl_ms, deadline_ms, lease.id);
        let tracked = TrackedLease {
            serial: lease.serial,
            ttl_ms,
            deadline_ms,
            is_renewed: false,
        };
        self.leases.entry(lease.id).insert_entry(tracked).into_mut()
    }

    pub fn renew(&mut self, lease: &Lease) {
        self.remove_lease(lease.id);
        self.add(lease).is_renewed = true;
    }

    /// Starts or stops tracking a lease after a command that may have granted or revoked it.
    /// `lease` is `None` if it no longer exists.
    pub fn update_lease_tracking(&mut self, id: i64, lease: Option<&Lease>) {
        match lease {
            None => self.remove_lease(id),
            Some(lease) if !self.leases.contains_key(&id) => _ = self.add(lease),
            Some(_) => {}
        }
    }

    fn remove_lease(&mut self, id: i64) {
        if let Some(lease) = self.leases.remove(&id) {
            self.queue.remove(lease.ttl_ms, lease.deadline_ms, id);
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
