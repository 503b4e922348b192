//! Keeps the key index up to date with the log.
//!
//! Normally each batch is indexed as it is appended. A new index first scans the snapshot and the
//! log, one bounded step per loop iteration. The index also falls behind when a batch is too large
//! to decompress inline and a worker thread has to hash its keys.

use super::key_index::KeyIndex;
use crate::work::batch_check::{BatchCheck, CheckId, CheckTask};
use crate::work::batch_keys::{BatchKeys, KeyHasher};
use crate::work::read_id::ReadId;
use bytes::Bytes;
use quorate_format::{BatchError, BatchHeader, Codec, Decompressor};
use quorate_raft::{Instant, Offset};
use std::collections::VecDeque;

/// Maximum decompressed size of a batch that is indexed on the raft loop.
const BATCH_BYTES_MAX: u64 = 128 << 10;
const ITERATION_BYTES_MAX: usize = 2 << 20;

/// Delay before a failed read is retried.
const RETRY_MS: u64 = 100;

/// What a lagging key index is waiting for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wait {
    Time(Instant),
    /// A disk read. For a snapshot read, also holds the offset to skip to if the result is empty.
    Read(ReadId, Option<Offset>),
    Hashes(CheckId),
    Failed,
}

/// The key index and its catch-up state. The index exists only while key conditions are enabled.
#[derive(Default)]
pub(crate) struct Keys {
    pub index: Option<KeyIndex>,
    pub hasher: KeyHasher,
    /// A reusable buffer for the keys of one batch.
    pub scratch: BatchKeys,
    /// The log's earliest offset at the time the index was created.
    pub start: Offset,
    /// The offset from which the index needs every tombstone. If compaction removes such tombstones
    /// before they are read, the build must restart.
    pub tombstones_from: Offset,
    /// Batches that have been read but not yet indexed.
    unindexed_batches: VecDeque<Bytes>,
    wait: Option<Wait>,
    decompressor: Decompressor,
    decompressed: usize,
    hashing: Option<BatchCheck>,
    hashings: u64,
}

impl Keys {
    pub(crate) fn begin(&mut self, start: Offset) {
        self.clear();
        (self.start, self.tombstones_from) = (start, Offset(i64::MAX));
        self.index = Some(KeyIndex::new(start));
    }

    pub(crate) fn clear(&mut self) {
        (self.index, self.wait) = (None, None);
        self.unindexed_batches.clear();
    }

    pub(crate) fn on_truncate(&mut self, end: Offset) {
        let index = self.index.take();
        self.clear();
        self.index = index.and_then(|mut index| index.truncate(end).then_some(index));
    }

    /// Indexes an appended batch if the index ends right before it. A leader has already indexed
    /// produced batches while checking their conditions.
    pub(super) fn on_append(&mut self, header: &BatchHeader, batch: &[u8]) {
        if self
            .index
            .as_ref()
            .is_some_and(|index| index.end() == header.base_offset)
            && self.decompressed < ITERATION_BYTES_MAX
        {
            self.tombstones_from = Offset(0);
            self.index_batch(header, batch);
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        match self.wait? {
            Wait::Time(at) => Some(at),
            Wait::Read(..) | Wait::Hashes(_) | Wait::Failed => None,
        }
    }

    /// Advances the index one step toward `end`. Returns the offset to read from if it needs more
    /// batches.
    pub(crate) fn step(&mut self, now: Instant, end: Offset) -> Option<Offset> {
        self.decompressed = 0;
        match self.wait {
            Some(Wait::Failed) => self.wait = Some(Wait::Time(now.plus_ms(RETRY_MS))),
            Some(Wait::Time(at)) if at <= now => self.wait = None,
            _ => {}
        }
        self.take_unread(now);
        let next = self.index.as_ref()?.end();
        (next < end && self.wait.is_none()).then_some(next)
    }

    /// Indexes the batches that [`Self::step`] requested, when they were found in memory.
    pub(crate) fn on_batches(&mut self, now: Instant, batches: Vec<Bytes>) {
        self.unindexed_batches.extend(batches);
        self.take_unread(now);
        self.wait.get_or_insert(Wait::Time(now));
    }

    /// Records that a disk read for the index has started. `snapshot_end` is set if it reads a
    /// snapshot.
    pub(crate) fn on_reading(&mut self, id: ReadId, snapshot_end: Option<Offset>) {
        self.wait = Some(Wait::Read(id, snapshot_end));
    }

    pub(crate) fn on_read(&mut self, id: ReadId, batches: Option<Bytes>) {
        let (Some(Wait::Read(awaited, snapshot_end)), Some(index)) = (self.wait, &mut self.index)
        else {
            return;
        };
        if awaited != id {
            return;
        }
        self.wait = None;
        match (batches, snapshot_end) {
            (Some(batches), _) if !batches.is_empty() => self.unindexed_batches.push_back(batches),
            (Some(_), Some(end)) => index.advance(end),
            _ => self.wait = Some(Wait::Failed),
        }
    }

    pub(crate) fn next_hashing(&mut self) -> Option<BatchCheck> {
        self.hashing.take()
    }

    pub(crate) fn on_hashed(
        &mut self,
        id: CheckId,
        header: &BatchHeader,
        keys: Result<BatchKeys, BatchError>,
    ) {
        if let Some(index) = &mut self.index
            && self
                .wait
                .take_if(|wait| *wait == Wait::Hashes(id))
                .is_some()
        {
            let keys = keys.unwrap_or_else(|error| {
                // Consumers cannot read it either, and all replicas skip the same batch.
                let offset = header.base_offset;
                tracing::error!(%error, %offset, "the keys of a malformed batch are not indexed");
                BatchKeys::default()
            });
            index.apply(header.base_offset, &keys, &keys.changes);
            index.advance(header.end_offset());
        }
    }

    fn take_unread(&mut self, now: Instant) {
        while self.wait.is_none()
            && let Some(batches) = self.unindexed_batches.front_mut()
        {
            let header = BatchHeader::parse(batches).expect("reads give whole batches");
            let batch = batches.split_to(header.size);
            self.unindexed_batches
                .pop_front_if(|batches| batches.is_empty());
            if !self.index_batch(&header, &batch) {
                self.hashings += 1;
                let id = CheckId(self.hashings);
                let task = CheckTask::Keys(header, batch, self.hasher);
                (self.hashing, self.wait) = (Some(BatchCheck { id, task }), Some(Wait::Hashes(id)));
            } else if self.decompressed >= ITERATION_BYTES_MAX {
                self.wait = Some(Wait::Time(now));
            }
        }
    }

    /// Adds a batch to the index. Returns `false` if the batch must go to a worker thread instead.
    fn index_batch(&mut self, header: &BatchHeader, batch: &[u8]) -> bool {
        let index = self.index.as_mut().expect("only an index has batches");
        if !header.is_control() {
            let Ok(plain) = self.decompressor.plain(header, batch, BATCH_BYTES_MAX) else {
                return false;
            };
            if header.codec() != Codec::None {
                self.decompressed += plain.len();
            }
            if self.scratch.read(self.hasher, header, plain, None).is_err() {
                return false;
            }
            index.apply(header.base_offset, &self.scratch, &self.scratch.changes);
        }
        index.advance(header.end_offset());
        true
    }
}
