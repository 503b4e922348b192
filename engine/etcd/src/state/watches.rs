//! The watches registered on this member.
//!
//! A watch is in one of two states, like etcd's synced and unsynced watchers:
//!
//! - A *synced* watch is in the key index, and each matching write is appended to its bounded
//!   queue.
//! - A *lagging* watch (`behind`) stores only a revision, and reads the history when its client is
//!   ready. It adds no cost to writes.
//!
//! A watch lags if it starts at a past revision, its queue overflows, or a snapshot replaces the
//! store. It becomes synced when it reaches the end of the history, and is cancelled if compaction
//! overtakes it.

use super::catch_up::{HistoryRead, LaggingWatchPosition, Watch};
use super::history::Change;
use super::keys::MvccStore;
use super::store::CLOCK_DERIVED_REVISION_MIN;
use super::watch_index::{GlobalWatchId, WatchIndex};
use crate::api::error::Error;
use crate::api::interval::KeyRange;
use crate::api::messages::{WatchCreate, filter};
use crate::limit_hits::Limit;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::ops::{Bound, Range};
use std::sync::Arc;
use tokio::sync::Notify;

/// The maximum bytes of queued watch events, per stream and in total. The events share memory with
/// the history.
const QUEUED_EVENT_BYTES_MAX: (i64, i64) = (4 << 20, 256 << 20);
/// The maximum memory for watch registrations, per stream and in total.
const WATCH_MEMORY_BYTES_MAX: (usize, usize) = (64 << 20, 256 << 20);
/// The largest backlog of changes that a lagging watch reads under the state lock, after which it
/// is up to date.
const INLINE_CATCH_UP_CHANGES_MAX: u64 = 256;

/// Returns whether a watch from `start` resumes in a history that a restore has discarded.
///
/// A revision that follows the clock, but is far ahead of the store, stems from such a history.
/// Writes would never reach it, so the watch is cancelled as compacted, and its client lists again.
fn is_revision_lost_by_restore(start: i64, keys: &MvccStore) -> bool {
    const LAG_MAX: i64 = 100_000;
    (CLOCK_DERIVED_REVISION_MIN..1 << 53).contains(&start) && start > keys.revision + LAG_MAX
}

fn watch_memory_bytes(Watch(watch): &Watch) -> usize {
    let (key, end) = (&watch.key, &watch.range_end);
    let is_prefix = key.len() == end.len() && KeyRange(key, end).common_prefix() == key;
    // Any other range can need three tree nodes of its own in the index.
    let overhead = if end.is_empty() || is_prefix {
        640
    } else {
        2560 + end.len()
    };
    key.len() + end.len() + overhead
}

/// Adds a watch to, or removes it from, the index of watches that receive live events.
fn update_watch_index(index: &mut WatchIndex, stream: u64, Watch(watch): &Watch, is_listed: bool) {
    index.insert_or_remove(
        &watch.key,
        &watch.range_end,
        (stream, watch.watch_id),
        is_listed,
    );
}

#[derive(Default)]
struct WatchStreamState {
    watches: BTreeMap<i64, Arc<Watch>>,
    watch_memory_bytes: usize,
    next_watch_id: i64,
    event_queues: BTreeMap<i64, Vec<Change>>,
    queued_bytes: i64,
    lagging_watches: BTreeMap<i64, LaggingWatchPosition>,
    /// The ID of the lagging watch that last read the history, used for round-robin scheduling.
    last_served_watch_id: i64,
    /// The IDs of the watches that have had events since the last periodic progress notification.
    recently_active_watches: BTreeSet<i64>,
    wake_signal: Arc<Notify>,
}

/// The pending responses of a watch stream, to be sent in field order.
#[derive(Default)]
pub struct PendingResponses {
    /// The authorization error, if a watch has lost its permission. All other fields are then
    /// empty.
    pub auth_error: Option<Error>,
    pub queued_events: Vec<(Arc<Watch>, Vec<Change>)>,
    /// A history read for one lagging watch. The caller must execute it and then call
    /// [`Watches::advance_lagging_watch`].
    pub history_read: Option<HistoryRead>,
    /// A watch that was cancelled by compaction, as `(watch ID, oldest available revision)`.
    pub compacted_watch: Option<(i64, i64)>,
    /// The IDs of the watches to notify that they have all events up to `revision`. The ID -1 means
    /// the whole stream.
    pub progress_notify_ids: Vec<i64>,
    pub revision: i64,
}

