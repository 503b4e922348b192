//! The newest batches in memory: what parked Fetches get their responses from.
//!
//! Holds every batch that is not flushed yet, and flushed ones up to a bound in bytes. It never
//! reads the disk; what it no longer has is read through the segment index.
//!
//! A large batch stays in the buffer in which it was received, and responses are sent from that
//! buffer. Without TLS, a node therefore copies such a batch only once, into its write group. The
//! small batches of a large Fetch response stay in its buffer too. All other batches are copied
//! into dense chunks, so that none keeps a mostly unused buffer alive. The bound therefore holds
//! for the real memory, at any rate of writes.

use crate::StampedBatch;
use bytes::{Bytes, BytesMut};
use quorate_raft::{Epoch, Offset};
use std::collections::VecDeque;

/// The size of the chunks that batches are copied into. Copying keeps consecutive batches adjacent
/// and releases their request frames.
const CHUNK_BYTES: usize = 256 * 1024;

/// The most that may stay unused at the end of a chunk.
const CHUNK_WASTE_BYTES_MAX: usize = CHUNK_BYTES / 16;

/// The size from which a batch may be cached in its request's buffer instead of being copied.
/// Requests this large have their own allocation.
const ZERO_COPY_BATCH_BYTES_MIN: usize = 64 * 1024;

/// The size from which the records of a Fetch response are cached in the response's buffer instead
/// of being copied. Links to peers give responses this large their own allocation.
pub const ZERO_COPY_RESPONSE_BYTES_MIN: usize = 8 * 1024;

/// The memory that a cached batch takes besides its bytes: its entry in a queue that may be half
/// empty.
const BATCH_OVERHEAD_BYTES: usize = 2 * size_of::<StampedBatch>();

/// The maximum total capacity of the pooled batch vectors.
const VECTOR_POOL_CAPACITY_MAX: usize = 32 * 1024;

/// A batch that has no offset yet.
pub enum NewBatch<'a> {
    /// A borrowed batch, which is copied into the cache.
    Borrowed(&'a [u8]),
    /// A slice of a shared buffer, which is copied so that the buffer can be freed.
    Shared(Bytes),
    /// An owned batch, which is cached without copying.
    Own(BytesMut),
}

impl NewBatch<'_> {
    /// Wraps a batch that arrived in a request frame of `frame_bytes`. A large batch that nearly
    /// fills its frame can be cached without a copy.
    #[must_use]
    pub fn from_request_frame(batch: Bytes, frame_bytes: usize) -> Self {
        if batch.len() >= ZERO_COPY_BATCH_BYTES_MIN.max(frame_bytes - frame_bytes / 16) {
            batch.try_into_mut().map_or_else(Self::Shared, Self::Own)
        } else {
            Self::Shared(batch)
        }
    }

    /// Returns the encoded batch.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        match self {
            Self::Borrowed(bytes) => bytes,
            Self::Shared(bytes) => bytes,
            Self::Own(bytes) => bytes,
        }
    }
}

impl<'a, T: AsRef<[u8]> + ?Sized> From<&'a T> for NewBatch<'a> {
    fn from(bytes: &'a T) -> Self {
        Self::Borrowed(bytes.as_ref())
    }
}

/// The newest part of the log, in memory.
pub struct Tail {
    batches: VecDeque<StampedBatch>,
    /// The total size of the cached batches.
    bytes: usize,
    bytes_max: usize,
    unflushed_bytes: usize,
    flushed_end: Offset,
    end_offset: Offset,
    current_chunk: BytesMut,
    /// A pool of empty vectors for [`Self::lend`].
    vector_pool: Vec<Vec<Bytes>>,
    vector_pool_capacity: usize,
}

impl Tail {
    /// Creates an empty cache for a log flushed up to `end_offset`. Flushed batches are evicted
    /// beyond `bytes_max`.
    #[must_use]
    pub fn new(end_offset: Offset, bytes_max: usize) -> Self {
        Self {
            batches: VecDeque::new(),
            bytes: 0,
            bytes_max,
            unflushed_bytes: 0,
            flushed_end: end_offset,
            end_offset,
            current_chunk: BytesMut::new(),
            vector_pool: Vec::new(),
            vector_pool_capacity: 0,
        }
    }

