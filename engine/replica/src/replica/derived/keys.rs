//! Keeps the key index up to date with the log.
//!
//! Normally each batch is indexed as it is appended. A new index begins with the saved one if
//! that matches the log (`index_cache.rs`). It then scans the rest of the snapshot and the log, one
//! bounded step per loop iteration. The index also falls behind when a batch is too large to
//! parse inline and a worker thread has to hash its keys.
//!
//! The largest batch takes longer to index than followers wait for a silent leader. So the keys of
//! a *large batch* are applied in steps, one for each loop iteration. Everything that needs the
//! index at the end of the log waits meanwhile: appends, renewals and reads by key. After the last
//! step, bulk appends wait for one more iteration, so that they cannot starve the other requests.

use super::index_lag::IndexLag;
use crate::key_index::KeyIndex;
use crate::key_index::batch_keys::{BatchKeys, KEYS_PER_STEP, KeyHasher};
use crate::key_index::preview::{EarlierChanges, IndexSize};
use crate::work::batch_check::{BatchCheck, BatchJobId, BatchJobKind};
use crate::work::read_id::ReadId;
use bytes::Bytes;
use quorate_format::{BatchError, BatchHeader, Codec, Decompressor, FailedCondition};
use quorate_raft::{Instant, Offset};
use std::borrow::Cow;
use std::collections::VecDeque;
use std::ops::Range;

/// Maximum decompressed size of a batch that is indexed on the raft loop.
const INLINE_INDEXING_BYTES_MAX: u64 = 128 << 10;

/// The decompressed bytes that take about as long as indexing one key.
const DECOMPRESSED_BYTES_PER_KEY: usize = 128;

/// The cost of starting a decompression, in keys. An LZ4 frame can ask for megabytes of buffers.
const DECOMPRESSION_START_KEYS: usize = 64;

/// Delay before a failed read is retried.
const READ_RETRY_MS: u64 = 100;

/// The cost of indexing a record, as a number of bytes that cost as much to read.
const RECORD_WORK_BYTES: u64 = 32;

/// What a lagging key index is waiting for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IndexerWaitReason {
    Time(Instant),
    /// A disk read. For a snapshot read, also holds the offset to skip to if the result is empty.
    Read(ReadId, Option<Offset>),
    Hashes(BatchJobId),
    Failed,
}

/// A batch whose keys are being applied in steps.
struct LargeBatch {
    offsets: Range<Offset>,
    keys: BatchKeys,
    applied_count: usize,
}

/// The key index and its catch-up state. The index exists only while key conditions are enabled.
#[derive(Default)]
pub(crate) struct KeyIndexer {
    pub index: Option<KeyIndex>,
    pub hasher: KeyHasher,
    /// A reusable buffer for the keys of one batch.
    pub batch_keys_buffer: BatchKeys,
    /// The log's earliest offset at the time the index was created.
    pub index_start_offset: Offset,
    /// The offset from which the index needs every tombstone. If compaction removes such tombstones
    /// before they are read, the build must restart.
    pub tombstones_needed_from: Offset,
    /// Whether the index is an empty placeholder while the saved one is being loaded.
    pub awaits_saved_index: bool,
    /// The number of times that the index was dropped, replaced or truncated.
    pub reset_count: u64,
    /// The cost, in bytes, of replaying the batches that the saved index does not cover.
    pub unsaved_work: u64,
    pub lag: IndexLag,
    /// The bytes that the current build has read.
    pub scanned_bytes: u64,
    /// Batches that have been read but not yet indexed.
    unindexed_batches: VecDeque<Bytes>,
    wait_reason: Option<IndexerWaitReason>,
    decompressor: Decompressor,
    large_batch: Option<LargeBatch>,
    earlier_changes: EarlierChanges,
    /// The work that this iteration has spent on batches in the log, in keys.
    stored_work: usize,
    /// The work that this iteration has spent on produced batches, in keys.
    produced_work: usize,
    queued_hash_job: Option<BatchCheck>,
    hash_job_count: u64,
}

impl KeyIndexer {
    pub(crate) fn start_index_build(&mut self, start: Offset) {
        self.clear();
        (self.index_start_offset, self.tombstones_needed_from) = (start, Offset(i64::MAX));
        self.index = Some(KeyIndex::new(start));
        self.lag = IndexLag::of_new_index();
    }

    /// Replaces the placeholder with the saved index, which needs all later tombstones.
    pub(crate) fn adopt_saved_index(&mut self, index: KeyIndex) {
        self.clear();
        self.index = Some(index);
        self.tombstones_needed_from = Offset(0);
    }

