//! Reads the journal of an active segment, and finds the groups that may have been acknowledged.
//!
//! `journal.rs` in `quorate_format` has the layout. The newest whole entry names the entries that
//! were durable when it was submitted. From the first one after them, each entry is judged in turn:
//!
//! - An entry with all of its content is **whole**.
//! - Otherwise, it is **torn** if one of its sectors is validly stamped by an earlier entry or by
//!   another run. Its write never completed. Groups are acknowledged in order, so neither this one
//!   nor a later one was, and the walk ends.
//! - Otherwise it may have been acknowledged. Its sectors are damaged, or a later entry has reused
//!   them. Any sector of it or of a later entry tells which offsets the log must reach.
//! - If there is no such sector, the end of the log is unknown.
//!
//! The last case needs an entry of one block. The entry with which a log becomes idle has two, and
//! so has the one after it. A single destroyed block therefore never hides the end of an idle log.
//!
//! A sector of a *later* entry must not count as a sign of a torn write. It shows the opposite,
//! because the writer reuses only the blocks of durable entries. Recovery meets such a sector if
//! the entry that allowed the reuse is damaged. `storage/tests/journal_model` checks these rules.
//!
//! Damage to any other block of the ring does not matter, and is only counted.

use crate::disk::DiskFile;
use crate::log::scan::read_blocks;
use crate::log::unplaced::UnplacedBatches;
use crate::segment::{BLOCK_BYTES, SegmentLayout};
use quorate_format::{
    JOURNAL_BLOCKS_MIN, JournalEntry, JournalImage, LogIdentity, Mark, Stamp, WholeEntry,
    journal_blocks_in_stamps,
};
use quorate_raft::Offset;
use quorate_ring::AlignedBuf;
use std::collections::BTreeMap;
use std::io;

/// A write group that may have been acknowledged, although no mark calls it durable.
#[derive(Clone, Debug)]
pub(crate) struct OpenGroup {
    /// The log end offset (exclusive) after the group.
    pub end_offset: Offset,
    /// The group's mark, if the group was written in place, where it may be torn. Without a mark,
    /// any fault in the group's batches is damage.
    pub in_place: Option<Mark>,
}

/// What a journal says about the end of its segment.
#[derive(Debug)]
pub(crate) struct JournalState {
    /// The newest whole entry.
    pub newest: JournalEntry,
    /// The groups after the newest entry's durable position that may have been acknowledged.
    pub open_groups: Vec<OpenGroup>,
    /// The highest end offset in the stamps of a torn entry and of the entries after it.
    pub torn_end_offset: Option<Offset>,
    /// The file position of a destroyed block that may have held the newest entry.
    pub destroyed_head: Option<u64>,
    pub unplaced: UnplacedBatches,
    /// The number of sectors without a valid stamp.
    pub damaged_sectors: usize,
    /// The highest sequence number in any stamp.
    pub sequence_max: u64,
}

impl JournalState {
    /// Returns whether damaged sectors may have held records from `offset` on. Unlike a gap, that
    /// cannot result from reading the journal while it is written.
    fn has_damage_from(&self, offset: Offset) -> bool {
        let is_needed = |group: &OpenGroup| group.in_place.is_none() && group.end_offset > offset;
        self.damaged_sectors > 0
            && (self.newest.mark.durable_offset > offset
                || self.open_groups.iter().any(is_needed)
                || self.destroyed_head.is_some())
    }
}

/// Returns whether the journal of `file` is damaged, and may have lost records from `offset` on.
pub(crate) fn has_lost_records(file: &impl DiskFile, offset: Offset) -> bool {
    let journal = JournalCopy::read(file).ok().flatten();
    let state = journal.and_then(|journal| journal.state(None, None));
    state.is_some_and(|state| state.has_damage_from(offset))
}

/// The blocks of a segment's journal, as they were read.
pub(crate) struct JournalCopy {
    pub layout: SegmentLayout,
    blocks: AlignedBuf,
}

impl JournalCopy {
    /// Reads the journal at the end of `file`. Returns `None` if the file does not end with one.
    pub(crate) fn read(file: &impl DiskFile) -> io::Result<Option<Self>> {
        let file_bytes = file.len()?;
        let Some(smallest) = SegmentLayout::of_file(file_bytes, JOURNAL_BLOCKS_MIN) else {
            return Ok(None);
        };
        let (end_of_file, read) = read_trailing_blocks(file, smallest);
        let Some(layout) = journal_blocks_in_stamps(&end_of_file)
            .and_then(|blocks| SegmentLayout::of_file(file_bytes, blocks))
        else {
            return read.map(|()| None);
        };
        let blocks = if layout == smallest {
            end_of_file
        } else {
            read_trailing_blocks(file, layout).0
        };
        Ok(Some(Self { layout, blocks }))
    }

    /// Returns the identity of the log that wrote the newest whole entry.
    pub(crate) fn log_identity(&self) -> Option<LogIdentity> {
        let newest = JournalImage::new(&self.blocks).newest_entry();
        newest.map(|whole| whole.identity)
    }

