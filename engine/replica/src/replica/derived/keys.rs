//! Keeps the key index up to date with the log.
//!
//! Normally each batch is indexed as it is appended. A new index first scans the snapshot and the
//! log, one bounded step per loop iteration. The index also falls behind when a batch is too large
//! to decompress inline and a worker thread has to hash its keys.

use super::key_index::KeyIndex;
use crate::work::batch_check::{BatchCheck, BatchJobId, BatchJobKind};
use crate::work::batch_keys::{BatchKeys, KeyHasher};
use crate::work::read_id::ReadId;
use bytes::Bytes;
use quorate_format::{BatchError, BatchHeader, Codec, Decompressor};
use quorate_raft::{Instant, Offset};
use std::collections::VecDeque;

/// Maximum decompressed size of a batch that is indexed on the raft loop.
const INLINE_INDEXING_BYTES_MAX: u64 = 128 << 10;
const ITERATION_DECOMPRESS_BYTES_MAX: usize = 2 << 20;

/// Delay before a failed read is retried.
const READ_RETRY_MS: u64 = 100;

/// What a lagging key index is waiting for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IndexerWaitReason {
    Time(Instant),
    /// A disk read. For a snapshot read, also holds the offset to skip to if the result is empty.
    Read(ReadId, Option<Offset>),
    Hashes(BatchJobId),
    Failed,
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
    /// Batches that have been read but not yet indexed.
    unindexed_batches: VecDeque<Bytes>,
    wait_reason: Option<IndexerWaitReason>,
    decompressor: Decompressor,
    decompressed_bytes: usize,
    queued_hash_job: Option<BatchCheck>,
    hash_job_count: u64,
}

impl KeyIndexer {
    pub(crate) fn start_index_build(&mut self, start: Offset) {
        self.clear();
        (self.index_start_offset, self.tombstones_needed_from) = (start, Offset(i64::MAX));
        self.index = Some(KeyIndex::new(start));
    }

    pub(crate) fn clear(&mut self) {
        (self.index, self.wait_reason) = (None, None);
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
            .is_some_and(|index| index.indexed_end_offset() == header.base_offset)
            && self.decompressed_bytes < ITERATION_DECOMPRESS_BYTES_MAX
        {
            self.tombstones_needed_from = Offset(0);
            self.index_batch(header, batch);
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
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
        self.decompressed_bytes = 0;
        match self.wait_reason {
            Some(IndexerWaitReason::Failed) => {
                self.wait_reason = Some(IndexerWaitReason::Time(now.plus_ms(READ_RETRY_MS)))
            }
            Some(IndexerWaitReason::Time(at)) if at <= now => self.wait_reason = None,
            _ => {}
        }
        self.index_pending_batches(now);
        let next = self.index.as_ref()?.indexed_end_offset();
        (next < end && self.wait_reason.is_none()).then_some(next)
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
        if let Some(index) = &mut self.index
            && self
                .wait_reason
                .take_if(|wait| *wait == IndexerWaitReason::Hashes(id))
                .is_some()
        {
            let keys = keys.unwrap_or_else(|error| {
                // Consumers cannot read it either, and all replicas skip the same batch.
                let offset = header.base_offset;
                tracing::error!(%error, %offset, "the keys of a malformed batch are not indexed");
                BatchKeys::default()
            });
            index.apply_key_changes(header.base_offset, &keys, &keys.key_changes);
            index.advance_indexed_end(header.end_offset());
        }
    }

    fn index_pending_batches(&mut self, now: Instant) {
        while self.wait_reason.is_none()
            && let Some(batches) = self.unindexed_batches.front_mut()
        {
            let header = BatchHeader::parse(batches).expect("reads give whole batches");
            let batch = batches.split_to(header.size);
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
            } else if self.decompressed_bytes >= ITERATION_DECOMPRESS_BYTES_MAX {
                self.wait_reason = Some(IndexerWaitReason::Time(now));
            }
        }
    }

    /// Adds a batch to the index. Returns `false` if the batch must go to a worker thread instead.
    fn index_batch(&mut self, header: &BatchHeader, batch: &[u8]) -> bool {
        let index = self.index.as_mut().expect("only an index has batches");
        if !header.is_control() {
            let Ok(plain) = self.decompressor.uncompressed_record_bytes(
                header,
                batch,
                INLINE_INDEXING_BYTES_MAX,
            ) else {
                return false;
            };
            if header.codec() != Codec::None {
                self.decompressed_bytes += plain.len();
            }
            if self
                .batch_keys_buffer
                .parse_records(self.hasher, header, plain, None)
                .is_err()
            {
                return false;
            }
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
