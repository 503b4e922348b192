//! Reads an active segment's marks and classifies an incomplete write group as torn or corrupt.
//!
//! A mark counts only if it has this log's identity and sits in the slot for its sequence number.
//! When the scan stops inside a group, each chunk is compared with the mark's checksum. The group
//! is torn only if at least one chunk is torn and none is corrupt. See `mark.rs` in
//! `quorate_format` for the layout.

use crate::disk::DiskFile;
use crate::error::Fault;
use crate::log::scan::read_blocks;
use crate::segment::{BLOCK, BLOCK_BYTES, Layout, MARK_SLOTS, block_floor};
use quorate_format::{ChunkState, LogIdentity, Mark, identity_of_mark, is_mark};
use quorate_raft::Offset;
use quorate_ring::AlignedBuf;
use std::io;

/// The marks (per-write recovery metadata) found in the last blocks of a segment.
#[derive(Debug)]
pub(crate) enum Marks {
    /// The segment has no valid recovery metadata, so it is sealed or was written by Kafka.
    None,
    /// The recovery metadata of the latest write and, if available, of the write before it.
    Of(Box<Mark>, Option<Box<Mark>>),
    /// The segment has recovery metadata, but the directory has no log ID to check it against.
    OfAnotherLog,
}

/// Reads the recovery metadata of the two latest writes from the last blocks of a segment.
pub(crate) fn read_marks<F: DiskFile>(
    file: &F,
    layout: Layout,
    identity: Option<LogIdentity>,
    base: Offset,
) -> io::Result<Marks> {
    let slots = read_slots(file, layout)?;
    let blocks = || slots.chunks_exact(BLOCK_BYTES);
    let Some(identity) = identity else {
        // Only checked without an identity. Otherwise a foreign mark may just be a client's record
        // at the end of a sealed segment.
        return Ok(if blocks().any(is_mark) {
            Marks::OfAnotherLog
        } else {
            Marks::None
        });
    };
    let decoded = blocks().map(|block| Mark::decode(block, identity, base));
    let in_place = decoded.zip(0..).filter_map(|(mark, slot)| {
        mark.filter(|mark| {
            let first = MARK_SLOTS - mark.slots();
            first + mark.sequence % mark.slots() == slot
                && mark.end_position <= layout.data_bytes_before(mark.slots())
        })
    });
    let mut marks: Vec<Mark> = in_place.collect();
    marks.sort_unstable_by_key(|mark| mark.sequence);
    let Some(newest) = marks.pop() else {
        return Ok(Marks::None);
    };
    let before = marks.pop();
    let before = before.filter(|mark| mark.sequence + 1 == newest.sequence);
    Ok(Marks::Of(Box::new(newest), before.map(Box::new)))
}

/// Returns the log ID stored in an active segment's recovery metadata, if there is any.
pub(crate) fn identity_in_marks<F: DiskFile>(file: &F) -> io::Result<Option<LogIdentity>> {
    let Some(layout) = Layout::of_file(file.len()?) else {
        return Ok(None);
    };
    let slots = read_slots(file, layout)?;
    Ok(slots.chunks_exact(BLOCK_BYTES).find_map(identity_of_mark))
}

fn read_slots<F: DiskFile>(file: &F, layout: Layout) -> io::Result<AlignedBuf> {
    let mut slots = AlignedBuf::zeroed(MARK_SLOTS as usize * BLOCK_BYTES);
    let wanted = slots.len();
    read_blocks(file, &mut slots, layout.data_bytes(), wanted)?;
    Ok(slots)
}

/// Decides whether a scan failed because of corruption or a torn write. Returns the corruption, or
/// `None` for a torn write.
///
/// `mark` holds the checksums of the affected write, and `fault` is the error that stopped the
/// scan.
pub(crate) fn damage_in_group<F: DiskFile>(
    file: &F,
    mark: &Mark,
    fault: &Fault,
) -> io::Result<Option<Fault>> {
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
        let own = if mark.sums.are_of_whole_blocks() {
            wanted
        } else {
            wanted.min((mark.end_position - start) as usize)
        };
        match mark.sums.judge(index, &buf[..own], prefix) {
            ChunkState::Landed => {}
            ChunkState::Torn => is_torn = true,
            ChunkState::Damaged { expected, found } => {
                return Ok(Some(Fault {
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
    let start = block_floor(position);
    let bytes = (limit - start).min(16 * BLOCK) as usize;
    if bytes == 0 {
        return Ok(false);
    }
    let mut buf = AlignedBuf::zeroed(bytes);
    read_blocks(file, &mut buf, start, bytes)?;
    let skip = (position - start) as usize;
    Ok(buf[skip.min(bytes)..bytes].iter().any(|&byte| byte != 0))
}
