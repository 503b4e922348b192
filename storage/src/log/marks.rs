//! Reads an active segment's marks and classifies an incomplete write group as torn or corrupt.
//!
//! The marks are in the journal (`journal.rs`), or in the mark blocks of a release up to 0.8. A
//! mark block counts only if it has this log's identity and sits in the slot for its sequence
//! number. Both forms are read into a [`SegmentMarks`], so the rest of recovery has one set of
//! rules.
//!
//! When the scan stops inside a group that was written in place, each chunk is compared with the
//! mark's checksum. The group is torn only if at least one chunk is torn and none is corrupt.

use crate::disk::DiskFile;
use crate::error::FileCorruption;
use crate::log::journal::{JournalCopy, JournalState, OpenGroup};
use crate::log::scan::read_blocks;
use crate::log::unplaced::UnplacedBatches;
use crate::segment::{BLOCK_BYTES, BLOCK_BYTES_U64, SegmentLayout, round_down_to_block};
use quorate_format::{
    ChunkIntegrity, LogIdentity, Mark, RECOVERY_MARKS_PER_SEGMENT, log_identity_in_mark,
};
use quorate_raft::Offset;
use quorate_ring::AlignedBuf;
use std::io;
use std::ops::Range;

/// What the marks (per-write recovery metadata) of an unsealed segment say about its end.
#[derive(Debug)]
pub(crate) struct SegmentMarks {
    pub layout: SegmentLayout,
    /// The mark of the latest write. All batches before its durable position must be intact.
    pub newest: Mark,
    /// The later groups that may have been acknowledged, in order.
    pub open_groups: Vec<OpenGroup>,
    /// The positions of a group whose mark block is missing, so that it was never flushed.
    unflushed: Range<u64>,
    /// See [`JournalState::torn_end_offset`].
    pub torn_end_offset: Option<Offset>,
    /// See [`JournalState::destroyed_head`].
    pub destroyed_head: Option<u64>,
    pub unplaced: UnplacedBatches,
    pub format: MarkFormat,
}

/// How a segment stores its marks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MarkFormat {
    /// Mark blocks, which releases up to 0.8 wrote.
    Blocks,
    Journal {
        /// The sequence number that follows the newest whole entry.
        next_sequence: u64,
        /// The highest sequence number in any stamp.
        sequence_max: u64,
        /// The number of sectors without a valid stamp.
        damaged_sectors: usize,
    },
}

/// Reads the marks of the segment at `base`. Returns `None` if it has no valid mark of this log, so
/// it is sealed or was written by Kafka. A foreign mark may just be a client's record.
pub(crate) fn read_recovery_marks<F: DiskFile>(
    file: &F,
    identity: LogIdentity,
    base: Offset,
) -> io::Result<Option<SegmentMarks>> {
    // The journal comes first, because it replaces mark blocks when a segment is continued.
    if let Some(journal) = JournalCopy::read(file)?
        && let Some(state) = journal.state(Some(identity), Some(base))
    {
        return Ok(Some(SegmentMarks::of_journal(journal.layout, state)));
    }
    let Some((slots, file_bytes)) = read_mark_blocks(file)? else {
        return Ok(None);
    };
    let (blocks, _) = slots.as_chunks::<BLOCK_BYTES>();
    let in_place = blocks.iter().zip(0..).filter_map(|(block, slot)| {
        let mark = Mark::decode(block, identity, base)?;
        let layout = SegmentLayout::of_file(file_bytes, mark.slots())?;
        let first = RECOVERY_MARKS_PER_SEGMENT - mark.slots();
        let is_in_place = first + mark.sequence % mark.slots() == slot
            && mark.end_position <= layout.data_capacity_bytes();
        is_in_place.then_some((mark, layout))
    });
    let mut marks: Vec<_> = in_place.collect();
    marks.sort_unstable_by_key(|(mark, _)| mark.sequence);
    Ok(marks.pop().map(|(newest, layout)| {
        SegmentMarks::of_blocks(layout, newest, marks.pop().map(|(before, _)| before))
    }))
}

impl SegmentMarks {
    fn of_journal(layout: SegmentLayout, state: JournalState) -> Self {
        Self {
            layout,
            format: MarkFormat::Journal {
                next_sequence: state.newest.mark.sequence + state.newest.blocks,
                sequence_max: state.sequence_max,
                damaged_sectors: state.damaged_sectors,
            },
            newest: state.newest.mark,
            open_groups: state.open_groups,
            unflushed: 0..0,
            torn_end_offset: state.torn_end_offset,
            destroyed_head: state.destroyed_head,
            unplaced: state.unplaced,
        }
    }

