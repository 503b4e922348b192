//! Marks: per-write metadata that lets recovery distinguish a torn write from corruption.
//!
//! A bad checksum at the end of a log is ambiguous. If a crash interrupted the write, the records
//! were never acknowledged and can be truncated. If the disk corrupted them later, truncation would
//! lose acknowledged records. So each write group (the batches that share one fsync) is accompanied
//! by a mark, which records how much of the segment was already durable and where the group lies.
//!
//! ```text
//! | durable batches | group n-1 | group n | zeros ...
//!                   ^ durable   ^ start   ^ end         (positions recorded in mark n)
//! ```
//!
//! A mark is part of a journal entry (`journal.rs`).
//!
//! # Mark blocks
//!
//! Releases up to 0.8 wrote every group in place, and its mark into a block of its own. Such blocks
//! are read to recover a log that one of those releases did not close. Only tests write them.
//!
//! The last four blocks of an active segment are mark slots, and group n uses slot n mod 4. At most
//! two groups were in flight, so the marks of the two groups before them always survive. An unused
//! segment has mark 0. The fields are big-endian:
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
//! | 96 | up to 3996 | checksums of the group (`group_sums.rs`) |
//! | 4092 | 4 | CRC-32C of bytes 0 to 4091 |
//!
//! Release 0.1 wrote version 0. It assumes one group in flight, uses two slots and checksums whole
//! blocks. It omits the start position, which equals the durable position, so later fields are 8
//! bytes earlier.

use crate::batch::read_byte_array;
use crate::crc::crc32c;
use crate::group_sums::{AREA_BYTES_MIN, BLOCK_BYTES, BLOCK_BYTES_U64, GroupSums};
use crate::log_identity::LogIdentity;
use quorate_types::{Epoch, Offset};

/// The number of mark blocks at the end of a segment that a release up to 0.8 left active.
pub const RECOVERY_MARKS_PER_SEGMENT: u64 = 4;

/// The placeholder base offset recorded in a preallocated segment that is not yet part of the log.
const SPARE_SEGMENT_BASE_OFFSET: Offset = Offset(-1);

/// The size of a mark block.
pub const MARK_BYTES: usize = BLOCK_BYTES;

const MAGIC: [u8; 8] = *b"QRTMARK\0";
const VERSION: [u8; 4] = 1_u32.to_be_bytes();
const FORMAT_VERSION_0: [u8; 4] = [0; 4];
/// The size of the start position field, which version 0 of the [`Mark`] format lacks. In that
/// version, all following fields are this many bytes earlier.
const START_POSITION_FIELD_BYTES: usize = 8;
const SUMS_FIELD_POSITION: usize = 96;
const CRC_FIELD_POSITION: usize = MARK_BYTES - 4;
const SUMS_AREA_BYTES: usize = CRC_FIELD_POSITION - SUMS_FIELD_POSITION;
const _: () = assert!(SUMS_AREA_BYTES >= AREA_BYTES_MIN);

/// Recovery metadata stored with each write group (the batches that share one fsync).
///
/// It records the group's position and checksums, and how much of the log was already durable.
/// Recovery uses it to distinguish a torn write from corruption.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The base offset of the segment that was written to.
    pub segment_base: Offset,
    /// A number that grows with each write group of the segment. An unused segment has 0.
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
    /// The checksums of the group's blocks, if the group is written in place.
    pub sums: GroupSums,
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

    /// Sets the checksums that a mark block has for `data`, which starts at a block boundary. Its
    /// first `prefix` bytes belong to earlier groups.
    #[must_use]
    pub fn with_checksums_of(self, data: &[u8], prefix: usize) -> Self {
        let sums = GroupSums::compute(data, prefix, SUMS_AREA_BYTES);
        Self { sums, ..self }
    }

    /// Encodes a mark block, as releases 0.2 to 0.8 did.
    ///
    /// # Panics
    /// Panics if `block` is not [`MARK_BYTES`] long.
    pub fn encode(&self, identity: LogIdentity, block: &mut [u8]) {
        block.fill(0);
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
        let (content, crc) = block.split_at_mut(CRC_FIELD_POSITION);
        self.sums.encode(&mut content[SUMS_FIELD_POSITION..]);
        crc.copy_from_slice(&crc32c(content).to_be_bytes());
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
            sums: GroupSums::decode(
                &block[SUMS_FIELD_POSITION - shift..][..SUMS_AREA_BYTES],
                is_old,
            )?,
        };
        (mark.belongs_to(segment_base) && mark.is_ordered() && mark.checksums_cover_write_group())
            .then_some(mark)
    }

    /// Returns whether this is a mark of the segment at `segment_base`. The initial mark from
    /// preallocation belongs to any segment.
    #[must_use]
    pub fn belongs_to(&self, segment_base: Offset) -> bool {
        self.segment_base == segment_base
            || self.sequence == 0 && self.segment_base == SPARE_SEGMENT_BASE_OFFSET
    }

    pub(crate) fn is_ordered(&self) -> bool {
        self.durable_position <= self.start_position
            && self.start_position <= self.end_position
            && self.durable_offset <= self.end_offset
            && self.end_position < u64::MAX / 2
    }

    /// Returns the number of blocks that this format version reserves for recovery metadata at the
    /// end of a segment.
    #[must_use]
    pub fn slots(&self) -> u64 {
        if self.sums.covers_whole_blocks() {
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

    pub(crate) fn checksums_cover_write_group(&self) -> bool {
        let blocks = if self.end_position == self.start_position {
            0
        } else {
            self.end_position.div_ceil(BLOCK_BYTES_U64) - self.start_position / BLOCK_BYTES_U64
        };
        blocks == self.sums.block_count() as u64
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group_sums::{SECTOR_BYTES, WRITE_GROUP_BLOCKS_MAX};

    const ID: LogIdentity = LogIdentity([9; 16]);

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
            sums: GroupSums::default(),
        }
        .with_checksums_of(&data(blocks), 0)
    }

    #[test]
    fn recovery_marks_of_the_smallest_and_largest_write_group_round_trip() {
        for blocks in [1, 2, 257, 1000, WRITE_GROUP_BLOCKS_MAX] {
            let mut block = vec![0; MARK_BYTES];
            mark(blocks).encode(ID, &mut block);
            assert_eq!(Mark::decode(&block, ID, Offset(100)), Some(mark(blocks)));
        }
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
}
