//! Marks: per-write metadata that lets recovery distinguish a torn write from corruption.
//!
//! A bad checksum at the end of a log is ambiguous. If a crash interrupted the write, the records
//! were never acknowledged and can be truncated. If the disk corrupted them later, truncation would
//! lose acknowledged records. So each write group (the batches that share one fsync) is accompanied
//! by a mark, which records how much of the segment was already durable and what the group's blocks
//! should contain. Unwritten space reads as zeros, so a torn write leaves zeros where the mark
//! expects data. Any other mismatch is corruption. The mark shares the group's fsync.
//!
//! ```text
//! | durable batches | group n-1 | group n | zeros ... | slot 0 | slot 1 | slot 2 | slot 3 |
//!                   ^ durable   ^ start   ^ end         (positions recorded in mark n)
//! ```
//!
//! The last four blocks of an active segment are mark slots, which are truncated away when the
//! segment is sealed. Group n uses slot n mod 4. At most two groups are in flight, so the marks of
//! the two groups before them always survive. A preallocated (spare) segment receives mark 0 before
//! it is renamed into the log. Therefore a segment with a valid mark is active, and a segment
//! without one is sealed and must be intact.
//!
//! A mark is one 4096-byte block, big-endian:
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 8 | `QRTMARK` and a zero |
//! | 8 | 4 | version, 1 |
//! | 12 | 4 | zero |
//! | 16 | 16 | identity of the log (`log_identity.rs`) |
//! | 32 | 8 | base offset of the segment; -1 in mark 0 |
//! | 40 | 8 | sequence: 0, then 1 for the segment's first group, ... |
//! | 48 | 8 | durable position: bytes of the segment flushed when the group was submitted |
//! | 56 | 8 | log end offset at the durable position |
//! | 64 | 4 | epoch of the last durable batch |
//! | 68 | 4 | epoch of the group's last batch |
//! | 72 | 8 | start position of the group; past the durable position if a group was in flight |
//! | 80 | 8 | end position of the group |
//! | 88 | 8 | end offset of the group |
//! | 96 | 4 | blocks that the group writes |
//! | 100 | 4 | blocks per chunk, a power of two |
//! | 104 | 8 each | per chunk: CRC-32C, and the length without trailing zeros |
//! | | 1 each | per block: a bit for each 512-byte sector in which the group has a non-zero byte |
//! | 4092 | 4 | CRC-32C of bytes 0 to 4091 |
//!
//! The checksums cover only the group's own bytes, because its first and last blocks may be shared
//! with neighbouring groups.
//!
//! Version 0 marks are read, to recover a log that release 0.1 did not close, but never written.
//! They assume one group in flight, use two slots and checksum whole blocks. They omit the start
//! position, which equals the durable position, so later fields are 8 bytes earlier.

mod seal;

use crate::batch::{BATCH_BYTES_LIMIT, read_byte_array};
use crate::crc::crc32c;
use crate::log_identity::LogIdentity;
use quorate_types::{Epoch, Offset};
use seal::write_block_crc;

/// The block size for segment writes, in bytes. It satisfies the direct I/O alignment of all common
/// disks; `check_data_dir` rejects other disks.
pub const BLOCK_BYTES: usize = 4096;
/// [`BLOCK_BYTES`] as a `u64`, for arithmetic on file positions.
pub const BLOCK_BYTES_U64: u64 = BLOCK_BYTES as u64;

/// The number of blocks at the end of an active segment that hold marks (per-write recovery
/// metadata), one mark each.
///
/// A crash may tear the marks of the two writes in flight. Verifying the last durable write takes
/// two more: its own mark and the previous one.
pub const RECOVERY_MARKS_PER_SEGMENT: u64 = 4;

/// The placeholder base offset recorded in a preallocated segment that is not yet part of the log.
const SPARE_SEGMENT_BASE_OFFSET: Offset = Offset(-1);

/// The encoded size of a [`Mark`]. It is a full block, so that it never shares one with other data.
pub const MARK_BYTES: usize = BLOCK_BYTES;

const MAGIC: [u8; 8] = *b"QRTMARK\0";
const VERSION: [u8; 4] = 1_u32.to_be_bytes();
const FORMAT_VERSION_0: [u8; 4] = [0; 4];
/// The size of the start position field, which version 0 of the [`Mark`] format lacks. In that
/// version, all following fields are this many bytes earlier.
const START_POSITION_FIELD_BYTES: usize = 8;
const BLOCK_COUNTS_FIELD_POSITION: usize = 96;
const CHECKSUMS_FIELD_POSITION: usize = 104;
const CRC_FIELD_POSITION: usize = MARK_BYTES - 4;
const CHUNK_CHECKSUM_BYTES: usize = 8;
/// The smallest unit that a disk writes atomically. Larger sectors are multiples of this size.
const SECTOR_BYTES: usize = 512;