    /// Applies the rules of this module. Only entries of the log `identity` and of the segment at
    /// `base` count, where those are given. Returns `None` if there is no such entry.
    pub(crate) fn state(
        &self,
        identity: Option<LogIdentity>,
        base: Option<Offset>,
    ) -> Option<JournalState> {
        let image = JournalImage::new(&self.blocks);
        let mut whole: Vec<WholeEntry<'_>> = image.whole_entries().collect();
        whole.retain(|whole| {
            let mark = &whole.entry.mark;
            identity.is_none_or(|identity| identity == whole.identity)
                && base.is_none_or(|base| mark.belongs_to(base))
                && mark.end_position <= self.layout.data_capacity_bytes()
        });
        whole.sort_unstable_by_key(|whole| whole.entry.mark.sequence);
        let newest = whole.last()?.entry.clone();
        whole.retain(|whole| whole.entry.run_id == newest.run_id);
        let placed_position = newest.placed_position;
        let groups = whole
            .iter()
            .filter(|whole| whole.entry.mark.end_position > placed_position)
            .filter_map(|whole| Some((whole.entry.mark.start_position, whole.batches()?.into())));
        let stamps = image.stamps().iter();
        let mut state = JournalState {
            open_groups: Vec::new(),
            torn_end_offset: None,
            destroyed_head: None,
            unplaced: UnplacedBatches {
                placed_position,
                groups: groups.collect(),
            },
            damaged_sectors: stamps.clone().filter(|stamp| stamp.is_none()).count(),
            sequence_max: stamps.flatten().map(|stamp| stamp.sequence).max()?,
            newest,
        };
        self.walk_open_groups(&image, &whole, &mut state);
        Some(state)
    }

    /// Judges the entries from the first that the newest one does not call durable. `whole` has the
    /// whole entries of its run, in order.
    fn walk_open_groups(
        &self,
        image: &JournalImage<'_>,
        whole: &[WholeEntry<'_>],
        state: &mut JournalState,
    ) {
        let run_id = state.newest.run_id;
        let is_of_run = |stamp: &Stamp| stamp.is_of_entry() && stamp.run_id == run_id;
        let stamps = image.stamps().iter().flatten().copied().filter(is_of_run);
        let known: BTreeMap<u64, Stamp> = stamps.map(|stamp| (stamp.sequence, stamp)).collect();
        let mut sequence = state.newest.durable_sequence;
        let mut blocks_min = 1;
        loop {
            let stamp = known.get(&sequence);
            let whole = whole
                .iter()
                .find(|whole| Some(&whole.entry.stamp()) == stamp);
            let sectors = image.stamps_at(sequence, stamp.map_or(blocks_min, |stamp| stamp.blocks));
            let is_old = |sector: &Stamp| !is_of_run(sector) || sector.sequence < sequence;
            if whole.is_none() && sectors.iter().flatten().any(is_old) {
                let last = known.range(sequence..).next_back();
                state.torn_end_offset = last.map(|(_, stamp)| stamp.end_offset);
                return;
            }
            let (end_offset, next) = match (stamp, known.range(sequence..).next()) {
                (Some(stamp), _) => (stamp.end_offset, sequence + stamp.blocks),
                (None, Some((_, later))) => (later.start_offset, later.sequence),
                (None, None) => {
                    state.destroyed_head = Some(self.layout.journal_position(sequence));
                    return;
                }
            };
            let in_place = whole.filter(|whole| whole.is_written_in_place());
            state.open_groups.push(OpenGroup {
                end_offset,
                in_place: in_place.map(|whole| whole.entry.mark.clone()),
            });
            sequence = next;
            blocks_min = stamp.map_or(1, Stamp::next_entry_blocks_min);
        }
    }
}

/// Returns the batches that only the journal of `file` may have, and the segment's capacity.
///
/// The writer may be running, if the caller reads the segment's data *after* this call: an entry
/// is overwritten, and the journal is cut off, only once its batches are in place.
///
/// The batches must be known to reach `data_end`. A sealed segment then has no room for a journal,
/// so its last records cannot imitate one.
pub(crate) fn read_unplaced_batches(
    file: &impl DiskFile,
    base: Option<Offset>,
    data_end: u64,
) -> Option<(UnplacedBatches, u64)> {
    let journal = JournalCopy::read(file).ok()??;
    let capacity = Some(journal.layout.data_capacity_bytes()).filter(|bytes| *bytes >= data_end)?;
    Some((journal.state(None, base)?.unplaced, capacity))
}

/// Reads the blocks after the segment's data. An unreadable block is left as zeros, which count as
/// damage, and its error is returned too.
fn read_trailing_blocks(
    file: &impl DiskFile,
    layout: SegmentLayout,
) -> (AlignedBuf, io::Result<()>) {
    let start = layout.data_capacity_bytes();
    let bytes = (layout.file_bytes() - start) as usize;
    let mut blocks = AlignedBuf::zeroed(bytes);
    let mut outcome = Ok(());
    if read_blocks(file, &mut blocks, start, bytes).is_err() {
        for (index, block) in blocks.chunks_mut(BLOCK_BYTES).enumerate() {
            let at = start + (index * BLOCK_BYTES) as u64;
            if let Err(error) = read_blocks(file, block, at, BLOCK_BYTES) {
                block.fill(0);
                outcome = Err(error);
            }
        }
    }
    (blocks, outcome)
}