    /// Copies a batch into the cache's memory and sets its base offset and leader epoch.
    pub fn stamp(&mut self, batch: &[u8], base_offset: Offset, epoch: Epoch) -> Bytes {
        let mut stamped = self.copy_into_chunk(batch);
        quorate_format::stamp(&mut stamped, base_offset, epoch);
        stamped.freeze()
    }

    /// Returns the records of a Fetch response in memory that the cache may keep. Small responses
    /// share a receive buffer with many others, most of which may be empty, so they are copied.
    #[inline]
    pub fn adopt_fetched(&mut self, records: &Bytes) -> Bytes {
        match records.len() {
            0 => Bytes::new(),
            ZERO_COPY_RESPONSE_BYTES_MIN.. => records.clone(),
            _ => self.copy_into_chunk(records).freeze(),
        }
    }

    #[inline]
    fn copy_into_chunk(&mut self, bytes: &[u8]) -> BytesMut {
        if self.current_chunk.capacity() < bytes.len() {
            // A new chunk would leave too much of the current one unused.
            if self.current_chunk.capacity() > CHUNK_WASTE_BYTES_MAX {
                return bytes.into();
            }
            self.current_chunk = BytesMut::with_capacity(CHUNK_BYTES.max(bytes.len()));
        }
        self.current_chunk.extend_from_slice(bytes);
        self.current_chunk.split()
    }

    /// Sets a batch's base offset and leader epoch like [`Self::stamp`], but does not copy a batch
    /// that owns its buffer.
    pub fn assign_offset_and_epoch(
        &mut self,
        batch: NewBatch,
        base_offset: Offset,
        epoch: Epoch,
    ) -> Bytes {
        let NewBatch::Own(mut own) = batch else {
            return self.stamp(batch.bytes(), base_offset, epoch);
        };
        quorate_format::stamp(&mut own, base_offset, epoch);
        own.freeze()
    }

    /// Returns the number of batches that end at or before `offset`. It checks the newest batches
    /// first, because most lookups are near the log end.
    fn count_batches_before_offset(&self, offset: Offset) -> usize {
        let is_before = |batch: &StampedBatch| batch.end_offset <= offset;
        match self.batches.iter().rev().take(4).position(is_before) {
            Some(later) => self.batches.len() - later,
            None => self.batches.partition_point(is_before),
        }
    }

    /// Appends a batch to the cache.
    ///
    /// # Panics
    /// Panics if the batch does not start at the log end offset.
    #[inline]
    pub fn push(&mut self, batch: StampedBatch) {
        assert_eq!(
            batch.base_offset, self.end_offset,
            "a batch must start at the log end"
        );
        self.end_offset = batch.end_offset;
        self.bytes += batch.bytes.len();
        self.unflushed_bytes += batch.bytes.len();
        self.batches.push_back(batch);
    }

    /// Records that the log is durable below `flushed`, which makes those batches evictable.
    pub fn on_flushed(&mut self, flushed: Offset) {
        assert!(
            flushed <= self.end_offset,
            "flushed {flushed} beyond the end {}",
            self.end_offset
        );
        if flushed <= self.flushed_end {
            return;
        }
        let first = self.count_batches_before_offset(self.flushed_end);
        for batch in self.batches.range(first..) {
            if batch.end_offset > flushed {
                break;
            }
            self.unflushed_bytes -= batch.bytes.len();
        }
        self.flushed_end = flushed;
        self.evict();
    }

    fn evict(&mut self) {
        while self.bytes + self.batches.len() * BATCH_OVERHEAD_BYTES > self.bytes_max {
            match self.batches.front() {
                Some(batch) if batch.end_offset <= self.flushed_end => {
                    self.bytes -= batch.bytes.len();
                    self.batches.pop_front();
                }
                _ => break,
            }
        }
    }