    pub(crate) fn clear(&mut self) {
        self.cancel_pending_work();
        self.index = None;
        self.large_batch = None;
        self.produced_work = 0;
        self.awaits_saved_index = false;
        self.unsaved_work = 0;
        self.scanned_bytes = 0;
    }

    fn cancel_pending_work(&mut self) {
        self.reset_count += 1;
        self.wait_reason = None;
        self.unindexed_batches.clear();
    }

    pub(crate) fn on_truncate(&mut self, end: Offset) {
        self.cancel_pending_work();
        self.large_batch.take_if(|large| large.offsets.end > end);
        if self
            .index
            .as_mut()
            .is_some_and(|index| !index.truncate(end))
        {
            self.clear();
        }
    }

    /// Returns whether a large batch is being indexed. The index may then end inside that batch.
    #[inline]
    pub(crate) fn has_large_batch(&self) -> bool {
        self.large_batch.is_some()
    }

    /// Returns whether further batches with many keys must wait for a later iteration.
    #[inline]
    pub(crate) fn is_busy(&self) -> bool {
        self.has_large_batch() || self.produced_work >= KEYS_PER_STEP
    }

    /// Checks a produced batch against the index, which must be at the end of the log.
    pub(crate) fn preview(
        &mut self,
        keys: &BatchKeys,
        limits: IndexSize,
    ) -> Result<IndexSize, FailedCondition> {
        self.produced_work += keys.len();
        let index = self.index.as_ref().expect("only an index has keys");
        index.preview(keys, limits, &mut self.earlier_changes)
    }

    /// Adds the keys of the next batch to the index: at once, or in steps if the batch is large.
    pub(crate) fn add_keys(&mut self, offsets: Range<Offset>, keys: Cow<'_, BatchKeys>) {
        assert!(!self.has_large_batch(), "batches are indexed in order");
        if keys.key_changes.len() > KEYS_PER_STEP {
            self.large_batch = Some(LargeBatch {
                offsets,
                keys: keys.into_owned(),
                applied_count: 0,
            });
            return;
        }
        let index = self.index.as_mut().expect("only an index has batches");
        index.apply_key_changes(offsets.start, &keys, &keys.key_changes);
        index.advance_indexed_end(offsets.end);
    }

    fn apply_step_of_large_batch(&mut self) {
        let (Some(large), Some(index)) = (&mut self.large_batch, &mut self.index) else {
            return;
        };
        let rest = &large.keys.key_changes[large.applied_count..];
        let step = &rest[..rest.len().min(KEYS_PER_STEP)];
        index.apply_key_changes(large.offsets.start, &large.keys, step);
        large.applied_count += step.len();
        self.produced_work = KEYS_PER_STEP;
        if step.len() < rest.len() {
            index.advance_indexed_end(index.indexed_end_offset());
        } else {
            index.advance_indexed_end(large.offsets.end);
            self.large_batch = None;
        }
    }

    fn count_unsaved_batch(&mut self, header: &BatchHeader) {
        let records = u64::from(header.count.unsigned_abs());
        self.unsaved_work += header.size as u64 + records * RECORD_WORK_BYTES;
    }