/// The maximum number of blocks in a write group: the largest batch plus two partial blocks.
pub const WRITE_GROUP_BLOCKS_MAX: usize = BATCH_BYTES_LIMIT / BLOCK_BYTES + 2;
const _: () = assert!(
    CHECKSUMS_FIELD_POSITION
        + WRITE_GROUP_BLOCKS_MAX.div_ceil(16) * CHUNK_CHECKSUM_BYTES
        + WRITE_GROUP_BLOCKS_MAX
        <= CRC_FIELD_POSITION,
    "sums of the largest group fit into a mark"
);
const _: () = assert!(BATCH_BYTES_LIMIT.is_multiple_of(BLOCK_BYTES));
const _: () = assert!(BLOCK_BYTES / SECTOR_BYTES == 8, "a byte of bits per block");

/// The size, in blocks, of the largest write that gets one checksum per block. More checksums would
/// not fit in a [`Mark`], so larger writes use one checksum for several blocks.
const PER_BLOCK_CHECKSUMS_MAX: usize =
    (CRC_FIELD_POSITION - CHECKSUMS_FIELD_POSITION) / (CHUNK_CHECKSUM_BYTES + 1);

/// Recovery metadata stored with each write group (the batches that share one fsync).
///
/// It records the group's position and checksums, and how much of the log was already durable.
/// Recovery uses it to distinguish a torn write from corruption.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The base offset of the segment that was written to.
    pub segment_base: Offset,
    /// The write group's number within its segment, starting at 1. An unused segment has 0.
    pub sequence: u64,
    /// The number of bytes of the segment that were already durable when this write was submitted.
    pub durable_position: u64,
    /// The log end offset (exclusive) at `durable_position`.
    pub durable_offset: Offset,
    /// Epoch of the last batch before `durable_offset`.
    pub durable_epoch: Epoch,
    /// The file position where the write group starts. It exceeds `durable_position` if the
    /// previous group was still in flight.
    pub start_position: u64,
    /// The file position where the write group ends.
    pub end_position: u64,
    /// The log end offset (exclusive) after the write group.
    pub end_offset: Offset,
    /// The epoch of the last batch in this write.
    pub end_epoch: Epoch,
    /// The checksums of the blocks in this write.
    pub sums: GroupSums,
}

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

impl Mark {
    /// Returns the initial recovery metadata for a preallocated segment, which has no base offset
    /// or data yet.
    #[must_use]
    pub fn of_spare() -> Self {
        Self {
            segment_base: SPARE_SEGMENT_BASE_OFFSET,
            sequence: 0,
            durable_position: 0,
            durable_offset: SPARE_SEGMENT_BASE_OFFSET,
            durable_epoch: Epoch(-1),
            start_position: 0,
            end_position: 0,
            end_offset: SPARE_SEGMENT_BASE_OFFSET,
            end_epoch: Epoch(-1),
            sums: GroupSums::default(),
        }
    }

    /// Encodes this recovery metadata into `block`.
    ///
    /// # Panics
    /// Panics if `block` is not [`MARK_BYTES`] long.
    pub fn encode(&self, identity: LogIdentity, block: &mut [u8]) {
        block.fill(0);
        self.encode_fields(identity, block);
        self.sums.encode(block);
        write_block_crc(block, CRC_FIELD_POSITION);
    }

    /// Encodes this recovery metadata into `block` without allocating, using the checksums of
    /// `data` instead of `self.sums`.
    ///
    /// `data` starts at a block boundary, and its first `prefix` bytes belong to earlier groups.
    /// `sums` supplies the checksums already computed. `block` must hold zeros or an encoded
    /// `Mark`.
    ///
    /// # Panics
    /// Panics like [`Self::encode`], or if `data` exceeds the maximum group size.
    pub fn encode_with_data_checksums(
        &self,
        identity: LogIdentity,
        data: &[u8],
        prefix: usize,
        sums: &mut RunningChecksums,
        block: &mut [u8],
    ) {
        let before = encoded_len_upper_bound(block);
        block[..before].fill(0);
        self.encode_fields(identity, block);
        sums.encode(data, prefix, block);
        write_block_crc(block, encoded_len_upper_bound(block));
    }