#[derive(Clone, Copy, PartialEq)]
pub enum ProgressNotifyTrigger {
    None,
    Requested,
    Periodic,
}

#[derive(Default)]
pub struct Watches {
    streams: BTreeMap<u64, WatchStreamState>,
    index: WatchIndex,
    watch_memory_bytes: usize,
    queued_bytes: i64,
}

const EXPECT_STREAM_OPEN: &str = "the stream is open";

impl Watches {
    /// Returns the numbers of streams, watches and lagging watches.
    pub fn stream_and_watch_counts(&self) -> [usize; 3] {
        let sum = |count: fn(&WatchStreamState) -> usize| self.streams.values().map(count).sum();
        [
            self.streams.len(),
            sum(|stream| stream.watches.len()),
            sum(|stream| stream.lagging_watches.len()),
        ]
    }

    /// Registers a watch stream. Returns its number and a notifier that fires when it has pending
    /// responses.
    pub fn open_stream(&mut self) -> (u64, Arc<Notify>) {
        let number = self
            .streams
            .last_key_value()
            .map_or(0, |(last, _)| last + 1);
        (
            number,
            self.streams.entry(number).or_default().wake_signal.clone(),
        )
    }

    pub fn close_stream(&mut self, number: u64) {
        let stream = self.streams.remove(&number).expect(EXPECT_STREAM_OPEN);
        stream
            .watches
            .values()
            .for_each(|watch| update_watch_index(&mut self.index, number, watch, false));
        self.watch_memory_bytes -= stream.watch_memory_bytes;
        self.queued_bytes -= stream.queued_bytes;
    }