    /// Indexes an appended batch if the index ends right before it. A leader has already indexed
    /// produced batches while checking their conditions.
    pub(super) fn on_append(&mut self, header: &BatchHeader, batch: &[u8]) {
        let Some(index) = &self.index else { return };
        let is_next = index.indexed_end_offset() == header.base_offset;
        self.count_unsaved_batch(header);
        if is_next && !self.has_large_batch() && self.stored_work < KEYS_PER_STEP {
            self.tombstones_needed_from = Offset(0);
            self.index_batch(header, batch);
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        if self.is_busy() {
            return Some(Instant(0));
        }
        match self.wait_reason? {
            IndexerWaitReason::Time(at) => Some(at),
            IndexerWaitReason::Read(..)
            | IndexerWaitReason::Hashes(_)
            | IndexerWaitReason::Failed => None,
        }
    }

    /// Advances the index one step toward `end`. Returns the offset to read from if it needs more
    /// batches.
    pub(crate) fn advance_index(&mut self, now: Instant, end: Offset) -> Option<Offset> {
        self.stored_work = 0;
        self.produced_work = 0;
        match self.wait_reason {
            Some(IndexerWaitReason::Failed) => {
                self.wait_reason = Some(IndexerWaitReason::Time(now.plus_ms(READ_RETRY_MS)))
            }
            Some(IndexerWaitReason::Time(at)) if at <= now => self.wait_reason = None,
            _ => {}
        }
        self.apply_step_of_large_batch();
        self.index_pending_batches(now);
        let next = self.index.as_ref()?.indexed_end_offset();
        (next < end && self.may_index_next_batch() && !self.awaits_saved_index).then_some(next)
    }

    /// Indexes the batches that [`Self::advance_index`] requested, when they were found in memory.
    pub(crate) fn on_batches_read(&mut self, now: Instant, batches: Vec<Bytes>) {
        self.unindexed_batches.extend(batches);
        self.index_pending_batches(now);
        self.wait_reason.get_or_insert(IndexerWaitReason::Time(now));
    }

    /// Records that a disk read for the index has started. `snapshot_end` is set if it reads a
    /// snapshot.
    pub(crate) fn on_disk_read_started(&mut self, id: ReadId, snapshot_end: Option<Offset>) {
        self.wait_reason = Some(IndexerWaitReason::Read(id, snapshot_end));
    }

    pub(crate) fn on_disk_read(&mut self, id: ReadId, batches: Option<Bytes>) {
        let (Some(IndexerWaitReason::Read(awaited, snapshot_end)), Some(index)) =
            (self.wait_reason, &mut self.index)
        else {
            return;
        };
        if awaited != id {
            return;
        }
        self.wait_reason = None;
        match (batches, snapshot_end) {
            (Some(batches), _) if !batches.is_empty() => self.unindexed_batches.push_back(batches),
            (Some(_), Some(end)) => index.advance_indexed_end(end),
            _ => self.wait_reason = Some(IndexerWaitReason::Failed),
        }
    }

    pub(crate) fn next_hash_job(&mut self) -> Option<BatchCheck> {
        self.queued_hash_job.take()
    }

    pub(crate) fn on_keys_hashed(
        &mut self,
        id: BatchJobId,
        header: &BatchHeader,
        keys: Result<BatchKeys, BatchError>,
    ) {
        if self.wait_reason == Some(IndexerWaitReason::Hashes(id)) {
            self.wait_reason = None;
            let keys = keys.unwrap_or_else(|error| {
                // Consumers cannot read it either, and all replicas skip the same batch.
                let offset = header.base_offset;
                tracing::error!(%error, %offset, "the keys of a malformed batch are not indexed");
                BatchKeys::default()
            });
            self.add_keys(header.base_offset..header.end_offset(), Cow::Owned(keys));
        }
    }

    fn may_index_next_batch(&self) -> bool {
        self.wait_reason.is_none() && !self.has_large_batch()
    }

    fn index_pending_batches(&mut self, now: Instant) {
        while self.may_index_next_batch()
            && let Some(batches) = self.unindexed_batches.front_mut()
        {
            let header = BatchHeader::parse(batches).expect("reads give whole batches");
            let batch = batches.split_to(header.size);
            self.scanned_bytes += header.size as u64;
            self.count_unsaved_batch(&header);
            self.unindexed_batches
                .pop_front_if(|batches| batches.is_empty());
            if !self.index_batch(&header, &batch) {
                self.hash_job_count += 1;
                let id = BatchJobId(self.hash_job_count);
                let kind = BatchJobKind::Keys(header, batch, self.hasher);
                (self.queued_hash_job, self.wait_reason) = (
                    Some(BatchCheck { id, kind }),
                    Some(IndexerWaitReason::Hashes(id)),
                );
            } else if self.stored_work >= KEYS_PER_STEP {
                self.wait_reason = Some(IndexerWaitReason::Time(now));
            }
        }
    }

    /// Adds a batch to the index. Returns `false` if the batch must go to a worker thread instead.
    fn index_batch(&mut self, header: &BatchHeader, batch: &[u8]) -> bool {
        let index = self.index.as_mut().expect("only an index has batches");
        if !header.is_control() {
            if header.count.unsigned_abs() as usize > KEYS_PER_STEP {
                return false;
            }
            let Ok(plain) = self.decompressor.uncompressed_record_bytes(
                header,
                batch,
                INLINE_INDEXING_BYTES_MAX,
            ) else {
                return false;
            };
            if header.codec() != Codec::None {
                self.stored_work +=
                    DECOMPRESSION_START_KEYS + plain.len() / DECOMPRESSED_BYTES_PER_KEY;
            }
            if self
                .batch_keys_buffer
                .parse_records(self.hasher, header, plain, None)
                .is_err()
            {
                return false;
            }
            self.stored_work += self.batch_keys_buffer.key_changes.len();
            index.apply_key_changes(
                header.base_offset,
                &self.batch_keys_buffer,
                &self.batch_keys_buffer.key_changes,
            );
        }
        index.advance_indexed_end(header.end_offset());
        true
    }
}
