//! The checksums of a write group that is written directly to its place in the segment.
//!
//! Unwritten space reads as zeros, so a torn write leaves zeros where these checksums expect data.
//! Any other mismatch is corruption. The checksums cover only the group's own bytes, because its
//! first and last blocks may be shared with neighbouring groups.
//!
//! They are stored in an *area* of a journal entry or of a mark block, big-endian:
//!
//! | bytes | field |
//! |---|---|
//! | 4 | blocks that the group writes |
//! | 4 | blocks per chunk: the smallest power of two with which the rest fits into the area |
//! | 8 each | per chunk: CRC-32C, and the length without trailing zeros |
//! | 1 each | per block: a bit for each 512-byte sector in which the group has a non-zero byte |

use crate::batch::{BATCH_BYTES_LIMIT, read_byte_array};
use crate::crc::crc32c;

/// The block size for segment writes, in bytes. It satisfies the direct I/O alignment of all common
/// disks; `check_data_dir` rejects other disks.
pub const BLOCK_BYTES: usize = 4096;
/// [`BLOCK_BYTES`] as a `u64`, for arithmetic on file positions.
pub const BLOCK_BYTES_U64: u64 = BLOCK_BYTES as u64;

/// The smallest unit that a disk writes atomically. Larger sectors are multiples of this size.
pub const SECTOR_BYTES: usize = 512;

/// The maximum number of blocks in a write group: the largest batch plus two partial blocks.
pub const WRITE_GROUP_BLOCKS_MAX: usize = BATCH_BYTES_LIMIT / BLOCK_BYTES + 2;

const BLOCK_COUNTS_BYTES: usize = 8;
const CHUNK_CHECKSUM_BYTES: usize = 8;

/// The smallest area that holds the checksums of any group.
pub(crate) const AREA_BYTES_MIN: usize = encoded_len(WRITE_GROUP_BLOCKS_MAX, 16);

/// An upper bound on the number of blocks that get one checksum each, in an area of any size.
const PER_BLOCK_CHECKSUMS_MAX: usize = BLOCK_BYTES / (CHUNK_CHECKSUM_BYTES + 1);

const _: () = assert!(BATCH_BYTES_LIMIT.is_multiple_of(BLOCK_BYTES));
const _: () = assert!(BLOCK_BYTES / SECTOR_BYTES == 8, "a byte of bits per block");

/// The checksums of a write group (the batches that share one fsync). Each checksum covers a chunk
/// of one or more blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupSums {
    blocks_per_chunk: usize,
    chunks: Vec<ChunkChecksum>,
    /// One bitmap per block. A bit is set if the write put non-zero data into that sector.
    nonzero_sector_bitmaps: Vec<u8>,
    /// Whether the checksums use format version 0, which covers whole blocks instead of only the
    /// newly written bytes.
    is_version_0: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ChunkChecksum {
    crc: u32,
    /// The chunk's length without trailing zeros.
    len_without_trailing_zeros: u32,
}

/// Checksums of the write group being filled. They are computed as each block fills, so little work
/// remains at submission.
#[derive(Debug)]
pub struct RunningChecksums {
    /// The checksum and non-zero sector bitmap of each full block.
    block_checksums: Vec<(ChunkChecksum, u8)>,
}

/// The result of comparing a chunk (one or more blocks) on disk with the checksum recorded when it
/// was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChunkIntegrity {
    /// The chunk matches what was submitted.
    Landed,
    /// The write was interrupted: part of the chunk still has its previous content.
    Torn,
    /// The chunk is corrupt in a way that an interrupted write cannot explain.
    Damaged {
        /// The checksum recorded when the chunk was written.
        expected: u32,
        /// The checksum of the bytes on disk.
        found: u32,
    },
}

impl Default for RunningChecksums {
    /// Creates an empty set of checksums, allocating all memory up front.
    fn default() -> Self {
        let block_checksums = Vec::with_capacity(PER_BLOCK_CHECKSUMS_MAX);
        Self { block_checksums }
    }
}

impl RunningChecksums {
    /// Resets the checksums for the next write group.
    pub fn clear(&mut self) {
        self.block_checksums.clear();
    }

    /// Checksums the blocks of `data` that have filled since the last call. `data` may only grow
    /// between calls. Its first `prefix` bytes belong to earlier groups.
    #[inline]
    pub fn add_filled_blocks(&mut self, data: &[u8], prefix: usize) {
        let full_blocks = (data.len() / BLOCK_BYTES).min(PER_BLOCK_CHECKSUMS_MAX);
        for index in self.block_checksums.len()..full_blocks {
            let start = index * BLOCK_BYTES;
            self.add_block(
                &data[start..start + BLOCK_BYTES],
                prefix.saturating_sub(start),
            );
        }
    }

