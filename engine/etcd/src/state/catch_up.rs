//! How a watch that is behind finds its events in the history.
//!
//! It first looks for the changes of its own keys, so that thousands of quiet watches resume at the
//! cost of their events. If these are a large part of the history, it reads that in order.

use super::entry::Entry;
use super::history::Change;
use super::keys::{Keys, Steps};
use crate::api::interval::Interval;
use crate::api::messages::{WatchCreate, filter};
use std::sync::Arc;

/// A thread that serves connections takes no more steps at a time.
pub const QUICK_STEPS: usize = 4096;
/// A search by keys takes no more steps, and so finds no more changes.
const SEARCH_STEPS_MAX: usize = 1 << 17;
/// A step of that search costs as much as reading this many changes in order.
const CHANGES_PER_STEP: usize = 8;
/// Reading in order ends with the revision in which the events pass these bytes.
const SPAN_BYTES: i64 = 512 << 10;

/// The request of a client, with the id that it got.
pub struct Watch(pub WatchCreate);

impl Watch {
    pub fn interval(&self) -> Interval<'_> {
        Interval(&self.0.key, &self.0.range_end)
    }

    pub fn wants(&self, new: &Entry) -> bool {
        let unwanted = if new.is_live() {
            filter::NOPUT
        } else {
            filter::NODELETE
        };
        self.interval().has(new.key())
            && !self.0.filters.contains(&unwanted)
            && new.mod_revision() >= self.0.start_revision
    }

    pub fn show(&self, change: &Change, keys: &Keys) -> Change {
        Change {
            new: change.new.clone(),
            old: self.0.prev_kv.then(|| keys.before(change)).flatten(),
        }
    }

    /// Its events among `changes`.
    pub fn select<'a>(
        &self,
        changes: impl IntoIterator<Item = &'a Change>,
        keys: &Keys,
    ) -> Vec<Change> {
        let wanted = changes.into_iter().filter(|change| self.wants(&change.new));
        wanted.map(|change| self.show(change, keys)).collect()
    }
}

/// Where a watch stands in the history.
#[derive(Clone, Copy)]
pub struct Behind {
    /// The next revision that it needs.
    pub next: i64,
    /// A search by its keys has found too much.
    is_busy: bool,
}

impl Behind {
    pub fn from(next: i64) -> Self {
        Self {
            next,
            is_busy: false,
        }
    }
}

/// The next part of the history for one watch. Reading it needs no lock.
pub struct Span {
    pub watch: Arc<Watch>,
    keys: Keys,
    behind: Behind,
}

/// The events of a span, and where the watch stands after them.
pub type Read = (Vec<Change>, Behind);

impl Span {
    pub fn new(watch: Arc<Watch>, keys: Keys, behind: Behind) -> Self {
        Self {
            watch,
            keys,
            behind,
        }
    }

    fn changes_left(&self) -> usize {
        let left = self.keys.positions_from(self.behind.next);
        (left.end - left.start) as usize
    }

    /// `None`: it needs more than `steps`.
    pub fn read(&self, steps: &mut Steps) -> Option<Read> {
        let Behind { next, mut is_busy } = self.behind;
        if !is_busy && next > self.keys.compacted {
            let worthwhile = (self.changes_left() / CHANGES_PER_STEP).min(SEARCH_STEPS_MAX);
            let allowed = worthwhile.min(steps.0);
            let mut left = Steps(allowed);
            let found = self.keys.changes_of(self.watch.interval(), next, &mut left);
            steps.0 -= allowed - left.0;
            match found {
                Ok(changes) => {
                    let events = self.watch.select(changes, &self.keys);
                    return Some((events, Behind::from(self.keys.revision + 1)));
                }
                Err(_) if allowed < worthwhile => return None,
                Err(_) => is_busy = true,
            }
        }
        let (events, next) = self.read_in_order(steps)?;
        Some((events, Behind { next, is_busy }))
    }

    /// Reads whole revisions. Also returns the one after them.
    fn read_in_order(&self, steps: &mut Steps) -> Option<(Vec<Change>, i64)> {
        let (mut events, mut bytes, mut last) = (Vec::new(), 0, 0);
        let positions = self.keys.positions_from(self.behind.next);
        for (read, change) in self.keys.history().changes(positions).enumerate() {
            let revision = change.new.mod_revision();
            if revision > last && (bytes > SPAN_BYTES || read >= QUICK_STEPS / 2) {
                return Some((events, revision));
            }
            steps.take(1).ok()?;
            last = revision;
            if self.watch.wants(&change.new) {
                bytes += change.bytes();
                events.push(self.watch.show(change, &self.keys));
            }
        }
        Some((events, self.keys.revision + 1))
    }
}
