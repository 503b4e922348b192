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

use crate::batch::{BATCH_BYTES_LIMIT, array};
use crate::crc::crc32c;
use crate::log_identity::LogIdentity;
use quorate_raft::{Epoch, Offset};
use seal::seal;

/// The block size for segment writes, in bytes. It satisfies the direct I/O alignment of all common
/// disks; `check_data_dir` rejects other disks.
pub const BLOCK_BYTES: usize = 4096;
/// [`BLOCK_BYTES`] as a `u64`, for arithmetic on file positions.
pub const BLOCK: u64 = BLOCK_BYTES as u64;

/// The number of blocks at the end of an active segment that hold marks (per-write recovery
/// metadata), one mark each.
///
/// A crash may tear the marks of the two writes in flight. Verifying the last durable write takes
/// two more: its own mark and the previous one.
pub const MARK_SLOTS: u64 = 4;

/// The placeholder base offset recorded in a preallocated segment that is not yet part of the log.
const SPARE_BASE_OFFSET: Offset = Offset(-1);

/// The encoded size of a [`Mark`]. It is a full block, so that it never shares one with other data.
pub const MARK_BYTES: usize = BLOCK_BYTES;

const MAGIC: [u8; 8] = *b"QRTMARK\0";
const VERSION: [u8; 4] = 1_u32.to_be_bytes();
const OLD_VERSION: [u8; 4] = [0; 4];
/// The size of the start position field, which version 0 of the [`Mark`] format lacks. In that
/// version, all following fields are this many bytes earlier.
const START_FIELD_BYTES: usize = 8;
const COUNTS_AT: usize = 96;
const SUMS_AT: usize = 104;
const CRC_AT: usize = MARK_BYTES - 4;
const SUM_BYTES: usize = 8;
/// The smallest unit that a disk writes atomically. Larger sectors are multiples of this size.
const SECTOR_BYTES: usize = 512;

/// The maximum number of blocks in a write group: the largest batch plus two partial blocks.
#[doc(hidden)]
pub const GROUP_BLOCKS_MAX: usize = BATCH_BYTES_LIMIT / BLOCK_BYTES + 2;
const _: () = assert!(
    SUMS_AT + GROUP_BLOCKS_MAX.div_ceil(16) * SUM_BYTES + GROUP_BLOCKS_MAX <= CRC_AT,
    "sums of the largest group fit into a mark"
);
const _: () = assert!(BATCH_BYTES_LIMIT.is_multiple_of(BLOCK_BYTES));
const _: () = assert!(BLOCK_BYTES / SECTOR_BYTES == 8, "a byte of bits per block");

/// The size, in blocks, of the largest write that gets one checksum per block. More checksums would
/// not fit in a [`Mark`], so larger writes use one checksum for several blocks.
const SINGLE_BLOCKS_MAX: usize = (CRC_AT - SUMS_AT) / (SUM_BYTES + 1);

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
    chunks: Vec<ChunkSum>,
    /// One bitmap per block. A bit is set if the write put non-zero data into that sector.
    sectors: Vec<u8>,
    /// Whether the checksums use format version 0, which covers whole blocks instead of only the
    /// newly written bytes.
    is_version_0: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ChunkSum {
    crc: u32,
    /// The chunk's length without trailing zeros.
    content_end: u32,
}

/// Checksums of the write group being filled. They are computed as each block fills, so little work
/// remains at submission.
#[derive(Debug)]
#[doc(hidden)]
pub struct RunningSums {
    /// The checksum and non-zero sector bitmap of each full block.
    blocks: Vec<(ChunkSum, u8)>,
}