    fn add_block(&mut self, block: &[u8], prefix: usize) {
        let mut bits = [0];
        set_nonzero_sector_bits(block, prefix, &mut bits);
        self.block_checksums
            .push((ChunkChecksum::compute(block, prefix), bits[0]));
    }

    /// Writes the checksums of `data` into `area`, which must hold zeros. Returns their length.
    pub(crate) fn encode(&mut self, data: &[u8], prefix: usize, area: &mut [u8]) -> usize {
        let count = data.len().div_ceil(BLOCK_BYTES);
        if blocks_per_chunk(count, area.len()) > 1 {
            return encode_checksums(data, prefix, area);
        }
        self.add_filled_blocks(data, prefix);
        let full = self.block_checksums.len() * BLOCK_BYTES;
        if full < data.len() {
            self.add_block(&data[full..], prefix.saturating_sub(full));
        }
        assert_eq!(self.block_checksums.len(), count, "blocks of a group");
        let (sums, bits) = area[BLOCK_COUNTS_BYTES..].split_at_mut(count * CHUNK_CHECKSUM_BYTES);
        let (sums, _) = sums.as_chunks_mut::<CHUNK_CHECKSUM_BYTES>();
        let places = sums.iter_mut().zip(bits);
        for ((sum, sectors), (place, bits)) in self.block_checksums.iter().zip(places) {
            sum.encode(place);
            *bits = *sectors;
        }
        encode_block_counts(area, count, 1);
        encoded_len(count, 1)
    }
}

impl GroupSums {
    /// Computes the checksums of `data` for an area of `area_bytes`.
    pub(crate) fn compute(data: &[u8], prefix: usize, area_bytes: usize) -> Self {
        let mut area = vec![0; area_bytes];
        encode_checksums(data, prefix, &mut area);
        Self::decode(&area, false).expect("just encoded")
    }

    /// Returns the number of blocks that the checksums cover.
    pub(crate) fn block_count(&self) -> usize {
        self.nonzero_sector_bitmaps.len()
    }

    /// Returns the number of checksummed chunks.
    pub fn chunk_count(&self) -> usize {
        self.chunks.len()
    }

    /// Returns the byte range of chunk `index`, relative to the write group's first block.
    pub fn chunk_range(&self, index: usize) -> std::ops::Range<usize> {
        let first = index * self.blocks_per_chunk;
        let end = (first + self.blocks_per_chunk).min(self.nonzero_sector_bitmaps.len());
        first * BLOCK_BYTES..end * BLOCK_BYTES
    }

    /// Returns whether the checksums use format version 0, which covers whole blocks instead of
    /// only the newly written bytes.
    pub fn covers_whole_blocks(&self) -> bool {
        self.is_version_0
    }

    /// Classifies chunk `index` as intact, torn or corrupt. `bytes` is the chunk as read from disk,
    /// and its first `prefix` bytes belong to earlier writes.
    ///
    /// Unwritten space reads as zeros, so a sector that the write missed is zero where data is
    /// expected. A write that stopped inside a sector shows as extra trailing zeros. Disks write
    /// sectors atomically, but a copied file can look like that.
    pub fn check_chunk_integrity(
        &self,
        index: usize,
        bytes: &[u8],
        prefix: usize,
    ) -> ChunkIntegrity {
        let expected = self.chunks[index];
        let found = ChunkChecksum::compute(bytes, if self.is_version_0 { 0 } else { prefix });
        if found.crc == expected.crc {
            return ChunkIntegrity::Landed;
        }
        let first = index * self.blocks_per_chunk;
        let now = nonzero_sector_bitmaps(bytes, prefix);
        let submitted = &self.nonzero_sector_bitmaps[first..first + now.len()];
        let has_old_sector = submitted
            .iter()
            .zip(&now)
            .any(|(then, now)| then & !now != 0);
        if has_old_sector || found.len_without_trailing_zeros < expected.len_without_trailing_zeros
        {
            return ChunkIntegrity::Torn;
        }
        ChunkIntegrity::Damaged {
            expected: expected.crc,
            found: found.crc,
        }
    }

    pub(crate) fn encode(&self, area: &mut [u8]) {
        let mut at = BLOCK_COUNTS_BYTES;
        for chunk in &self.chunks {
            chunk.encode(&mut area[at..at + CHUNK_CHECKSUM_BYTES]);
            at += CHUNK_CHECKSUM_BYTES;
        }
        area[at..at + self.block_count()].copy_from_slice(&self.nonzero_sector_bitmaps);
        encode_block_counts(area, self.block_count(), self.blocks_per_chunk);
    }

