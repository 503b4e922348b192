//! The deadlines of keys, sorted so that short TTLs do not wait behind a mass expiry of long ones.

use std::collections::{BTreeMap, BTreeSet};

/// The deadlines of keys, in one queue for each power of two of their TTLs.
#[derive(Debug, Default)]
pub struct DeadlineQueue<Id> {
    queues_by_ttl_class: BTreeMap<u32, BTreeSet<(u64, Id)>>,
}

fn ttl_class(ttl_ms: u64) -> u32 {
    ttl_ms.max(1).ilog2()
}

impl<Id: Copy + Ord> DeadlineQueue<Id> {
    /// Adds the deadline of a key.
    pub fn insert(&mut self, ttl_ms: u64, deadline_ms: u64, id: Id) {
        let queue = self.queues_by_ttl_class.entry(ttl_class(ttl_ms));
        queue.or_default().insert((deadline_ms, id));
    }

    /// Removes what [`Self::insert`] has added. Returns whether the queue had it.
    pub fn remove(&mut self, ttl_ms: u64, deadline_ms: u64, id: Id) -> bool {
        let queue = self.queues_by_ttl_class.get_mut(&ttl_class(ttl_ms));
        queue.is_some_and(|queue| queue.remove(&(deadline_ms, id)))
    }

    /// Returns the earliest deadline.
    #[must_use]
    pub fn next_deadline_ms(&self) -> Option<u64> {
        let queues = self.queues_by_ttl_class.values();
        queues.filter_map(|queue| Some(queue.first()?.0)).min()
    }

    /// Returns the keys that have expired at `clock_ms`. Those with short TTLs come first.
    pub fn expired(&self, clock_ms: u64) -> impl Iterator<Item = Id> {
        self.queues_by_ttl_class.values().flat_map(move |queue| {
            let due = queue.iter().take_while(move |(ms, _)| *ms <= clock_ms);
            due.map(|(_, id)| *id)
        })
    }

    /// Returns a lower bound of the TTLs above `limit_ms`, or `None` if there is certainly none.
    pub(super) fn shortest_ttl_ms_above(&self, limit_ms: u64) -> Option<u64> {
        let mut queues = self.queues_by_ttl_class.range(ttl_class(limit_ms)..);
        let (class, _) = queues.find(|(_, queue)| !queue.is_empty())?;
        Some(1 << class)
    }
}