/// The result of comparing a chunk (one or more blocks) on disk with the checksum recorded when it
/// was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum ChunkState {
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
            segment_base: SPARE_BASE_OFFSET,
            sequence: 0,
            durable_position: 0,
            durable_offset: SPARE_BASE_OFFSET,
            durable_epoch: Epoch(-1),
            start_position: 0,
            end_position: 0,
            end_offset: SPARE_BASE_OFFSET,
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
        seal(block, CRC_AT);
    }

    /// Encodes this recovery metadata into `block` without allocating, using the checksums of
    /// `data` instead of `self.sums`.
    ///
    /// The checksums equal those of [`GroupSums::of`], and `sums` supplies the ones already
    /// computed. `block` must hold zeros or a previously encoded `Mark`.
    ///
    /// # Panics
    /// See [`Self::encode`] and [`GroupSums::of`].
    #[doc(hidden)]
    pub fn encode_group(
        &self,
        identity: LogIdentity,
        data: &[u8],
        prefix: usize,
        sums: &mut RunningSums,
        block: &mut [u8],
    ) {
        let before = used_bytes(block);
        block[..before].fill(0);
        self.encode_fields(identity, block);
        sums.encode(data, prefix, block);
        seal(block, used_bytes(block));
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
        if identity_of_mark(block) != Some(identity) {
            return None;
        }
        let is_old = block[8..12] == OLD_VERSION;
        let shift = if is_old { START_FIELD_BYTES } else { 0 };
        let durable_position = u64::from_be_bytes(array(block, 48));
        let start_position = if is_old {
            durable_position
        } else {
            u64::from_be_bytes(array(block, 72))
        };
        let mark = Self {
            segment_base: Offset(i64::from_be_bytes(array(block, 32))),
            sequence: u64::from_be_bytes(array(block, 40)),
            durable_position,
            durable_offset: Offset(i64::from_be_bytes(array(block, 56))),
            durable_epoch: Epoch(i32::from_be_bytes(array(block, 64))),
            end_epoch: Epoch(i32::from_be_bytes(array(block, 68))),
            start_position,
            end_position: u64::from_be_bytes(array(block, 80 - shift)),
            end_offset: Offset(i64::from_be_bytes(array(block, 88 - shift))),
            sums: GroupSums::decode(block, is_old)?,
        };
        let ordered = mark.durable_position <= mark.start_position
            && mark.start_position <= mark.end_position
            && mark.durable_offset <= mark.end_offset
            && mark.end_position < u64::MAX / 2;
        let is_spares = mark.sequence == 0 && mark.segment_base == SPARE_BASE_OFFSET;
        let belongs = mark.segment_base == segment_base || is_spares;
        (belongs && ordered && mark.covers_its_group()).then_some(mark)
    }

    /// Returns the number of blocks that this format version reserves for recovery metadata at the
    /// end of a segment.
    #[must_use]
    pub fn slots(&self) -> u64 {
        if self.sums.is_version_0 {
            2
        } else {
            MARK_SLOTS
        }
    }

    /// Returns the file position of the write group's first block.
    #[must_use]
    pub fn first_block_position(&self) -> u64 {
        self.start_position / BLOCK * BLOCK
    }

    fn covers_its_group(&self) -> bool {
        let blocks = if self.end_position == self.start_position {
            0
        } else {
            self.end_position.div_ceil(BLOCK) - self.start_position / BLOCK
        };
        blocks == self.sums.sectors.len() as u64
    }
}

/// Returns whether `block` is an encoded [`Mark`] (per-write recovery metadata) of any log. Checks
/// the magic bytes, version and checksum.
#[doc(hidden)]
pub fn is_mark(block: &[u8]) -> bool {
    block.len() == MARK_BYTES
        && block[..8] == MAGIC
        && [VERSION, OLD_VERSION].contains(&array(block, 8))
        && crc32c(&block[..CRC_AT]).to_be_bytes() == block[CRC_AT..]
}

/// Returns the ID of the log that wrote `block`, if the block is a valid encoded [`Mark`].
#[doc(hidden)]
#[must_use]
pub fn identity_of_mark(block: &[u8]) -> Option<LogIdentity> {
    is_mark(block).then(|| LogIdentity(array(block, 16)))
}

impl RunningSums {
    /// Creates an empty set of checksums, allocating all memory up front.
    #[doc(hidden)]
    pub fn new() -> Self {
        Self {
            blocks: Vec::with_capacity(SINGLE_BLOCKS_MAX),
        }
    }

    /// Resets the checksums for the next write group.
    #[doc(hidden)]
    pub fn clear(&mut self) {
        self.blocks.clear();
    }

    /// Checksums the blocks of `data` that have filled since the last call. `data` may only grow
    /// between calls. See [`GroupSums::of`] for the arguments.
    #[doc(hidden)]
    pub fn extend(&mut self, data: &[u8], prefix: usize) {
        let full = data.chunks_exact(BLOCK_BYTES).take(SINGLE_BLOCKS_MAX);
        for (index, block) in full.enumerate().skip(self.blocks.len()) {
            self.add(block, prefix.saturating_sub(index * BLOCK_BYTES));
        }
    }