    pub(crate) fn decode(area: &[u8], is_version_0: bool) -> Option<Self> {
        let blocks = u32::from_be_bytes(read_byte_array(area, 0)) as usize;
        let per_chunk = u32::from_be_bytes(read_byte_array(area, 4)) as usize;
        if blocks == 0 {
            return Some(Self {
                is_version_0,
                ..Self::default()
            });
        }
        if blocks > WRITE_GROUP_BLOCKS_MAX || per_chunk != blocks_per_chunk(blocks, area.len()) {
            return None;
        }
        let sums_end = BLOCK_COUNTS_BYTES + blocks.div_ceil(per_chunk) * CHUNK_CHECKSUM_BYTES;
        let (chunks, _) = area[BLOCK_COUNTS_BYTES..sums_end].as_chunks::<CHUNK_CHECKSUM_BYTES>();
        Some(Self {
            blocks_per_chunk: per_chunk,
            chunks: chunks
                .iter()
                .map(|sum| ChunkChecksum {
                    crc: u32::from_be_bytes(read_byte_array(sum, 0)),
                    len_without_trailing_zeros: u32::from_be_bytes(read_byte_array(sum, 4)),
                })
                .collect(),
            nonzero_sector_bitmaps: area[sums_end..sums_end + blocks].to_vec(),
            is_version_0,
        })
    }
}

impl ChunkChecksum {
    /// Computes the checksum of `bytes`, skipping the first `prefix` bytes.
    fn compute(bytes: &[u8], prefix: usize) -> Self {
        let own = &bytes[prefix.min(bytes.len())..];
        Self {
            crc: crc32c(own),
            // A chunk is far below 4 GiB.
            len_without_trailing_zeros: len_without_trailing_zeros(own) as u32,
        }
    }

    fn encode(self, place: &mut [u8]) {
        place[..4].copy_from_slice(&self.crc.to_be_bytes());
        place[4..].copy_from_slice(&self.len_without_trailing_zeros.to_be_bytes());
    }
}

/// Returns the length of `bytes` without trailing zeros. Long zero runs are common, so it compares
/// 64 bytes at a time.
fn len_without_trailing_zeros(bytes: &[u8]) -> usize {
    let (_, parts) = bytes.as_rchunks::<64>();
    let zeros = parts.iter().rev().take_while(|part| **part == [0; 64]);
    let rest = &bytes[..bytes.len() - 64 * zeros.count()];
    let last = rest.iter().rposition(|&byte| byte != 0);
    last.map_or(0, |at| at + 1)
}

/// Computes the checksums of `data` and writes them into `area`, which must hold zeros. Returns
/// their length.
fn encode_checksums(data: &[u8], prefix: usize, area: &mut [u8]) -> usize {
    let blocks = data.len().div_ceil(BLOCK_BYTES);
    assert!(
        blocks <= WRITE_GROUP_BLOCKS_MAX,
        "a group of {blocks} blocks"
    );
    let per_chunk = blocks_per_chunk(blocks, area.len());
    let mut at = BLOCK_COUNTS_BYTES;
    for (index, chunk) in data.chunks(per_chunk * BLOCK_BYTES).enumerate() {
        let prefix = if index == 0 { prefix } else { 0 };
        ChunkChecksum::compute(chunk, prefix).encode(&mut area[at..at + CHUNK_CHECKSUM_BYTES]);
        at += CHUNK_CHECKSUM_BYTES;
    }
    set_nonzero_sector_bits(data, prefix, &mut area[at..at + blocks]);
    encode_block_counts(area, blocks, per_chunk);
    at + blocks
}

/// Writes the block count and the chunk size. Both are at most `WRITE_GROUP_BLOCKS_MAX`.
fn encode_block_counts(area: &mut [u8], blocks: usize, per_chunk: usize) {
    area[..4].copy_from_slice(&(blocks as u32).to_be_bytes());
    area[4..8].copy_from_slice(&(per_chunk as u32).to_be_bytes());
}

const fn encoded_len(blocks: usize, per_chunk: usize) -> usize {
    BLOCK_COUNTS_BYTES + blocks.div_ceil(per_chunk) * CHUNK_CHECKSUM_BYTES + blocks
}

/// Returns how many blocks each checksum covers in a write of `blocks` blocks. This is the smallest
/// power of two for which all checksums fit in `area_bytes`.
fn blocks_per_chunk(blocks: usize, area_bytes: usize) -> usize {
    let mut per_chunk = 1;
    while encoded_len(blocks, per_chunk) > area_bytes {
        per_chunk *= 2;
    }
    per_chunk
}