    fn encode_fields(&self, identity: LogIdentity, block: &mut [u8]) {
        assert_eq!(block.len(), MARK_BYTES, "a mark is one block");
        block[..8].copy_from_slice(&MAGIC);
        block[8..12].copy_from_slice(&VERSION);
        block[16..32].copy_from_slice(&identity.0);
        let mut put = |at: usize, bytes: &[u8]| block[at..at + bytes.len()].copy_from_slice(bytes);
        put(32, &self.segment_base.0.to_be_bytes());
        put(40, &self.sequence.to_be_bytes());
        put(48, &self.durable_position.to_be_bytes());
        put(56, &self.durable_offset.0.to_be_bytes());
        put(64, &self.durable_epoch.0.to_be_bytes());
        put(68, &self.end_epoch.0.to_be_bytes());
        put(72, &self.start_position.to_be_bytes());
        put(80, &self.end_position.to_be_bytes());
        put(88, &self.end_offset.0.to_be_bytes());
    }

    /// Decodes the recovery metadata in `block`. Returns `None` if the block is unwritten, torn, or
    /// belongs to another log or segment. The initial metadata from preallocation is valid for any
    /// segment.
    #[must_use]
    pub fn decode(block: &[u8], identity: LogIdentity, segment_base: Offset) -> Option<Self> {
        if log_identity_in_mark(block) != Some(identity) {
            return None;
        }
        let is_old = block[8..12] == FORMAT_VERSION_0;
        let shift = if is_old {
            START_POSITION_FIELD_BYTES
        } else {
            0
        };
        let durable_position = u64::from_be_bytes(read_byte_array(block, 48));
        let start_position = if is_old {
            durable_position
        } else {
            u64::from_be_bytes(read_byte_array(block, 72))
        };
        let mark = Self {
            segment_base: Offset(i64::from_be_bytes(read_byte_array(block, 32))),
            sequence: u64::from_be_bytes(read_byte_array(block, 40)),
            durable_position,
            durable_offset: Offset(i64::from_be_bytes(read_byte_array(block, 56))),
            durable_epoch: Epoch(i32::from_be_bytes(read_byte_array(block, 64))),
            end_epoch: Epoch(i32::from_be_bytes(read_byte_array(block, 68))),
            start_position,
            end_position: u64::from_be_bytes(read_byte_array(block, 80 - shift)),
            end_offset: Offset(i64::from_be_bytes(read_byte_array(block, 88 - shift))),
            sums: GroupSums::decode(block, is_old)?,
        };
        let ordered = mark.durable_position <= mark.start_position
            && mark.start_position <= mark.end_position
            && mark.durable_offset <= mark.end_offset
            && mark.end_position < u64::MAX / 2;
        let is_spares = mark.sequence == 0 && mark.segment_base == SPARE_SEGMENT_BASE_OFFSET;
        let belongs = mark.segment_base == segment_base || is_spares;
        (belongs && ordered && mark.checksums_cover_write_group()).then_some(mark)
    }

    /// Returns the number of blocks that this format version reserves for recovery metadata at the
    /// end of a segment.
    #[must_use]
    pub fn slots(&self) -> u64 {
        if self.sums.is_version_0 {
            2
        } else {
            RECOVERY_MARKS_PER_SEGMENT
        }
    }

    /// Returns the file position of the write group's first block.
    #[must_use]
    pub fn first_block_position(&self) -> u64 {
        self.start_position / BLOCK_BYTES_U64 * BLOCK_BYTES_U64
    }

    fn checksums_cover_write_group(&self) -> bool {
        let blocks = if self.end_position == self.start_position {
            0
        } else {
            self.end_position.div_ceil(BLOCK_BYTES_U64) - self.start_position / BLOCK_BYTES_U64
        };
        blocks == self.sums.nonzero_sector_bitmaps.len() as u64
    }
}

/// Returns whether `block` is an encoded [`Mark`] (per-write recovery metadata) of any log. Checks
/// the magic bytes, version and checksum.
pub fn is_recovery_mark(block: &[u8]) -> bool {
    block.len() == MARK_BYTES
        && block[..8] == MAGIC
        && [VERSION, FORMAT_VERSION_0].contains(&read_byte_array(block, 8))
        && crc32c(&block[..CRC_FIELD_POSITION]).to_be_bytes() == block[CRC_FIELD_POSITION..]
}