    fn add(&mut self, block: &[u8], prefix: usize) {
        let mut bits = [0];
        put_sector_bits(block, prefix, &mut bits);
        self.blocks.push((ChunkSum::of(block, prefix), bits[0]));
    }

    /// Writes the checksums of `data` into `block`, which holds an encoded [`Mark`].
    fn encode(&mut self, data: &[u8], prefix: usize, block: &mut [u8]) {
        let count = data.len().div_ceil(BLOCK_BYTES);
        if count > SINGLE_BLOCKS_MAX {
            return encode_sums(data, prefix, block);
        }
        self.extend(data, prefix);
        let full = self.blocks.len() * BLOCK_BYTES;
        if full < data.len() {
            self.add(&data[full..], prefix.saturating_sub(full));
        }
        assert_eq!(self.blocks.len(), count, "blocks of a group");
        let (sums, bits) = block[SUMS_AT..].split_at_mut(count * SUM_BYTES);
        let places = sums.chunks_exact_mut(SUM_BYTES).zip(bits);
        for ((sum, sectors), (place, bits)) in self.blocks.iter().zip(places) {
            sum.encode(place);
            *bits = *sectors;
        }
        put_counts(block, count, 1);
    }
}

impl GroupSums {
    /// Computes the checksums of a write group. `data` starts at a block boundary, and its first
    /// `prefix` bytes belong to earlier groups.
    ///
    /// # Panics
    /// Panics if `data` exceeds the maximum group size.
    #[must_use]
    pub fn of(data: &[u8], prefix: usize) -> Self {
        let mut block = [0; MARK_BYTES];
        encode_sums(data, prefix, &mut block);
        Self::decode(&block, false).expect("just encoded")
    }

    /// Returns the number of checksummed chunks.
    #[doc(hidden)]
    pub fn chunk_count(&self) -> usize {
        self.chunks.len()
    }

    /// Returns the byte range of chunk `index`, relative to the write group's first block.
    #[doc(hidden)]
    pub fn chunk_range(&self, index: usize) -> std::ops::Range<usize> {
        let first = index * self.blocks_per_chunk;
        let end = (first + self.blocks_per_chunk).min(self.sectors.len());
        first * BLOCK_BYTES..end * BLOCK_BYTES
    }

    /// Returns whether the checksums use format version 0, which covers whole blocks instead of
    /// only the newly written bytes.
    #[doc(hidden)]
    pub fn are_of_whole_blocks(&self) -> bool {
        self.is_version_0
    }

    /// Classifies chunk `index` as intact, torn or corrupt. `bytes` is the chunk as read from disk,
    /// and its first `prefix` bytes belong to earlier writes.
    ///
    /// Unwritten space reads as zeros, so a sector that the write missed is zero where data is
    /// expected. A write that stopped inside a sector shows as extra trailing zeros. Disks write
    /// sectors atomically, but a copied file can look like that.
    #[doc(hidden)]
    pub fn judge(&self, index: usize, bytes: &[u8], prefix: usize) -> ChunkState {
        let expected = self.chunks[index];
        let found = ChunkSum::of(bytes, if self.is_version_0 { 0 } else { prefix });
        if found.crc == expected.crc {
            return ChunkState::Landed;
        }
        let first = index * self.blocks_per_chunk;
        let now = sector_bits(bytes, prefix);
        let submitted = &self.sectors[first..first + now.len()];
        let has_old_sector = submitted
            .iter()
            .zip(&now)
            .any(|(then, now)| then & !now != 0);
        if has_old_sector || found.content_end < expected.content_end {
            return ChunkState::Torn;
        }
        ChunkState::Damaged {
            expected: expected.crc,
            found: found.crc,
        }
    }

    fn encode(&self, block: &mut [u8]) {
        let mut at = SUMS_AT;
        for chunk in &self.chunks {
            chunk.encode(&mut block[at..at + SUM_BYTES]);
            at += SUM_BYTES;
        }
        block[at..at + self.sectors.len()].copy_from_slice(&self.sectors);
        put_counts(block, self.sectors.len(), self.blocks_per_chunk);
    }