/// Sets a bit for each sector that has a non-zero byte, ignoring the first `prefix` bytes.
fn set_nonzero_sector_bits(data: &[u8], prefix: usize, bits: &mut [u8]) {
    for (index, sector) in data
        .chunks(SECTOR_BYTES)
        .enumerate()
        .skip(prefix / SECTOR_BYTES)
    {
        let skip = prefix
            .saturating_sub(index * SECTOR_BYTES)
            .min(sector.len());
        let own = &sector[skip..];
        if own.first_chunk().is_some_and(|first| *first != [0; 8])
            || len_without_trailing_zeros(own) > 0
        {
            bits[index / 8] |= 1 << (index % 8);
        }
    }
}

fn nonzero_sector_bitmaps(data: &[u8], prefix: usize) -> Vec<u8> {
    let mut bits = vec![0; data.len().div_ceil(BLOCK_BYTES)];
    set_nonzero_sector_bits(data, prefix, &mut bits);
    bits
}

#[cfg(test)]
mod tests {
    use super::*;

    const AREA_BYTES: usize = 3996;

    fn sums_of(data: &[u8], prefix: usize) -> GroupSums {
        GroupSums::compute(data, prefix, AREA_BYTES)
    }

    #[test]
    fn content_length_excludes_trailing_zeros() {
        for bytes in [0, 1, 63, 64, 65, 500] {
            let mut data = vec![0; bytes];
            assert_eq!(len_without_trailing_zeros(&data), 0);
            for at in 0..bytes {
                data[at] = 1;
                assert_eq!(len_without_trailing_zeros(&data), at + 1, "of {bytes}");
            }
        }
    }

    fn data(blocks: usize) -> Vec<u8> {
        (0..blocks * BLOCK_BYTES)
            .map(|at| (at % 251) as u8)
            .collect()
    }

    #[test]
    fn missing_sector_counts_as_a_torn_write_and_a_flipped_bit_as_corruption() {
        let submitted = data(2);
        let sums = sums_of(&submitted, 0);
        for sector in 0..8 {
            let mut torn = submitted[..BLOCK_BYTES].to_vec();
            torn[sector * SECTOR_BYTES..][..SECTOR_BYTES].fill(0);
            assert_eq!(
                sums.check_chunk_integrity(0, &torn, 0),
                ChunkIntegrity::Torn
            );
        }
        for at in 1..BLOCK_BYTES {
            let mut changed = submitted[..BLOCK_BYTES].to_vec();
            changed[at] ^= 0x80;
            assert!(matches!(
                sums.check_chunk_integrity(0, &changed, 0),
                ChunkIntegrity::Damaged { .. }
            ));
        }
        assert_eq!(
            sums.check_chunk_integrity(1, &submitted[BLOCK_BYTES..], 0),
            ChunkIntegrity::Landed
        );
    }

    #[test]
    fn incremental_group_checksums_equal_those_computed_at_once() {
        for (blocks, prefix) in [
            (1, 0),
            (1, 700),
            (2, 4095),
            (443, 513),
            (444, 513),
            (500, 9),
        ] {
            let mut submitted = data(blocks);
            submitted[prefix.max(1024)..]
                .iter_mut()
                .step_by(3000)
                .for_each(|byte| *byte = 0);
            let mut sums = RunningChecksums::default();
            for filled in (prefix..submitted.len()).step_by(1777) {
                sums.add_filled_blocks(&submitted[..filled], prefix);
            }
            let mut area = vec![0; AREA_BYTES];
            sums.encode(&submitted, prefix, &mut area);
            let found = GroupSums::decode(&area, false);
            assert_eq!(found, Some(sums_of(&submitted, prefix)), "{blocks} blocks");
            sums.clear();
            sums.add_filled_blocks(&submitted, prefix);
            assert!(sums.block_checksums.len() <= PER_BLOCK_CHECKSUMS_MAX);
        }
    }

    #[test]
    fn zeros_in_written_data_are_not_mistaken_for_a_torn_write() {
        let mut submitted = data(1);
        submitted[1024..2048].fill(0);
        let sums = sums_of(&submitted, 0);
        submitted[0] ^= 1;
        assert!(matches!(
            sums.check_chunk_integrity(0, &submitted, 0),
            ChunkIntegrity::Damaged { .. }
        ));
    }

    #[test]
    fn torn_write_is_detected_in_the_sector_shared_with_durable_data() {
        let submitted = data(1);
        let prefix = 700;
        let sums = sums_of(&submitted, prefix);
        let mut torn = submitted.clone();
        torn[prefix..1024].fill(0);
        assert_eq!(
            sums.check_chunk_integrity(0, &torn, prefix),
            ChunkIntegrity::Torn
        );
    }
}