    /// Drops every batch at or beyond `end`.
    ///
    /// # Panics
    /// Panics if `end` lies inside a batch: logs are cut between batches only.
    pub fn truncate(&mut self, end: Offset) {
        while let Some(batch) = self.batches.back() {
            if batch.end_offset <= end {
                break;
            }
            assert!(batch.base_offset >= end, "a log is cut between batches");
            self.bytes -= batch.bytes.len();
            if batch.end_offset > self.flushed_end {
                self.unflushed_bytes -= batch.bytes.len();
            }
            self.batches.pop_back();
        }
        self.end_offset = self.end_offset.min(end);
        self.flushed_end = self.flushed_end.min(end);
    }

    /// Empties the cache and restarts it at offset `end`.
    pub fn reset(&mut self, end: Offset) {
        self.batches.clear();
        (self.bytes, self.unflushed_bytes) = (0, 0);
        (self.flushed_end, self.end_offset) = (end, end);
    }

    /// Returns the first offset that is cached, or the end of the log if none is.
    #[must_use]
    pub fn start(&self) -> Offset {
        let first = self.batches.front();
        first.map_or(self.end_offset, |batch| batch.base_offset)
    }

    /// Returns the offset after the newest batch.
    #[must_use]
    pub fn end_offset(&self) -> Offset {
        self.end_offset
    }

    /// Returns the bytes that are appended and not flushed yet.
    #[must_use]
    pub fn unflushed_bytes(&self) -> usize {
        self.unflushed_bytes
    }

    /// Returns cached batches, starting with the one that contains `from` and ending at or before
    /// `below`. Their total size is at most `bytes_max`, unless the first batch alone is larger.
    ///
    /// Returns `None` if `from` is not cached.
    #[must_use]
    pub fn read(&self, from: Offset, bytes_max: usize, below: Offset) -> Option<Vec<Bytes>> {
        self.read_into(Vec::new(), from, bytes_max, below)
    }

    /// Reads like [`Self::read`], but uses a pooled vector. The caller should give it back with
    /// [`Self::recycle`].
    pub fn lend(&mut self, from: Offset, bytes_max: usize, below: Offset) -> Option<Vec<Bytes>> {
        let parts = self.take_pooled_vector();
        self.read_into(parts, from, bytes_max, below)
    }

    /// Returns an empty vector, with the capacity of a recycled one if there is any.
    pub fn take_pooled_vector(&mut self) -> Vec<Bytes> {
        let parts = self.vector_pool.pop().unwrap_or_default();
        self.vector_pool_capacity -= parts.capacity();
        parts
    }

    /// Keeps the capacity of `parts` for [`Self::take_pooled_vector`], unless the pool is full.
    pub fn recycle(&mut self, mut parts: Vec<Bytes>) {
        if (1..=VECTOR_POOL_CAPACITY_MAX - self.vector_pool_capacity).contains(&parts.capacity()) {
            parts.clear();
            self.vector_pool_capacity += parts.capacity();
            self.vector_pool.push(parts);
        }
    }