    fn decode(block: &[u8], is_version_0: bool) -> Option<Self> {
        let shift = if is_version_0 { START_FIELD_BYTES } else { 0 };
        let counts_at = COUNTS_AT - shift;
        let sums_at = SUMS_AT - shift;
        let blocks = u32::from_be_bytes(array(block, counts_at)) as usize;
        let per_chunk = u32::from_be_bytes(array(block, counts_at + 4)) as usize;
        if blocks == 0 {
            return Some(Self {
                is_version_0,
                ..Self::default()
            });
        }
        if blocks > GROUP_BLOCKS_MAX || per_chunk != blocks_per_chunk(blocks) {
            return None;
        }
        let sums_end = sums_at + blocks.div_ceil(per_chunk) * SUM_BYTES;
        let chunks = block[sums_at..sums_end].chunks_exact(SUM_BYTES);
        Some(Self {
            blocks_per_chunk: per_chunk,
            chunks: chunks
                .map(|sum| ChunkSum {
                    crc: u32::from_be_bytes(array(sum, 0)),
                    content_end: u32::from_be_bytes(array(sum, 4)),
                })
                .collect(),
            sectors: block[sums_end..sums_end + blocks].to_vec(),
            is_version_0,
        })
    }
}

impl ChunkSum {
    /// Computes the checksum of `bytes`, skipping the first `prefix` bytes.
    fn of(bytes: &[u8], prefix: usize) -> Self {
        let own = &bytes[prefix.min(bytes.len())..];
        Self {
            crc: crc32c(own),
            // A chunk is far below 4 GiB.
            content_end: content_end(own) as u32,
        }
    }

    fn encode(self, place: &mut [u8]) {
        place[..4].copy_from_slice(&self.crc.to_be_bytes());
        place[4..].copy_from_slice(&self.content_end.to_be_bytes());
    }
}

/// Returns the length of `bytes` without trailing zeros. Long zero runs are common, so it compares
/// 64 bytes at a time.
fn content_end(bytes: &[u8]) -> usize {
    let (_, parts) = bytes.as_rchunks::<64>();
    let zeros = parts.iter().rev().take_while(|part| **part == [0; 64]);
    let rest = &bytes[..bytes.len() - 64 * zeros.count()];
    let last = rest.iter().rposition(|&byte| byte != 0);
    last.map_or(0, |at| at + 1)
}

/// Computes the checksums of `data` and writes them into `block`, which holds an encoded [`Mark`].
fn encode_sums(data: &[u8], prefix: usize, block: &mut [u8]) {
    let blocks = data.len().div_ceil(BLOCK_BYTES);
    assert!(blocks <= GROUP_BLOCKS_MAX, "a group of {blocks} blocks");
    let per_chunk = blocks_per_chunk(blocks);
    let mut at = SUMS_AT;
    for (index, chunk) in data.chunks(per_chunk * BLOCK_BYTES).enumerate() {
        let prefix = if index == 0 { prefix } else { 0 };
        ChunkSum::of(chunk, prefix).encode(&mut block[at..at + SUM_BYTES]);
        at += SUM_BYTES;
    }
    put_sector_bits(data, prefix, &mut block[at..at + blocks]);
    put_counts(block, blocks, per_chunk);
}

/// Writes the block count and chunk size into an encoded [`Mark`]. Both are at most
/// `GROUP_BLOCKS_MAX`.
fn put_counts(block: &mut [u8], blocks: usize, per_chunk: usize) {
    let counts = &mut block[COUNTS_AT..SUMS_AT];
    counts[..4].copy_from_slice(&(blocks as u32).to_be_bytes());
    counts[4..].copy_from_slice(&(per_chunk as u32).to_be_bytes());
}

/// Returns an upper bound on the length of the [`Mark`] encoded in `block`. Only zero padding and
/// the CRC follow.
fn used_bytes(block: &[u8]) -> usize {
    let blocks = u32::from_be_bytes(array(block, COUNTS_AT)) as usize;
    CRC_AT.min(SUMS_AT + blocks * (SUM_BYTES + 1))
}

/// Returns how many blocks each checksum covers in a write of `blocks` blocks. This is the smallest
/// power of two for which all checksums fit in a [`Mark`].
fn blocks_per_chunk(blocks: usize) -> usize {
    let mut per_chunk = 1;
    while SUMS_AT + blocks.div_ceil(per_chunk) * SUM_BYTES + blocks > CRC_AT {
        per_chunk *= 2;
    }
    per_chunk
}

