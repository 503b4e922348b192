//! Reads an active segment's marks and classifies an incomplete write group as torn or corrupt.
//!
//! A mark counts only if it has this log's identity and sits in the slot for its sequence number.
//! When the scan stops inside a group, each chunk is compared with the mark's checksum. The group
//! is torn only if at least one chunk is torn and none is corrupt. See `mark.rs` in
//! `quorate_format` for the layout.

use crate::disk::DiskFile;
use crate::error::FileCorruption;
use crate::log::scan::read_blocks;
use crate::segment::{
    BLOCK_BYTES, BLOCK_BYTES_U64, RECOVERY_MARKS_PER_SEGMENT, SegmentLayout, round_down_to_block,
};
use quorate_format::{ChunkIntegrity, LogIdentity, Mark, is_recovery_mark, log_identity_in_mark};
use quorate_raft::Offset;
use quorate_ring::AlignedBuf;
use std::io;

/// The marks (per-write recovery metadata) found in the last blocks of a segment.
#[derive(Debug)]
pub(crate) enum RecoveryMarks {
    /// The segment has no valid recovery metadata, so it is sealed or was written by Kafka.
    None,
    /// The recovery metadata of the latest write and, if available, of the write before it.
    Of(Box<Mark>, Option<Box<Mark>>),
    /// The segment has recovery metadata, but the directory has no log ID to check it against.
    OfAnotherLog,
}

/// Reads the recovery metadata of the two latest writes from the last blocks of a segment.
pub(crate) fn read_recovery_marks<F: DiskFile>(
    file: &F,
    layout: SegmentLayout,
    identity: Option<LogIdentity>,
    base: Offset,
) -> io::Result<RecoveryMarks> {
    let slots = read_recovery_mark_blocks(file, layout)?;
    let (blocks, _) = slots.as_chunks::<BLOCK_BYTES>();
    let Some(identity) = identity else {
        // Only checked without an identity. Otherwise a foreign mark may just be a client's record
        // at the end of a sealed segment.
        return Ok(if blocks.iter().any(|block| is_recovery_mark(block)) {
            RecoveryMarks::OfAnotherLog
        } else {
            RecoveryMarks::None
        });
    };
    let decoded = blocks
        .iter()
        .map(|block| Mark::decode(block, identity, base));
    let in_place = decoded.zip(0..).filter_map(|(mark, slot)| {
        mark.filter(|mark| {
            let first = RECOVERY_MARKS_PER_SEGMENT - mark.slots();
            first + mark.sequence % mark.slots() == slot
                && mark.end_position <= layout.capacity_excluding_blocks(mark.slots())
        })
    });
    let mut marks: Vec<Mark> = in_place.collect();
    marks.sort_unstable_by_key(|mark| mark.sequence);
    let Some(newest) = marks.pop() else {
        return Ok(RecoveryMarks::None);
    };
    let before = marks.pop();
    let before = before.filter(|mark| mark.sequence + 1 == newest.sequence);
    Ok(RecoveryMarks::Of(Box::new(newest), before.map(Box::new)))
}

/// Returns the log ID stored in an active segment's recovery metadata, if there is any.
pub(crate) fn log_identity_in_recovery_marks<F: DiskFile>(
    file: &F,
) -> io::Result<Option<LogIdentity>> {
    let Some(layout) = SegmentLayout::from_file_length(file.len()?) else {
        return Ok(None);
    };
    let slots = read_recovery_mark_blocks(file, layout)?;
    let (blocks, _) = slots.as_chunks::<BLOCK_BYTES>();
    Ok(blocks.iter().find_map(|block| log_identity_in_mark(block)))
}

fn read_recovery_mark_blocks<F: DiskFile>(
    file: &F,
    layout: SegmentLayout,
) -> io::Result<AlignedBuf> {
    let mut slots = AlignedBuf::zeroed(RECOVERY_MARKS_PER_SEGMENT as usize * BLOCK_BYTES);
    let wanted = slots.len();
    read_blocks(file, &mut slots, layout.data_capacity_bytes(), wanted)?;
    Ok(slots)
}

/// Decides whether a scan failed because of corruption or a torn write. Returns the corruption, or
/// `None` for a torn write.
///
/// `mark` holds the checksums of the affected write, and `fault` is the error that stopped the
/// scan.
pub(crate) fn find_write_group_corruption<F: DiskFile>(
    file: &F,
    mark: &Mark,
    fault: &FileCorruption,
) -> io::Result<Option<FileCorruption>> {
    let first = mark.first_block_position();
    let mut is_torn = false;
    for index in 0..mark.sums.chunk_count() {
        let range = mark.sums.chunk_range(index);
        let start = first + range.start as u64;
        let mut buf = AlignedBuf::zeroed(range.len());
        let wanted = buf.len();
        read_blocks(file, &mut buf, start, wanted)?;
        let prefix = if index == 0 {
            (mark.start_position - first) as usize
        } else {
            0
        };
        // Bytes past the group's end may belong to the next group.
        let own = if mark.sums.covers_whole_blocks() {
            wanted
        } else {
            wanted.min((mark.end_position - start) as usize)
        };
        match mark.sums.check_chunk_integrity(index, &buf[..own], prefix) {
            ChunkIntegrity::Landed => {}
            ChunkIntegrity::Torn => is_torn = true,
            ChunkIntegrity::Damaged { expected, found } => {
                return Ok(Some(FileCorruption {
                    position: start,
                    expected: format!("a block with checksum {expected:#010x}"),
                    found: format!(
                        "a block with checksum {found:#010x}, which an interrupted write does not \
                         explain"
                    ),
                }));
            }
        }
    }
    // If every block matches the mark, the batches were corrupt before they were written.
    Ok((!is_torn).then(|| fault.clone()))
}

/// Returns whether there is a non-zero byte at or after `position`, checking at most 64 KiB.
pub(crate) fn has_nonzero_byte<F: DiskFile>(
    file: &F,
    position: u64,
    limit: u64,
) -> io::Result<bool> {
    let start = round_down_to_block(position);
    let bytes = (limit - start).min(16 * BLOCK_BYTES_U64) as usize;
    if bytes == 0 {
        return Ok(false);
    }
    let mut buf = AlignedBuf::zeroed(bytes);
    read_blocks(file, &mut buf, start, bytes)?;
    let skip = (position - start) as usize;
    Ok(buf[skip.min(bytes)..bytes].iter().any(|&byte| byte != 0))
}