    fn read_into(
        &self,
        mut parts: Vec<Bytes>,
        from: Offset,
        bytes_max: usize,
        below: Offset,
    ) -> Option<Vec<Bytes>> {
        let first = self.count_batches_before_offset(from);
        if self.batches.get(first)?.base_offset > from {
            return None;
        }
        let mut bytes = 0;
        for batch in self.batches.range(first..) {
            let fits = bytes + batch.bytes.len() <= bytes_max || parts.is_empty();
            if batch.end_offset > below || !fits {
                break;
            }
            bytes += batch.bytes.len();
            parts.push(batch.bytes.clone());
        }
        Some(parts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(base: i64, end: i64, size: usize) -> StampedBatch {
        StampedBatch {
            bytes: Bytes::from(vec![0; size]),
            base_offset: Offset(base),
            end_offset: Offset(end),
            epoch: Epoch(1),
        }
    }

    fn tail() -> Tail {
        let mut tail = Tail::new(Offset(0), 250 + 2 * BATCH_OVERHEAD_BYTES);
        tail.push(batch(0, 2, 100));
        tail.push(batch(2, 3, 100));
        tail.push(batch(3, 6, 100));
        tail
    }

    #[test]
    fn unflushed_batches_are_never_evicted() {
        let mut tail = tail();
        assert_eq!(tail.unflushed_bytes(), 300);
        assert!(tail.read(Offset(0), 1000, Offset(6)).is_some());
        tail.on_flushed(Offset(3));
        assert_eq!(tail.unflushed_bytes(), 100);
        assert_eq!(
            tail.read(Offset(0), 1000, Offset(6)),
            None,
            "the oldest flushed one went"
        );
        assert_eq!(tail.read(Offset(2), 1000, Offset(6)).unwrap().len(), 2);
    }

    /// Conformance 154. A cache read returns whole batches up to its size limit, and returns the
    /// first batch even if it exceeds that limit.
    #[test]
    fn cache_read_returns_whole_batches_up_to_the_limit_and_at_least_one() {
        let tail = tail();
        assert_eq!(tail.read(Offset(1), 10, Offset(6)).unwrap().len(), 1);
        assert_eq!(tail.read(Offset(0), 200, Offset(6)).unwrap().len(), 2);
        assert_eq!(tail.read(Offset(0), 1000, Offset(4)).unwrap().len(), 2);
        assert_eq!(tail.read(Offset(0), 1000, Offset(1)).unwrap().len(), 0);
        assert_eq!(tail.read(Offset(6), 1000, Offset(6)), None);
    }

    #[test]
    fn truncation_drops_both_flushed_and_unflushed_bytes() {
        let mut tail = tail();
        tail.on_flushed(Offset(3));
        tail.truncate(Offset(2));
        assert_eq!(tail.unflushed_bytes(), 0);
        tail.push(batch(2, 4, 70));
        assert_eq!(tail.unflushed_bytes(), 70);
        assert_eq!(tail.read(Offset(2), 1000, Offset(4)).unwrap()[0].len(), 70);
    }

    #[test]
    fn appended_batches_are_contiguous_in_memory() {
        let mut tail = Tail::new(Offset(0), 1000);
        let a = tail.stamp(&[0; 80], Offset(0), Epoch(1));
        let b = tail.stamp(&[0; 80], Offset(1), Epoch(1));
        assert_eq!(a.as_ptr().wrapping_add(80), b.as_ptr());
    }

    #[test]
    fn small_fetched_response_does_not_keep_its_receive_buffer() {
        let mut tail = Tail::new(Offset(0), 1000);
        let buffer = Bytes::from(vec![1; 256 << 10]);
        let small = tail.adopt_fetched(&buffer.slice(..70));
        assert!(buffer.is_unique() && small == [1; 70][..]);
        assert_eq!(tail.adopt_fetched(&buffer).as_ptr(), buffer.as_ptr());
    }

    #[test]
    fn limit_includes_the_entries_of_small_batches() {
        let mut tail = Tail::new(Offset(0), 10 * (70 + BATCH_OVERHEAD_BYTES));
        (0..100).for_each(|offset| tail.push(batch(offset, offset + 1, 70)));
        tail.on_flushed(Offset(100));
        assert_eq!(tail.start(), Offset(90));
    }

    #[test]
    fn batch_is_cached_without_a_copy_only_if_it_fills_its_request_frame() {
        for (frame_bytes, stays) in [(100_100, true), (200_000, false)] {
            let batch = Bytes::from(vec![1; frame_bytes]).slice(..100_000);
            let address = batch.as_ptr();
            let placed = Tail::new(Offset(0), 0).assign_offset_and_epoch(
                NewBatch::from_request_frame(batch, frame_bytes),
                Offset(5),
                Epoch(1),
            );
            assert_eq!((placed.as_ptr() == address, placed[7]), (stays, 5));
        }
    }
}