/// Sets a bit for each sector that has a non-zero byte, ignoring the first `prefix` bytes.
fn put_sector_bits(data: &[u8], prefix: usize, bits: &mut [u8]) {
    for (index, sector) in data
        .chunks(SECTOR_BYTES)
        .enumerate()
        .skip(prefix / SECTOR_BYTES)
    {
        let skip = prefix
            .saturating_sub(index * SECTOR_BYTES)
            .min(sector.len());
        let own = &sector[skip..];
        if own.first_chunk().is_some_and(|first| *first != [0; 8]) || content_end(own) > 0 {
            bits[index / 8] |= 1 << (index % 8);
        }
    }
}

fn sector_bits(data: &[u8], prefix: usize) -> Vec<u8> {
    let mut bits = vec![0; data.len().div_ceil(BLOCK_BYTES)];
    put_sector_bits(data, prefix, &mut bits);
    bits
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: LogIdentity = LogIdentity([9; 16]);

    #[test]
    fn content_end_is_after_the_last_nonzero_byte() {
        for bytes in [0, 1, 63, 64, 65, 500] {
            let mut data = vec![0; bytes];
            assert_eq!(content_end(&data), 0);
            for at in 0..bytes {
                data[at] = 1;
                assert_eq!(content_end(&data), at + 1, "of {bytes}");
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
            sums: GroupSums::of(&data(blocks), 0),
        }
    }

    #[test]
    fn marks_of_the_smallest_and_largest_write_group_round_trip() {
        for blocks in [1, 2, 257, 1000, GROUP_BLOCKS_MAX] {
            let mut block = vec![0; MARK_BYTES];
            mark(blocks).encode(ID, &mut block);
            assert_eq!(Mark::decode(&block, ID, Offset(100)), Some(mark(blocks)));
        }
        let mut with_sums = vec![0; MARK_BYTES];
        let mut without = mark(257);
        without.encode(ID, &mut with_sums);
        without.sums = GroupSums::default();
        let mut block = vec![0xff; MARK_BYTES];
        without.encode_group(ID, &data(257), 0, &mut RunningSums::new(), &mut block);
        assert!(block == with_sums);
        let mut block = vec![0; MARK_BYTES];
        Mark::of_spare().encode(ID, &mut block);
        assert_eq!(Mark::decode(&block, ID, Offset(7)), Some(Mark::of_spare()));
    }

    #[test]
    fn torn_or_foreign_mark_is_not_decoded() {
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
        let sums = GroupSums::of(&submitted, 0);
        for sector in 0..8 {
            let mut torn = submitted[..BLOCK_BYTES].to_vec();
            torn[sector * SECTOR_BYTES..][..SECTOR_BYTES].fill(0);
            assert_eq!(sums.judge(0, &torn, 0), ChunkState::Torn);
        }
        for at in 1..BLOCK_BYTES {
            let mut changed = submitted[..BLOCK_BYTES].to_vec();
            changed[at] ^= 0x80;
            assert!(matches!(
                sums.judge(0, &changed, 0),
                ChunkState::Damaged { .. }
            ));
        }
        assert_eq!(
            sums.judge(1, &submitted[BLOCK_BYTES..], 0),
            ChunkState::Landed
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
            let mut sums = RunningSums::new();
            for filled in (prefix..submitted.len()).step_by(1777) {
                sums.extend(&submitted[..filled], prefix);
            }
            let mut block = vec![0; MARK_BYTES];
            mark(1).encode_group(ID, &submitted, prefix, &mut sums, &mut block);
            let found = GroupSums::decode(&block, false);
            assert_eq!(
                found,
                Some(GroupSums::of(&submitted, prefix)),
                "{blocks} blocks"
            );
            sums.clear();
            sums.extend(&submitted, prefix);
            assert!(sums.blocks.len() <= SINGLE_BLOCKS_MAX);
        }
    }

    #[test]
    fn zeros_in_written_data_are_not_mistaken_for_a_torn_write() {
        let mut submitted = data(1);
        submitted[1024..2048].fill(0);
        let sums = GroupSums::of(&submitted, 0);
        submitted[0] ^= 1;
        assert!(matches!(
            sums.judge(0, &submitted, 0),
            ChunkState::Damaged { .. }
        ));
    }

    #[test]
    fn torn_write_is_detected_in_the_sector_shared_with_durable_data() {
        let submitted = data(1);
        let prefix = 700;
        let sums = GroupSums::of(&submitted, prefix);
        let mut torn = submitted.clone();
        torn[prefix..1024].fill(0);
        assert_eq!(sums.judge(0, &torn, prefix), ChunkState::Torn);
    }
}
