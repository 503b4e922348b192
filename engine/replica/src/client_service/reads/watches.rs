//! Holds the watches that have reached the end of the log, and finds those that a commit concerns.
//!
//! Waking every watch at each commit would cost the number of watches, although most of them wait
//! for other keys. Instead, the new records are scanned once, and each key is looked up among the
//! watched prefixes. The other watches are not touched. They share one position, `scanned_end`, and
//! move there when they wake.
//!
//! The invariant is that no record between a watch's own offset and `scanned_end` has its prefix.
//! If a commit is too large to scan on the raft loop, all watches wake and filter it themselves.

use crate::client_service::context::Requester;
use crate::client_service::reader::ConsumerFetch;
use crate::replica::Replica;
use crate::work::prefix_filter::iter_batches;
use bytes::Bytes;
use quorate_format::{Codec, Decompressor, keyed_records};
use quorate_raft::{Instant, Offset};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// Maximum bytes of log that are scanned for one commit, unless a single batch is larger.
const SCANNED_BYTES_MAX: usize = 2 << 20;

/// Maximum bytes that are decompressed for one commit.
const DECOMPRESSED_BYTES_MAX: u64 = 256 << 10;

/// The identity of a parked watch, which sorts by the end of its wait.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct WatchId {
    deadline: Instant,
    sequence: u64,
}

/// The parked Fetches that wait only for records with a key prefix.
#[derive(Default)]
pub(super) struct ParkedWatches {
    watches: BTreeMap<WatchId, Box<ConsumerFetch>>,
    ids_by_prefix: BTreeMap<Bytes, BTreeSet<WatchId>>,
    scanned_end: Offset,
    next_sequence: u64,
    decompressor: Decompressor,
}

impl ParkedWatches {
    pub(super) fn len(&self) -> usize {
        self.watches.len()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.watches.first_key_value().map(|(id, _)| id.deadline)
    }

    /// Parks a watch that has read all committed records. Returns any other reader.
    pub(super) fn try_park(
        &mut self,
        replica: &Replica,
        reader: ConsumerFetch,
    ) -> Option<ConsumerFetch> {
        let Some((prefix, end)) = (reader.watched_prefix().cloned())
            .and_then(|prefix| Some((prefix, replica.consumer_high_watermark()?)))
        else {
            return Some(reader);
        };
        if self.watches.is_empty() {
            self.scanned_end = end;
        }
        if reader.next_read_offset < end.max(self.scanned_end) {
            return Some(reader);
        }
        let id = WatchId {
            deadline: reader.deadline,
            sequence: self.next_sequence,
        };
        self.next_sequence += 1;
        self.ids_by_prefix.entry(prefix).or_default().insert(id);
        self.watches.insert(id, Box::new(reader));
        None
    }

    pub(super) fn drop_disconnected_requests(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        let gone = (self.watches.iter()).filter(|(_, reader)| is_gone(reader.requester));
        for id in gone.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.remove(id);
        }
    }

    /// Passes the watches to `wake` whose wait ends at or before `time`.
    pub(super) fn wake_due(&mut self, time: Instant, wake: &mut impl FnMut(ConsumerFetch)) {
        while let Some((&id, _)) = self.watches.first_key_value()
            && id.deadline <= time
        {
            wake(self.remove(id));
        }
    }

    /// Scans the newly committed records, and passes the watches of their keys to `wake`.
    pub(super) fn on_commit(
        &mut self,
        replica: &mut Replica,
        wake: &mut impl FnMut(ConsumerFetch),
    ) {
        if self.watches.is_empty() {
            return;
        }
        let end = replica.consumer_high_watermark().unwrap_or_default();
        if end <= self.scanned_end {
            return;
        }
        if let Some(slice) = replica.read_from_memory(self.scanned_end, SCANNED_BYTES_MAX, end) {
            let mut decompressor = std::mem::take(&mut self.decompressor);
            self.scan(&slice, &mut decompressor, wake);
            self.decompressor = decompressor;
            replica.recycle_record_buffer(slice);
        }
        if self.scanned_end < end {
            self.wake_due(Instant(u64::MAX), wake);
        }
    }

    /// Advances `scanned_end` through `slice`, up to the first batch that cannot be read cheaply.
    fn scan(
        &mut self,
        slice: &[Bytes],
        decompressor: &mut Decompressor,
        wake: &mut impl FnMut(ConsumerFetch),
    ) {
        let mut bytes_left = DECOMPRESSED_BYTES_MAX;
        for (header, batch) in iter_batches(slice) {
            if !header.is_control() {
                let Ok(plain) = decompressor.uncompressed_record_bytes(&header, batch, bytes_left)
                else {
                    return;
                };
                if header.codec() != Codec::None {
                    bytes_left = bytes_left.saturating_sub(plain.len() as u64);
                }
                for record in keyed_records(&header, plain) {
                    let Ok(record) = record else { return };
                    if let Some(key) = record.key {
                        self.wake_watches_of_key(key, wake);
                    }
                }
            }
            self.scanned_end = self.scanned_end.max(header.end_offset());
        }
    }

    /// Wakes the watches of each prefix of `key`, from the longest to the shortest.
    fn wake_watches_of_key(&mut self, mut key: &[u8], wake: &mut impl FnMut(ConsumerFetch)) {
        loop {
            let up_to_key = (Bound::Unbounded, Bound::Included(key));
            let Some((prefix, ids)) = self.ids_by_prefix.range::<[u8], _>(up_to_key).next_back()
            else {
                return;
            };
            let common = prefix.iter().zip(key).take_while(|(a, b)| a == b).count();
            // No watched prefix of the key is longer than what the key shares with this neighbour.
            key = &key[..common];
            if common == prefix.len() {
                let id = *ids
                    .first()
                    .expect("a prefix is removed with its last watch");
                wake(self.remove(id));
            }
        }
    }

    /// Removes a watch, and moves it past the records that were scanned for it.
    fn remove(&mut self, id: WatchId) -> ConsumerFetch {
        let mut reader = *self.watches.remove(&id).expect("the watch is parked");
        let prefix = reader.watched_prefix().expect("only watches are parked");
        let ids = self.ids_by_prefix.get_mut(prefix).expect("it is indexed");
        ids.remove(&id);
        if ids.is_empty() {
            self.ids_by_prefix.remove(prefix);
        }
        if self.scanned_end > reader.next_read_offset {
            reader.skip_to_offset(self.scanned_end);
        }
        reader
    }
}
