//! The bytes of a modelled disk, of which only the written parts use memory.
//!
//! A benchmark reserves memory between its runs, so that no write waits for a page fault. It also
//! writes more in total than the machine can hold. The reserve therefore takes its memory from the
//! oldest chunks, which are kept in compressed form from then on.

use std::collections::VecDeque;
use std::ops::Range;

const CHUNK_BYTES: usize = 64 << 10;

/// The number of newest chunks that are never compressed. They cover the end of a log and its
/// prepared segments, which the next run writes to.
const RECENT_CHUNKS: usize = (192 << 20) / CHUNK_BYTES;

#[derive(Clone)]
enum Chunk {
    Unwritten,
    Plain(Box<[u8]>),
    Compressed(Box<[u8]>),
}

/// A byte array that reads as zeros where it has not been written.
pub(super) struct SparseBytes {
    len: usize,
    chunks: Vec<Chunk>,
    /// The indexes of the plain chunks, oldest first.
    plain_indexes: VecDeque<usize>,
    /// Zeroed chunks whose pages have been touched.
    reserved_chunks: Vec<Box<[u8]>>,
}

impl SparseBytes {
    pub(super) fn new(len: usize) -> Self {
        Self {
            len,
            chunks: vec![Chunk::Unwritten; len.div_ceil(CHUNK_BYTES)],
            plain_indexes: VecDeque::new(),
            reserved_chunks: Vec::new(),
        }
    }

    /// Returns up to `length` bytes from `position` on. The result is shorter only at the end.
    pub(super) fn read(&self, position: usize, length: usize) -> Vec<u8> {
        let length = length.min(self.len.saturating_sub(position));
        let mut bytes = Vec::with_capacity(length);
        for (index, range) in chunk_ranges(position, length) {
            match &self.chunks[index] {
                Chunk::Unwritten => bytes.resize(bytes.len() + range.len(), 0),
                Chunk::Plain(chunk) => bytes.extend_from_slice(&chunk[range]),
                Chunk::Compressed(compressed) => {
                    let mut chunk = vec![0; CHUNK_BYTES];
                    decompress(compressed, &mut chunk);
                    bytes.extend_from_slice(&chunk[range]);
                }
            }
        }
        bytes
    }

    pub(super) fn write(&mut self, position: usize, mut data: &[u8]) {
        assert!(position + data.len() <= self.len, "a write beyond the end");
        for (index, range) in chunk_ranges(position, data.len()) {
            let mut chunk = match std::mem::replace(&mut self.chunks[index], Chunk::Unwritten) {
                Chunk::Plain(chunk) => chunk,
                Chunk::Unwritten => self.allocate_chunk(index),
                Chunk::Compressed(compressed) => {
                    let mut chunk = self.allocate_chunk(index);
                    decompress(&compressed, &mut chunk);
                    chunk
                }
            };
            let (part, rest) = data.split_at(range.len());
            chunk[range].copy_from_slice(part);
            self.chunks[index] = Chunk::Plain(chunk);
            data = rest;
        }
    }

    /// Returns zeroed memory for the chunk at `index`, which becomes the newest plain one.
    fn allocate_chunk(&mut self, index: usize) -> Box<[u8]> {
        self.plain_indexes.push_back(index);
        let reserved = self.reserved_chunks.pop();
        reserved.unwrap_or_else(|| vec![0; CHUNK_BYTES].into())
    }

    /// Compresses the oldest plain chunk unless it is recent, and returns the memory that it had.
    fn compress_oldest_chunk(&mut self) -> Option<Box<[u8]>> {
        if self.plain_indexes.len() <= RECENT_CHUNKS {
            return None;
        }
        let oldest = &mut self.chunks[self.plain_indexes.pop_front()?];
        let Chunk::Plain(chunk) = std::mem::replace(oldest, Chunk::Unwritten) else {
            unreachable!("only plain chunks are listed");
        };
        *oldest = Chunk::Compressed(lz4_flex::block::compress(&chunk).as_slice().into());
        Some(chunk)
    }

    /// Adds one chunk to the reserve, unless that already covers `bytes` or all unwritten chunks.
    /// Returns whether it did.
    pub(super) fn grow_reserve_towards(&mut self, bytes: usize, unwritten_chunks: usize) -> bool {
        let is_short =
            self.reserved_chunks.len() < bytes.div_ceil(CHUNK_BYTES).min(unwritten_chunks);
        if is_short {
            // The allocator would not touch the pages of a zeroed allocation.
            let allocate = || std::hint::black_box(vec![1; CHUNK_BYTES]).into();
            let mut chunk = self.compress_oldest_chunk().unwrap_or_else(allocate);
            chunk.fill(0);
            self.reserved_chunks.push(chunk);
        }
        is_short
    }

    pub(super) fn unwritten_chunk_count(&self) -> usize {
        let is_unwritten = |chunk: &&Chunk| matches!(chunk, Chunk::Unwritten);
        self.chunks.iter().filter(is_unwritten).count()
    }
}

fn decompress(compressed: &[u8], chunk: &mut [u8]) {
    let length = lz4_flex::block::decompress_into(compressed, chunk);
    assert_eq!(length.ok(), Some(CHUNK_BYTES), "a damaged chunk");
}

/// Splits `length` bytes from `position` on into the index of each chunk and the range within it.
fn chunk_ranges(position: usize, length: usize) -> impl Iterator<Item = (usize, Range<usize>)> {
    let end = position + length;
    let indexes = position / CHUNK_BYTES..end.div_ceil(CHUNK_BYTES);
    indexes.filter(move |_| length > 0).map(move |index| {
        let start = index * CHUNK_BYTES;
        (
            index,
            position.max(start) - start..CHUNK_BYTES.min(end - start),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_across_chunks_uses_the_reserve_and_leaves_zeros_around_it() {
        let mut bytes = SparseBytes::new(4 * CHUNK_BYTES);
        while bytes.grow_reserve_towards(usize::MAX / 2, bytes.unwritten_chunk_count()) {}
        assert_eq!(bytes.reserved_chunks.len(), 4);
        bytes.write(CHUNK_BYTES - 2, &[1, 2, 3]);
        assert_eq!(bytes.reserved_chunks.len(), 2);
        assert_eq!(bytes.read(CHUNK_BYTES - 3, 5), [0, 1, 2, 3, 0]);
        assert_eq!(bytes.read(4 * CHUNK_BYTES - 2, 5), [0, 0]);
        assert!(bytes.read(5 * CHUNK_BYTES + 1, 5).is_empty());
    }

    #[test]
    fn the_reserve_takes_the_memory_of_old_chunks_and_keeps_their_bytes() {
        let written_chunks = RECENT_CHUNKS + 2;
        let mut bytes = SparseBytes::new((written_chunks + 3) * CHUNK_BYTES);
        for index in 0..written_chunks {
            bytes.write(index * CHUNK_BYTES, &[7, index as u8]);
        }
        while bytes.grow_reserve_towards(3 * CHUNK_BYTES, bytes.unwritten_chunk_count()) {}
        assert_eq!(bytes.plain_indexes.len(), RECENT_CHUNKS);
        assert_eq!(bytes.read(CHUNK_BYTES - 1, 4), [0, 7, 1, 0]);

        bytes.write(CHUNK_BYTES + 2, &[9]);
        assert_eq!(bytes.read(CHUNK_BYTES, 4), [7, 1, 9, 0]);
        bytes.write(written_chunks * CHUNK_BYTES + 2, &[9]);
        assert_eq!(bytes.read(written_chunks * CHUNK_BYTES, 4), [0, 0, 9, 0]);
    }
}
