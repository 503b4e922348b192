//! The bytes of a file as one of its images has them: blocks, shared with other images, with
//! duplicates of the disk and with the write that brought them. So a write is copied once, and a
//! flush and a crash copy hardly anything.

use crate::segment::BLOCK_BYTES;
use bytes::Bytes;
use std::ops::Range;
use std::sync::Arc;

static ZEROS: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];

/// Content of a file.
#[derive(Clone, Default)]
pub(super) struct FileContent {
    /// The content in full blocks, zero-padded past the end of the file.
    blocks: Arc<Vec<Bytes>>,
    len: usize,
}

impl FileContent {
    pub(super) fn new(content: &[u8]) -> Self {
        let mut image = Self::default();
        image.resize(content.len());
        image.write(0, &Bytes::copy_from_slice(content));
        image
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn to_vec(&self) -> Vec<u8> {
        let mut content = self.blocks.concat();
        content.truncate(self.len);
        content
    }

    /// Fills `buf` from position `at`. The range must be within the file.
    pub(super) fn read(&self, at: usize, buf: &mut [u8]) {
        let end = at + buf.len();
        for part in split_range_at_alignment(at, end, BLOCK_BYTES) {
            let from = part.start - at;
            let into = &mut buf[from..from + part.len()];
            into.copy_from_slice(self.slice(&part));
        }
    }

    /// Writes `data` at position `at`, dropping any bytes past the end of the file.
    pub(super) fn write(&mut self, at: usize, data: &Bytes) {
        let end = (at + data.len()).min(self.len);
        let blocks = Arc::make_mut(&mut self.blocks);
        for part in split_range_at_alignment(at, end, BLOCK_BYTES) {
            let new = data.slice(part.start - at..part.end - at);
            let block = &mut blocks[part.start / BLOCK_BYTES];
            if new.len() == BLOCK_BYTES {
                *block = new;
            } else {
                let mut content = block.to_vec();
                let from = part.start % BLOCK_BYTES;
                content[from..from + new.len()].copy_from_slice(&new);
                *block = content.into();
            }
        }
    }

    /// XORs the byte at `position` with `mask`. Does nothing past the end of the file.
    pub(super) fn flip_bits(&mut self, position: usize, mask: u8) {
        if position < self.len {
            let mut byte = [0];
            self.read(position, &mut byte);
            self.write(position, &Bytes::copy_from_slice(&[byte[0] ^ mask]));
        }
    }

    /// Truncates the file or extends it with zeros.
    pub(super) fn resize(&mut self, len: usize) {
        let blocks = Arc::make_mut(&mut self.blocks);
        blocks.resize(len.div_ceil(BLOCK_BYTES), Bytes::from_static(&ZEROS));
        let kept = len % BLOCK_BYTES;
        if len < self.len && kept > 0 {
            let last = blocks.last_mut().expect("the file has a last block");
            let content = [&last[..kept], &ZEROS[kept..]].concat();
            *last = content.into();
        }
        self.len = len;
    }

    /// Returns whether writing `data` at `at` would change existing bytes.
    pub(super) fn would_change_on_write(&self, at: usize, data: &[u8]) -> bool {
        let end = (at + data.len()).min(self.len);
        split_range_at_alignment(at, end, BLOCK_BYTES)
            .any(|part| *self.slice(&part) != data[part.start - at..part.end - at])
    }

    fn slice(&self, part: &Range<usize>) -> &[u8] {
        let from = part.start % BLOCK_BYTES;
        &self.blocks[part.start / BLOCK_BYTES][from..from + part.len()]
    }
}

/// Splits `start..end` at multiples of `unit`.
pub(super) fn split_range_at_alignment(
    start: usize,
    end: usize,
    unit: usize,
) -> impl Iterator<Item = Range<usize>> {
    let mut from = start;
    std::iter::from_fn(move || {
        let to = ((from / unit + 1) * unit).min(end);
        let part = (from < end).then_some(from..to);
        from = to;
        part
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simulated_file_content_behaves_like_a_byte_vector() {
        let mut image = FileContent::default();
        let mut content: Vec<u8> = Vec::new();
        let mut state = 7_usize;
        let mut below = |bound: usize| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            (state >> 33) % bound
        };
        for step in 0..2_000 {
            let unit = [1, 512, BLOCK_BYTES][below(3)];
            let at = below(5 * BLOCK_BYTES / unit) * unit;
            if below(4) == 0 {
                content.resize(at, 0);
                image.resize(at);
                continue;
            }
            let data = vec![step as u8 | 1; (below(3) + 1) * unit];
            let from = at.min(content.len());
            let to = (at + data.len()).min(content.len()).max(from);
            let is_other = content[from..to] != data[..to - from];
            assert_eq!(
                image.would_change_on_write(at, &data),
                is_other,
                "step {step}"
            );
            content[from..to].copy_from_slice(&data[..to - from]);
            image.write(at, &data.into());
            assert_eq!(image.to_vec(), content, "step {step}");
            let mut read = vec![0; to - from];
            image.read(from, &mut read);
            assert_eq!(read, content[from..to], "step {step}");
        }
    }
}