    /// At most two groups were in flight, so only the two newest marks matter.
    fn of_blocks(layout: SegmentLayout, newest: Mark, before: Option<Mark>) -> Self {
        let before = before.filter(|mark| mark.sequence + 1 == newest.sequence);
        let unflushed = match before {
            Some(_) => 0..0,
            None => newest.durable_position..newest.start_position,
        };
        let marks = before.into_iter().chain([newest.clone()]);
        let open = marks.filter(|mark| mark.end_position > newest.durable_position);
        let open_groups = open.map(|mark| OpenGroup {
            end_offset: mark.end_offset,
            in_place: Some(mark),
        });
        Self {
            layout,
            open_groups: open_groups.collect(),
            unflushed,
            torn_end_offset: None,
            destroyed_head: None,
            unplaced: UnplacedBatches {
                placed_position: newest.durable_position,
                groups: Vec::new(),
            },
            format: MarkFormat::Blocks,
            newest,
        }
    }

    /// Returns an offset that no acknowledged record reaches, or `None` if none is known.
    pub(crate) fn acknowledged_end_max(&self) -> Option<Offset> {
        let last = self.open_groups.last().map(|group| group.end_offset);
        (self.destroyed_head.is_none()).then(|| last.unwrap_or(self.newest.durable_offset))
    }

    /// Judges a scan that `fault` has stopped at `offset`, at or after the durable position.
    /// Returns the corruption, or `None` if no later record can have been acknowledged.
    pub(crate) fn find_corruption<F: DiskFile>(
        &self,
        file: &F,
        offset: Offset,
        fault: &FileCorruption,
    ) -> io::Result<Option<FileCorruption>> {
        if self.unflushed.contains(&fault.position) {
            return Ok(None);
        }
        let mut groups = self.open_groups.iter();
        let damaged_journal = |found: String| FileCorruption {
            position: fault.position,
            expected: fault.expected.clone(),
            found,
        };
        match groups.find(|group| group.end_offset > offset) {
            Some(OpenGroup {
                in_place: Some(mark),
                ..
            }) => find_write_group_corruption(file, mark, fault),
            Some(_) => Ok(Some(damaged_journal(format!(
                "no intact copy in the journal, and in its place {}",
                fault.found
            )))),
            None => Ok(self.destroyed_head.map(|at| FileCorruption {
                expected: "the end of the log".into(),
                ..damaged_journal(format!(
                    "a destroyed journal block at byte {at}, which may have held more records"
                ))
            })),
        }
    }
}

/// Returns the log ID stored in an active segment's recovery metadata, if there is any.
pub(crate) fn log_identity_in_recovery_marks<F: DiskFile>(
    file: &F,
) -> io::Result<Option<LogIdentity>> {
    if let Some(identity) = JournalCopy::read(file)?.and_then(|journal| journal.log_identity()) {
        return Ok(Some(identity));
    }
    Ok(read_mark_blocks(file)?.and_then(|(slots, _)| {
        let (blocks, _) = slots.as_chunks::<BLOCK_BYTES>();
        blocks.iter().find_map(|block| log_identity_in_mark(block))
    }))
}

/// Returns the last four blocks and the length of `file`, if an active segment can be that long.
fn read_mark_blocks<F: DiskFile>(file: &F) -> io::Result<Option<(AlignedBuf, u64)>> {
    let Some(layout) = SegmentLayout::of_file(file.len()?, RECOVERY_MARKS_PER_SEGMENT) else {
        return Ok(None);
    };
    let mut slots = AlignedBuf::zeroed(RECOVERY_MARKS_PER_SEGMENT as usize * BLOCK_BYTES);
    let wanted = slots.len();
    read_blocks(file, &mut slots, layout.data_capacity_bytes(), wanted)?;
    Ok(Some((slots, layout.file_bytes())))
}

/// Decides whether a scan failed because of corruption or a torn write. Returns the corruption, or
/// `None` for a torn write.
///
/// `mark` holds the checksums of the affected write, and `fault` is the error that stopped the
/// scan.
fn find_write_group_corruption<F: DiskFile>(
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
