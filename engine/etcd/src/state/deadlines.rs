//! When leases end, as the leader of one epoch sees it.
//!
//! Its clock runs only between ticks that a majority has confirmed. A stall counts for half a
//! second, so it ends no lease whose renewal had to wait.

use super::store::Lease;
use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

const STEP_MAX: Duration = Duration::from_millis(500);
/// A member that is no voter leaves the list after this silence.
const MEMBER_SILENCE: Duration = Duration::from_secs(10);

pub struct Deadlines {
    pub epoch: u32,
    /// The time of the last tick, by this clock and by the machine's.
    ticked: (Duration, Instant),
    by_lease: HashMap<i64, Duration>,
    by_time: BTreeSet<(Duration, i64)>,
    heard: HashMap<u64, Duration>,
}

impl Deadlines {
    /// Each lease begins again with its whole TTL.
    pub fn new<'a>(epoch: u32, leases: impl Iterator<Item = &'a Lease>) -> Self {
        let (by_lease, by_time, heard) = Default::default();
        let mut deadlines = Self {
            epoch,
            ticked: (Duration::ZERO, Instant::now()),
            by_lease,
            by_time,
            heard,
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

    /// The leases that had ended at the last tick.
    pub fn ended(&self) -> impl Iterator<Item = i64> {
        self.by_time
            .range(..=(self.ticked.0, i64::MAX))
            .map(|(_, id)| *id)
    }

    /// `None` if it has ended. Its expiry may be in flight then, so it must not be renewed.
    pub fn left(&self, id: i64) -> Option<Duration> {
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

    /// A command may have begun or ended this lease.
    pub fn follow(&mut self, id: i64, lease: Option<&Lease>) {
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

    pub fn hear(&mut self, member: u64) {
        self.heard.insert(member, self.now());
    }

    pub fn is_silent(&mut self, member: u64) -> bool {
        let now = self.now();
        *self.heard.entry(member).or_insert(now) + MEMBER_SILENCE < now
    }
}