/// Returns the ID of the log that wrote `block`, if the block is a valid encoded [`Mark`].
#[must_use]
pub fn log_identity_in_mark(block: &[u8]) -> Option<LogIdentity> {
    is_recovery_mark(block).then(|| LogIdentity(read_byte_array(block, 16)))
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

    /// Writes the checksums of `data` into `block`, which holds an encoded [`Mark`].
    fn encode(&mut self, data: &[u8], prefix: usize, block: &mut [u8]) {
        let count = data.len().div_ceil(BLOCK_BYTES);
        if count > PER_BLOCK_CHECKSUMS_MAX {
            return encode_checksums(data, prefix, block);
        }
        self.add_filled_blocks(data, prefix);
        let full = self.block_checksums.len() * BLOCK_BYTES;
        if full < data.len() {
            self.add_block(&data[full..], prefix.saturating_sub(full));
        }
        assert_eq!(self.block_checksums.len(), count, "blocks of a group");
        let (sums, bits) =
            block[CHECKSUMS_FIELD_POSITION..].split_at_mut(count * CHUNK_CHECKSUM_BYTES);
        let (sums, _) = sums.as_chunks_mut::<CHUNK_CHECKSUM_BYTES>();
        let places = sums.iter_mut().zip(bits);
        for ((sum, sectors), (place, bits)) in self.block_checksums.iter().zip(places) {
            sum.encode(place);
            *bits = *sectors;
        }
        encode_block_counts(block, count, 1);
    }
}

impl GroupSums {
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

    fn encode(&self, block: &mut [u8]) {
        let mut at = CHECKSUMS_FIELD_POSITION;
        for chunk in &self.chunks {
            chunk.encode(&mut block[at..at + CHUNK_CHECKSUM_BYTES]);
            at += CHUNK_CHECKSUM_BYTES;
        }
        block[at..at + self.nonzero_sector_bitmaps.len()]
            .copy_from_slice(&self.nonzero_sector_bitmaps);
        encode_block_counts(
            block,
            self.nonzero_sector_bitmaps.len(),
            self.blocks_per_chunk,
        );
    }

