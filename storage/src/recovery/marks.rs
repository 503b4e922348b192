//! Reads the marks of an active segment and judges the groups that they tell of.

use crate::disk::DiskFile;
use crate::error::Fault;
use crate::log::scan::read_blocks;
use crate::segment::{BLOCK, BLOCK_BYTES, Layout, MARK_SLOTS, block_floor};
use quorate_format::{ChunkState, LogIdentity, Mark, identity_of_mark, is_mark};
use quorate_raft::Offset;
use quorate_ring::AlignedBuf;
use std::io;

/// What the mark slots of a segment hold.
#[derive(Debug)]
pub(crate) enum Marks {
    /// No mark: the segment is sealed, or Kafka's.
    None,
    /// The newest mark, and the one of the group before it.
    Of(Box<Mark>, Option<Box<Mark>>),
    /// Marks, but not under this log's identity.
    OfAnotherLog,
}

/// Reads all slots.
pub(crate) fn read_marks<F: DiskFile>(
    file: &F,
    layout: Layout,
    identity: Option<LogIdentity>,
    base: Offset,
) -> io::Result<Marks> {
    let slots = read_slots(file, layout)?;
    let blocks = || slots.chunks_exact(BLOCK_BYTES);
    let Some(identity) = identity else {
        // With an identity this can be a client's record at the end of a sealed segment.
        return Ok(match blocks().any(is_mark) {
            true => Marks::OfAnotherLog,
            false => Marks::None,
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

/// The identity that the marks of this active segment carry.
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

/// The damage in a group that is not whole. `None`: the group is only torn, a write that was
/// interrupted explains all of it.
///
/// `fault` is what stopped the walk inside the group.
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
        // What stands behind it may be of the next group.
        let own = match mark.sums.are_of_whole_blocks() {
            true => wanted,
            false => wanted.min((mark.end_position - start) as usize),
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
    // Every block is as submitted and yet no whole batches: they were damaged before they came
    // here.
    Ok((!is_torn).then(|| fault.clone()))
}

/// Whether a byte other than zero stands in the blocks at and behind `position`, up to 64 KiB on.
pub(crate) fn any_byte<F: DiskFile>(file: &F, position: u64, limit: u64) -> io::Result<bool> {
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
