//! Reads past events from the history for a lagging watch.
//!
//! The watch first searches the key tree for changes in its own range, so that thousands of quiet
//! watches can resume at a cost proportional to their events. If those events are a large part of
//! the history, it scans the history sequentially instead.

use super::entry::Entry;
use super::history::Change;
use super::keys::{MvccStore, WorkBudget};
use crate::api::interval::KeyRange;
use crate::api::messages::{WatchCreate, filter};
use std::sync::Arc;

/// The maximum number of keys or changes to visit at a time on a thread that serves connections.
pub const INLINE_SCAN_STEPS_MAX: usize = 4096;
/// The work limit for searching a watch's past events by key, which also bounds the number of
/// events found.
const KEY_SEARCH_STEPS_MAX: usize = 1 << 17;
/// The number of history entries that can be scanned sequentially for the cost of one step of a
/// search by key.
const CHANGES_PER_SEARCH_STEP: usize = 8;
/// The size of collected events at which a sequential history scan stops, after finishing the
/// current revision.
const EVENT_BATCH_BYTES: i64 = 512 << 10;

/// A watch, represented by the client's create request with the assigned watch ID filled in.
pub struct Watch(pub WatchCreate);

impl Watch {
    pub fn key_range(&self) -> KeyRange<'_> {
        KeyRange(&self.0.key, &self.0.range_end)
    }

    pub fn matches_entry(&self, new: &Entry) -> bool {
        let unwanted = if new.is_live() {
            filter::NOPUT
        } else {
            filter::NODELETE
        };
        self.key_range().contains_key(new.key())
            && !self.0.filters.contains(&unwanted)
            && new.mod_revision() >= self.0.start_revision
    }

    pub fn to_event(&self, change: &Change, keys: &MvccStore) -> Change {
        Change {
            new: change.new.clone(),
            old: self.0.prev_kv.then(|| keys.prev_kv(change)).flatten(),
        }
    }

    /// Returns the events among `changes` that match this watch.
    pub fn matching_events<'a>(
        &self,
        changes: impl IntoIterator<Item = &'a Change>,
        keys: &MvccStore,
    ) -> Vec<Change> {
        let wanted = changes
            .into_iter()
            .filter(|change| self.matches_entry(&change.new));
        wanted.map(|change| self.to_event(change, keys)).collect()
    }
}

/// The position of a lagging watch in the history.
#[derive(Clone, Copy)]
pub struct LaggingWatchPosition {
    /// The next revision that the watch needs to read.
    pub next_revision: i64,
    /// Whether searching by key proved too expensive for this watch, so that it scans the history
    /// sequentially.
    scans_sequentially: bool,
}

impl LaggingWatchPosition {
    pub fn from_revision(next_revision: i64) -> Self {
        Self {
            next_revision,
            scans_sequentially: false,
        }
    }
}

/// A pending history read for one lagging watch. It owns a snapshot of the keys, so it runs without
/// the state lock.
pub struct HistoryRead {
    pub watch: Arc<Watch>,
    keys: MvccStore,
    watch_position: LaggingWatchPosition,
}

/// The events read from the history for a watch, and the watch's position after them.
pub type HistoryReadResult = (Vec<Change>, LaggingWatchPosition);

impl HistoryRead {
    pub fn new(watch: Arc<Watch>, keys: MvccStore, watch_position: LaggingWatchPosition) -> Self {
        Self {
            watch,
            keys,
            watch_position,
        }
    }

    fn changes_left(&self) -> usize {
        let left = self
            .keys
            .positions_since_revision(self.watch_position.next_revision);
        (left.end - left.start) as usize
    }

    /// Reads the watch's next batch of events. Returns `None` if that would exceed the work limit
    /// `steps`.
    pub fn read(&self, steps: &mut WorkBudget) -> Option<HistoryReadResult> {
        let LaggingWatchPosition {
            next_revision,
            mut scans_sequentially,
        } = self.watch_position;
        if !scans_sequentially && next_revision > self.keys.compact_revision {
            let worthwhile =
                (self.changes_left() / CHANGES_PER_SEARCH_STEP).min(KEY_SEARCH_STEPS_MAX);
            let allowed = worthwhile.min(steps.0);
            let mut left = WorkBudget(allowed);
            let found =
                self.keys
                    .changes_in_range(self.watch.key_range(), next_revision, &mut left);
            steps.0 -= allowed - left.0;
            match found {
                Ok(changes) => {
                    let events = self.watch.matching_events(changes, &self.keys);
                    return Some((
                        events,
                        LaggingWatchPosition::from_revision(self.keys.revision + 1),
                    ));
                }
                Err(_) if allowed < worthwhile => return None,
                Err(_) => scans_sequentially = true,
            }
        }
        let (events, next_revision) = self.read_sequentially(steps)?;
        Some((
            events,
            LaggingWatchPosition {
                next_revision,
                scans_sequentially,
            },
        ))
    }

    /// Scans a batch of whole revisions sequentially. Returns the matching events and the next
    /// revision to read, or `None` if `steps` runs out.
    fn read_sequentially(&self, steps: &mut WorkBudget) -> Option<(Vec<Change>, i64)> {
        let mut events = Vec::new();
        let mut bytes = 0;
        let mut last = 0;
        let positions = self
            .keys
            .positions_since_revision(self.watch_position.next_revision);
        for (read, change) in self.keys.history().changes(positions).enumerate() {
            let revision = change.new.mod_revision();
            if revision > last && (bytes > EVENT_BATCH_BYTES || read >= INLINE_SCAN_STEPS_MAX / 2) {
                return Some((events, revision));
            }
            steps.consume(1).ok()?;
            last = revision;
            if self.watch.matches_entry(&change.new) {
                bytes += change.size_bytes();
                events.push(self.watch.to_event(change, &self.keys));
            }
        }
        Some((events, self.keys.revision + 1))
    }
}
