//! The bytes of a modelled disk, of which only the written parts use memory.

use std::ops::Range;

const CHUNK_BYTES: usize = 64 << 10;

/// A byte array that reads as zeros where it has not been written.
pub(super) struct SparseBytes {
    len: usize,
    chunks: Vec<Option<Box<[u8]>>>,
    /// Zeroed chunks whose pages have been touched.
    reserved_chunks: Vec<Box<[u8]>>,
}

impl SparseBytes {
    pub(super) fn new(len: usize) -> Self {
        Self {
            len,
            chunks: vec![None; len.div_ceil(CHUNK_BYTES)],
            reserved_chunks: Vec::new(),
        }
    }

    /// Returns up to `length` bytes from `position` on. The result is shorter only at the end.
    pub(super) fn read(&self, position: usize, length: usize) -> Vec<u8> {
        let length = length.min(self.len.saturating_sub(position));
        let mut bytes = Vec::with_capacity(length);
        for (index, range) in chunk_ranges(position, length) {
            match &self.chunks[index] {
                Some(chunk) => bytes.extend_from_slice(&chunk[range]),
                None => bytes.resize(bytes.len() + range.len(), 0),
            }
        }
        bytes
    }

    pub(super) fn write(&mut self, position: usize, mut data: &[u8]) {
        assert!(position + data.len() <= self.len, "a write beyond the end");
        for (index, range) in chunk_ranges(position, data.len()) {
            let chunk = self.chunks[index].get_or_insert_with(|| {
                let reserved = self.reserved_chunks.pop();
                reserved.unwrap_or_else(|| vec![0; CHUNK_BYTES].into())
            });
            let (part, rest) = data.split_at(range.len());
            chunk[range].copy_from_slice(part);
            data = rest;
        }
    }

    /// Adds one chunk to the reserve, unless that already covers `bytes` or all unwritten chunks.
    /// Returns whether it did.
    pub(super) fn grow_reserve_towards(&mut self, bytes: usize, unwritten_chunks: usize) -> bool {
        let is_short =
            self.reserved_chunks.len() < bytes.div_ceil(CHUNK_BYTES).min(unwritten_chunks);
        if is_short {
            // The allocator would not touch the pages of a zeroed allocation.
            let mut chunk = std::hint::black_box(vec![1; CHUNK_BYTES]);
            chunk.fill(0);
            self.reserved_chunks.push(chunk.into());
        }
        is_short
    }

    pub(super) fn unwritten_chunk_count(&self) -> usize {
        self.chunks.iter().filter(|chunk| chunk.is_none()).count()
    }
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
}