    /// Adds a watch to stream `number`. Returns the watch ID, or etcd's message for rejecting the
    /// watch.
    pub fn create(
        &mut self,
        number: u64,
        request: WatchCreate,
        keys: &MvccStore,
    ) -> Result<i64, &'static str> {
        let stream = self.streams.get_mut(&number).expect(EXPECT_STREAM_OPEN);
        let start = request.start_revision;
        let mut watch = Watch(WatchCreate {
            key: Bytes::copy_from_slice(std::cmp::max(&request.key, &[0])),
            range_end: Bytes::copy_from_slice(&request.range_end),
            filters: (filter::NOPUT..=filter::NODELETE)
                .filter(|one| request.filters.contains(one))
                .collect(),
            ..request
        });
        if start < 0 {
            return Err("etcdserver: mvcc: required revision has been compacted");
        } else if !watch.key_range().contains_key(&watch.0.key) {
            return Err("mvcc: watcher range is empty");
        } else if stream.watch_memory_bytes > WATCH_MEMORY_BYTES_MAX.0
            || self.watch_memory_bytes > WATCH_MEMORY_BYTES_MAX.1
        {
            Limit::Watches.record_hit(None);
            return Err("etcdserver: too many requests");
        } else if watch.0.watch_id == 0 {
            watch.0.watch_id = (stream.next_watch_id..)
                .find(|id| !stream.watches.contains_key(id))
                .expect("a free id");
            stream.next_watch_id = watch.0.watch_id + 1;
        } else if watch.0.watch_id == -1 || stream.watches.contains_key(&watch.0.watch_id) {
            return Err("mvcc: duplicate watch ID provided on the WatchStream");
        }
        let id = watch.0.watch_id;
        if (1..=keys.revision).contains(&start) || is_revision_lost_by_restore(start, keys) {
            stream
                .lagging_watches
                .insert(id, LaggingWatchPosition::from_revision(start));
            stream.wake_signal.notify_one();
        } else {
            update_watch_index(&mut self.index, number, &watch, true);
        }
        stream.watch_memory_bytes += watch_memory_bytes(&watch);
        self.watch_memory_bytes += watch_memory_bytes(&watch);
        stream.watches.insert(id, Arc::new(watch));
        Ok(id)
    }

    /// Cancels a watch, and returns whether it existed.
    pub fn cancel(&mut self, number: u64, id: i64) -> bool {
        self.remove(number, id).is_some()
    }

    /// Wakes every watch stream, so that it checks for pending responses.
    pub fn wake_all(&self) {
        (self.streams.values()).for_each(|stream| stream.wake_signal.notify_one());
    }

    /// Returns the key range of each watch in stream `number`.
    pub fn watched_key_ranges(&self, number: u64) -> impl Iterator<Item = KeyRange<'_>> {
        (self.streams[&number].watches.values()).map(|watch| watch.key_range())
    }

    /// Returns each watch in the stream that starts at or before `revision`, with the revision up
    /// to which its events have been delivered.
    pub fn delivered_revisions(
        &self,
        number: u64,
        revision: i64,
    ) -> impl Iterator<Item = (&Watch, i64)> {
        let stream = &self.streams[&number];
        let all = stream.watches.iter();
        let begun = all.filter(move |(_, watch)| watch.0.start_revision <= revision);
        begun.map(move |(id, watch)| {
            let queued = stream.event_queues.get(id).and_then(|queue| queue.first());
            let next = queued.map(|change| change.new.mod_revision());
            let next = next.or(stream
                .lagging_watches
                .get(id)
                .map(|behind| behind.next_revision));
            (&**watch, next.map_or(revision, |next| next - 1))
        })
    }

    fn remove(&mut self, number: u64, id: i64) -> Option<()> {
        let stream = self.streams.get_mut(&number).expect(EXPECT_STREAM_OPEN);
        let watch = stream.watches.remove(&id)?;
        update_watch_index(&mut self.index, number, &watch, false);
        stream.event_queues.remove(&id);
        stream.recently_active_watches.remove(&id);
        stream.lagging_watches.remove(&id);
        stream.watch_memory_bytes -= watch_memory_bytes(&watch);
        self.watch_memory_bytes -= watch_memory_bytes(&watch);
        Some(())
    }

    /// Queues the changes at the given history positions for all matching watches that are up to
    /// date.
    pub fn on_changes(&mut self, keys: &MvccStore, positions: Range<u64>) {
        if self.index.is_empty() {
            return;
        }
        for change in keys.history().changes(positions) {
            let mut full = Vec::new();
            for (number, id) in self.index.watches_for_key(change.new.key()) {
                let stream = self.streams.get_mut(&number).expect(EXPECT_STREAM_OPEN);
                let watch = &stream.watches[&id];
                if !watch.matches_entry(&change.new) {
                    continue;
                } else if stream.queued_bytes > QUEUED_EVENT_BYTES_MAX.0
                    || self.queued_bytes > QUEUED_EVENT_BYTES_MAX.1
                {
                    Limit::WatchQueue.record_hit(None);
                    full.push((number, id));
                    continue;
                }
                let shown = watch.to_event(change, keys);
                stream.queued_bytes += shown.size_bytes();
                self.queued_bytes += shown.size_bytes();
                stream.event_queues.entry(id).or_default().push(shown);
                stream.wake_signal.notify_one();
            }
            full.into_iter()
                .for_each(|name| self.mark_lagging(name, change.new.mod_revision()));
        }
    }

    /// Marks all watches as lagging after a snapshot has replaced the store. `known` is the
    /// revision of the old store.
    pub fn on_store_replaced(&mut self, known: i64) {
        let keeping_up = self.streams.iter().flat_map(|(number, stream)| {
            let ids = stream.watches.keys();
            let ids = ids.filter(|id| !stream.lagging_watches.contains_key(id));
            ids.map(|id| (*number, *id))
        });
        for name in Vec::from_iter(keeping_up) {
            self.mark_lagging(name, known + 1);
        }
    }

    fn mark_lagging(&mut self, (number, id): GlobalWatchId, from: i64) {
        let stream = self.streams.get_mut(&number).expect(EXPECT_STREAM_OPEN);
        let watch = &stream.watches[&id];
        update_watch_index(&mut self.index, number, watch, false);
        // Drop a partially queued revision, because responses must contain whole revisions.
        stream
            .event_queues
            .entry(id)
            .or_default()
            .retain(|change| change.new.mod_revision() < from);
        let next = from.max(watch.0.start_revision);
        stream
            .lagging_watches
            .insert(id, LaggingWatchPosition::from_revision(next));
        stream.wake_signal.notify_one();
    }

    /// Takes the pending responses of stream `number`, and lets one lagging watch make progress.
    /// Must not be called while a snapshot is being loaded.
    pub fn take_pending_responses(
        &mut self,
        number: u64,
        keys: &MvccStore,
        progress: ProgressNotifyTrigger,
    ) -> PendingResponses {
        let stream = self.streams.get_mut(&number).expect(EXPECT_STREAM_OPEN);
        let mut due = PendingResponses {
            revision: keys.revision,
            ..PendingResponses::default()
        };
        self.queued_bytes -= take(&mut stream.queued_bytes);
        stream
            .recently_active_watches
            .extend(stream.event_queues.keys());
        due.queued_events.extend(
            take(&mut stream.event_queues)
                .into_iter()
                .map(|(id, queue)| (stream.watches[&id].clone(), queue)),
        );
        due.progress_notify_ids = stream.take_progress_notify_ids(progress, keys.revision);
        let later = (
            Bound::Excluded(stream.last_served_watch_id),
            Bound::Unbounded,
        );
        let next = stream.lagging_watches.range(later).next();
        let Some((&id, &behind)) = next.or(stream.lagging_watches.first_key_value()) else {
            return due;
        };
        stream.last_served_watch_id = id;
        stream.wake_signal.notify_one();
        if behind.next_revision < keys.oldest_watchable_revision
            || is_revision_lost_by_restore(behind.next_revision, keys)
        {
            self.remove(number, id);
            due.compacted_watch = Some((id, keys.oldest_watchable_revision.max(1)));
            return due;
        }
        let watch = &stream.watches[&id];
        let left = keys.positions_since_revision(behind.next_revision);
        if left.end - left.start > INLINE_CATCH_UP_CHANGES_MAX {
            due.history_read = Some(HistoryRead::new(Arc::clone(watch), keys.clone(), behind));
            return due;
        }
        let changes = watch.matching_events(keys.history().changes(left), keys);
        due.queued_events.push((Arc::clone(watch), changes));
        stream.lagging_watches.remove(&id);
        update_watch_index(&mut self.index, number, watch, true);
        due
    }

    /// Updates the position of a lagging watch after it has read part of the history.
    pub fn advance_lagging_watch(&mut self, number: u64, id: i64, behind: LaggingWatchPosition) {
        let stream = self.streams.get_mut(&number).expect(EXPECT_STREAM_OPEN);
        *stream.lagging_watches.get_mut(&id).expect("it is behind") = behind;
    }
}

impl WatchStreamState {
    fn take_progress_notify_ids(
        &mut self,
        progress: ProgressNotifyTrigger,
        revision: i64,
    ) -> Vec<i64> {
        let begun = self
            .watches
            .values()
            .map(|watch| &watch.0)
            .filter(|watch| watch.start_revision <= revision);
        match progress {
            ProgressNotifyTrigger::None => Vec::new(),
            ProgressNotifyTrigger::Requested => Vec::from_iter(
                (self.lagging_watches.is_empty() && begun.count() == self.watches.len().max(1))
                    .then_some(-1),
            ),
            ProgressNotifyTrigger::Periodic => {
                let mut busy = take(&mut self.recently_active_watches);
                busy.extend(self.lagging_watches.keys());
                begun
                    .filter(|watch| watch.progress_notify && !busy.contains(&watch.watch_id))
                    .map(|watch| watch.watch_id)
                    .collect()
            }
        }
    }
}