    fn decode(block: &[u8], is_version_0: bool) -> Option<Self> {
        let shift = if is_version_0 {
            START_POSITION_FIELD_BYTES
        } else {
            0
        };
        let counts_at = BLOCK_COUNTS_FIELD_POSITION - shift;
        let sums_at = CHECKSUMS_FIELD_POSITION - shift;
        let blocks = u32::from_be_bytes(read_byte_array(block, counts_at)) as usize;
        let per_chunk = u32::from_be_bytes(read_byte_array(block, counts_at + 4)) as usize;
        if blocks == 0 {
            return Some(Self {
                is_version_0,
                ..Self::default()
            });
        }
        if blocks > WRITE_GROUP_BLOCKS_MAX || per_chunk != blocks_per_chunk(blocks) {
            return None;
        }
        let sums_end = sums_at + blocks.div_ceil(per_chunk) * CHUNK_CHECKSUM_BYTES;
        let (chunks, _) = block[sums_at..sums_end].as_chunks::<CHUNK_CHECKSUM_BYTES>();
        Some(Self {
            blocks_per_chunk: per_chunk,
            chunks: chunks
                .iter()
                .map(|sum| ChunkChecksum {
                    crc: u32::from_be_bytes(read_byte_array(sum, 0)),
                    len_without_trailing_zeros: u32::from_be_bytes(read_byte_array(sum, 4)),
                })
                .collect(),
            nonzero_sector_bitmaps: block[sums_end..sums_end + blocks].to_vec(),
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

/// Computes the checksums of `data` and writes them into `block`, which holds an encoded [`Mark`].
fn encode_checksums(data: &[u8], prefix: usize, block: &mut [u8]) {
    let blocks = data.len().div_ceil(BLOCK_BYTES);
    assert!(
        blocks <= WRITE_GROUP_BLOCKS_MAX,
        "a group of {blocks} blocks"
    );
    let per_chunk = blocks_per_chunk(blocks);
    let mut at = CHECKSUMS_FIELD_POSITION;
    for (index, chunk) in data.chunks(per_chunk * BLOCK_BYTES).enumerate() {
        let prefix = if index == 0 { prefix } else { 0 };
        ChunkChecksum::compute(chunk, prefix).encode(&mut block[at..at + CHUNK_CHECKSUM_BYTES]);
        at += CHUNK_CHECKSUM_BYTES;
    }
    set_nonzero_sector_bits(data, prefix, &mut block[at..at + blocks]);
    encode_block_counts(block, blocks, per_chunk);
}

/// Writes the block count and chunk size into an encoded [`Mark`]. Both are at most
/// `WRITE_GROUP_BLOCKS_MAX`.
fn encode_block_counts(block: &mut [u8], blocks: usize, per_chunk: usize) {
    let counts = &mut block[BLOCK_COUNTS_FIELD_POSITION..CHECKSUMS_FIELD_POSITION];
    counts[..4].copy_from_slice(&(blocks as u32).to_be_bytes());
    counts[4..].copy_from_slice(&(per_chunk as u32).to_be_bytes());
}

/// Returns an upper bound on the length of the [`Mark`] encoded in `block`. Only zero padding and
/// the CRC follow.
fn encoded_len_upper_bound(block: &[u8]) -> usize {
    let blocks = u32::from_be_bytes(read_byte_array(block, BLOCK_COUNTS_FIELD_POSITION)) as usize;
    CRC_FIELD_POSITION.min(CHECKSUMS_FIELD_POSITION + blocks * (CHUNK_CHECKSUM_BYTES + 1))
}

/// Returns how many blocks each checksum covers in a write of `blocks` blocks. This is the smallest
/// power of two for which all checksums fit in a [`Mark`].
fn blocks_per_chunk(blocks: usize) -> usize {
    let mut per_chunk = 1;
    while CHECKSUMS_FIELD_POSITION + blocks.div_ceil(per_chunk) * CHUNK_CHECKSUM_BYTES + blocks
        > CRC_FIELD_POSITION
    {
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

    const ID: LogIdentity = LogIdentity([9; 16]);

    fn sums_of(data: &[u8], prefix: usize) -> GroupSums {
        let mut block = [0; MARK_BYTES];
        encode_checksums(data, prefix, &mut block);
        GroupSums::decode(&block, false).expect("just encoded")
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

    fn mark(blocks: usize) -> Mark {
        Mark {
            segment_base: Offset(100),
            sequence: 5,
            durable_position: 8192,
            durable_offset: Offset(130),
            durable_epoch: Epoch(2),
            start_position: 8192,
            end_position: 8192 + (blocks * BLOCK_BYTES) as u64,
            end_offset: Offset(140),
            end_epoch: Epoch(3),
            sums: sums_of(&data(blocks), 0),
        }
    }

    #[test]
    fn recovery_marks_of_the_smallest_and_largest_write_group_round_trip() {
        for blocks in [1, 2, 257, 1000, WRITE_GROUP_BLOCKS_MAX] {
            let mut block = vec![0; MARK_BYTES];
            mark(blocks).encode(ID, &mut block);
            assert_eq!(Mark::decode(&block, ID, Offset(100)), Some(mark(blocks)));
        }
        let mut with_sums = vec![0; MARK_BYTES];
        let mut without = mark(257);
        without.encode(ID, &mut with_sums);
        without.sums = GroupSums::default();
        let mut block = vec![0xff; MARK_BYTES];
        without.encode_with_data_checksums(
            ID,
            &data(257),
            0,
            &mut RunningChecksums::default(),
            &mut block,
        );
        assert!(block == with_sums);
        let mut block = vec![0; MARK_BYTES];
        Mark::of_spare().encode(ID, &mut block);
        assert_eq!(Mark::decode(&block, ID, Offset(7)), Some(Mark::of_spare()));
    }

    #[test]
    fn recovery_mark_that_is_torn_or_from_another_log_is_not_decoded() {
        let mut block = vec![0; MARK_BYTES];
        mark(3).encode(ID, &mut block);
        assert_eq!(
            Mark::decode(&block, LogIdentity([8; 16]), Offset(100)),
            None
        );
        assert_eq!(Mark::decode(&block, ID, Offset(101)), None);
        for at in (0..MARK_BYTES).step_by(SECTOR_BYTES) {
            let mut torn = block.clone();
            torn[at..at + SECTOR_BYTES].fill(0);
            let same = torn == block;
            assert_eq!(Mark::decode(&torn, ID, Offset(100)).is_some(), same);
        }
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
            let mut block = vec![0; MARK_BYTES];
            mark(1).encode_with_data_checksums(ID, &submitted, prefix, &mut sums, &mut block);
            let found = GroupSums::decode(&block, false);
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
