//! The watches of this member.
//!
//! A watch that keeps up gets each change into a short queue. Any other one is *behind*: it has
//! only a revision, and reads the history when its client is ready. So it costs a write nothing.

use super::catch_up::{Behind, Span, Watch};
use super::history::Change;
use super::keys::Keys;
use super::watch_index::{Index, Name};
use crate::api::error::Error;
use crate::api::interval::Interval;
use crate::api::messages::{WatchCreate, filter};
use crate::hits::Limit;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::ops::{Bound, Range};
use std::sync::Arc;
use tokio::sync::Notify;

/// The bytes of queued changes, for a stream and for all. The history shares their memory.
const QUEUED_MAX: (i64, i64) = (4 << 20, 256 << 20);
/// The bytes of the watches themselves, for a stream and for all.
const WATCHES_MAX: (usize, usize) = (64 << 20, 256 << 20);
/// A watch that is behind by no more changes reads them under the lock, and then keeps up.
const LAST_CHANGES: u64 = 256;

fn bytes_of(watch: &Watch) -> usize {
    watch.0.key.len() + watch.0.range_end.len() + 640
}

/// The index has the watches that keep up.
fn list(index: &mut Index, stream: u64, Watch(watch): &Watch, is_listed: bool) {
    index.set(
        &watch.key,
        &watch.range_end,
        (stream, watch.watch_id),
        is_listed,
    );
}

#[derive(Default)]
struct Stream {
    watches: BTreeMap<i64, Arc<Watch>>,
    watch_bytes: usize,
    next_id: i64,
    queues: BTreeMap<i64, Vec<Change>>,
    queued_bytes: i64,
    behind: BTreeMap<i64, Behind>,
    /// The watch that has read the history last. They take turns.
    last_turn: i64,
    /// Those that had events since the last notification of progress.
    active: BTreeSet<i64>,
    wake: Arc<Notify>,
}

/// The next responses of a stream, in the order of the fields.
#[derive(Default)]
pub struct Due {
    /// A watch has lost its right for this reason. Then nothing else is due.
    pub refused: Option<Error>,
    pub queued: Vec<(Arc<Watch>, Vec<Change>)>,
    /// One watch that is behind must read the history, and then [`Watches::advance`].
    pub span: Option<Span>,
    /// Or it has ended, because the history begins at this revision.
    pub compacted: Option<(i64, i64)>,
    /// These ids then have all events up to `revision`. -1 stands for the whole stream.
    pub progress: Vec<i64>,
    pub revision: i64,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Progress {
    None,
    Requested,
    Periodic,
}

#[derive(Default)]
pub struct Watches {
    streams: BTreeMap<u64, Stream>,
    index: Index,
    watch_bytes: usize,
    queued_bytes: i64,
}

const OPEN: &str = "the stream is open";

impl Watches {
    /// The streams, the watches, and those that are behind.
    pub fn counts(&self) -> [usize; 3] {
        let sum = |count: fn(&Stream) -> usize| self.streams.values().map(count).sum();
        [
            self.streams.len(),
            sum(|stream| stream.watches.len()),
            sum(|stream| stream.behind.len()),
        ]
    }

    /// Returns the number of a new stream, and the signal that something is due.
    pub fn open(&mut self) -> (u64, Arc<Notify>) {
        let number = self
            .streams
            .last_key_value()
            .map_or(0, |(last, _)| last + 1);
        (number, self.streams.entry(number).or_default().wake.clone())
    }

    pub fn close(&mut self, number: u64) {
        let stream = self.streams.remove(&number).expect(OPEN);
        stream
            .watches
            .values()
            .for_each(|watch| list(&mut self.index, number, watch, false));
        self.watch_bytes -= stream.watch_bytes;
        self.queued_bytes -= stream.queued_bytes;
    }

