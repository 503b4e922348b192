//! A queue that shares bytes equally among its writers (self-clocked fair queuing).
//!
//! Each entry is due at a virtual time: the time of its arrival plus its size. The virtual clock
//! advances to each entry that leaves. So a smaller write overtakes larger ones, but only until
//! the clock has reached them, and no entry waits for ever.

use std::collections::BTreeMap;

/// Writes that wait for the bulk window, with at most one entry for each writer.
#[derive(Debug)]
pub struct FairQueue<T> {
    /// The entries by their virtual due time and their order of arrival.
    entries: BTreeMap<(u64, u64), T>,
    virtual_now: u64,
    arrivals: u64,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        Self {
            entries: BTreeMap::new(),
            virtual_now: 0,
            arrivals: 0,
        }
    }
}

impl<T> FairQueue<T> {
    /// Returns whether no entry is waiting.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Adds an entry, which waits the longer the more `bytes` it has.
    pub fn push(&mut self, bytes: usize, entry: T) {
        self.arrivals += 1;
        let due = self.virtual_now + bytes as u64;
        self.entries.insert((due, self.arrivals), entry);
    }

    /// Returns the entry that is served next.
    #[must_use]
    pub fn first(&self) -> Option<&T> {
        self.entries.values().next()
    }

    /// Removes the entry that is served next.
    pub fn pop(&mut self) -> Option<T> {
        let ((due, _), entry) = self.entries.pop_first()?;
        self.virtual_now = due;
        Some(entry)
    }

    /// Returns the entries in the order in which they are served.
    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.entries.values()
    }

    /// Removes the entries for which `is_kept` returns false.
    pub fn retain(&mut self, mut is_kept: impl FnMut(&T) -> bool) {
        self.entries.retain(|_, entry| is_kept(entry));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_writes_overtake_a_large_one_until_they_have_sent_as_many_bytes() {
        let mut queue = FairQueue::default();
        queue.push(1_000, "large");
        queue.push(100, "small");
        let mut overtaken = 0;
        while overtaken < 100 && queue.pop() == Some("small") {
            overtaken += 1;
            queue.push(100, "small");
        }
        assert_eq!(overtaken, 9);
    }
}