    /// Returns the id of the watch, or etcd's reason for a refusal.
    pub fn create(
        &mut self,
        number: u64,
        request: WatchCreate,
        keys: &Keys,
    ) -> Result<i64, &'static str> {
        let stream = self.streams.get_mut(&number).expect(OPEN);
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
        } else if !watch.interval().has(&watch.0.key) {
            return Err("mvcc: watcher range is empty");
        } else if stream.watch_bytes > WATCHES_MAX.0 || self.watch_bytes > WATCHES_MAX.1 {
            Limit::Watches.hit(None);
            return Err("etcdserver: too many requests");
        } else if watch.0.watch_id == 0 {
            watch.0.watch_id = (stream.next_id..)
                .find(|id| !stream.watches.contains_key(id))
                .expect("a free id");
            stream.next_id = watch.0.watch_id + 1;
        } else if watch.0.watch_id == -1 || stream.watches.contains_key(&watch.0.watch_id) {
            return Err("mvcc: duplicate watch ID provided on the WatchStream");
        }
        let id = watch.0.watch_id;
        if (1..=keys.revision).contains(&start) {
            stream.behind.insert(id, Behind::from(start));
            stream.wake.notify_one();
        } else {
            list(&mut self.index, number, &watch, true);
        }
        stream.watch_bytes += bytes_of(&watch);
        self.watch_bytes += bytes_of(&watch);
        stream.watches.insert(id, Arc::new(watch));
        Ok(id)
    }

    /// Returns whether the watch existed.
    pub fn cancel(&mut self, number: u64, id: i64) -> bool {
        self.remove(number, id).is_some()
    }

    /// Has each stream look at what is due.
    pub fn wake_all(&self) {
        (self.streams.values()).for_each(|stream| stream.wake.notify_one());
    }

    /// The keys of each watch of a stream.
    pub fn intervals(&self, number: u64) -> impl Iterator<Item = Interval<'_>> {
        (self.streams[&number].watches.values()).map(|watch| watch.interval())
    }

    /// Each watch that has begun by `revision`, and the last revision that it has got.
    pub fn reached(&self, number: u64, revision: i64) -> impl Iterator<Item = (&Watch, i64)> {
        let stream = &self.streams[&number];
        let all = stream.watches.iter();
        let begun = all.filter(move |(_, watch)| watch.0.start_revision <= revision);
        begun.map(move |(id, watch)| {
            let queued = stream.queues.get(id).and_then(|queue| queue.first());
            let next = queued.map(|change| change.new.mod_revision());
            let next = next.or(stream.behind.get(id).map(|behind| behind.next));
            (&**watch, next.map_or(revision, |next| next - 1))
        })
    }

    fn remove(&mut self, number: u64, id: i64) -> Option<()> {
        let stream = self.streams.get_mut(&number).expect(OPEN);
        let watch = stream.watches.remove(&id)?;
        list(&mut self.index, number, &watch, false);
        stream.queues.remove(&id);
        stream.active.remove(&id);
        stream.behind.remove(&id);
        stream.watch_bytes -= bytes_of(&watch);
        self.watch_bytes -= bytes_of(&watch);
        Some(())
    }

    /// Queues the changes at these positions of the history.
    pub fn on_changes(&mut self, keys: &Keys, positions: Range<u64>) {
        if self.index.is_empty() {
            return;
        }
        for change in keys.history().changes(positions) {
            let mut full = Vec::new();
            for (number, id) in self.index.near(change.new.key()) {
                let stream = self.streams.get_mut(&number).expect(OPEN);
                let watch = &stream.watches[&id];
                if !watch.wants(&change.new) {
                    continue;
                } else if stream.queued_bytes > QUEUED_MAX.0 || self.queued_bytes > QUEUED_MAX.1 {
                    Limit::WatchQueue.hit(None);
                    full.push((number, id));
                    continue;
                }
                let shown = watch.show(change, keys);
                stream.queued_bytes += shown.bytes();
                self.queued_bytes += shown.bytes();
                stream.queues.entry(id).or_default().push(shown);
                stream.wake.notify_one();
            }
            full.into_iter()
                .for_each(|name| self.leave_behind(name, change.new.mod_revision()));
        }
    }

    /// A snapshot has replaced the keys of the revision `known`.
    pub fn on_replaced(&mut self, known: i64) {
        let keeping_up = self.streams.iter().flat_map(|(number, stream)| {
            let ids = stream.watches.keys();
            let ids = ids.filter(|id| !stream.behind.contains_key(id));
            ids.map(|id| (*number, *id))
        });
        for name in Vec::from_iter(keeping_up) {
            self.leave_behind(name, known + 1);
        }
    }

    fn leave_behind(&mut self, (number, id): Name, from: i64) {
        let stream = self.streams.get_mut(&number).expect(OPEN);
        let watch = &stream.watches[&id];
        list(&mut self.index, number, watch, false);
        // A response holds whole revisions.
        stream
            .queues
            .entry(id)
            .or_default()
            .retain(|change| change.new.mod_revision() < from);
        let next = from.max(watch.0.start_revision);
        stream.behind.insert(id, Behind::from(next));
        stream.wake.notify_one();
    }

    /// The keys must not be loading.
    pub fn take_due(&mut self, number: u64, keys: &Keys, progress: Progress) -> Due {
        let stream = self.streams.get_mut(&number).expect(OPEN);
        let mut due = Due {
            revision: keys.revision,
            ..Due::default()
        };
        self.queued_bytes -= take(&mut stream.queued_bytes);
        stream.active.extend(stream.queues.keys());
        due.queued.extend(
            take(&mut stream.queues)
                .into_iter()
                .map(|(id, queue)| (stream.watches[&id].clone(), queue)),
        );
        due.progress = stream.progress(progress, keys.revision);
        let later = (Bound::Excluded(stream.last_turn), Bound::Unbounded);
        let next = stream.behind.range(later).next();
        let Some((&id, &behind)) = next.or(stream.behind.first_key_value()) else {
            return due;
        };
        stream.last_turn = id;
        stream.wake.notify_one();
        if behind.next < keys.history_from {
            self.remove(number, id);
            due.compacted = Some((id, keys.history_from));
            return due;
        }
        let (watch, left) = (&stream.watches[&id], keys.positions_from(behind.next));
        if left.end - left.start > LAST_CHANGES {
            due.span = Some(Span::new(Arc::clone(watch), keys.clone(), behind));
            return due;
        }
        let changes = watch.select(keys.history().changes(left), keys);
        due.queued.push((Arc::clone(watch), changes));
        stream.behind.remove(&id);
        list(&mut self.index, number, watch, true);
        due
    }

    /// A watch has read its span.
    pub fn advance(&mut self, number: u64, id: i64, behind: Behind) {
        let stream = self.streams.get_mut(&number).expect(OPEN);
        *stream.behind.get_mut(&id).expect("it is behind") = behind;
    }
}

impl Stream {
    fn progress(&mut self, progress: Progress, revision: i64) -> Vec<i64> {
        let begun = self
            .watches
            .values()
            .map(|watch| &watch.0)
            .filter(|watch| watch.start_revision <= revision);
        match progress {
            Progress::None => Vec::new(),
            Progress::Requested => Vec::from_iter(
                (self.behind.is_empty() && begun.count() == self.watches.len().max(1))
                    .then_some(-1),
            ),
            Progress::Periodic => {
                let mut busy = take(&mut self.active);
                busy.extend(self.behind.keys());
                begun
                    .filter(|watch| watch.progress_notify && !busy.contains(&watch.watch_id))
                    .map(|watch| watch.watch_id)
                    .collect()
            }
        }
    }
}
