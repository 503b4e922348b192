//! Preallocates the next segment, called the *spare*.
//!
//! A spare has its full length, reads as zeros, and ends with a journal that has only entry 0. It
//! is built in small steps as `segment.spare.tmp` and renamed to `segment.spare` once durable, so a
//! roll only needs one more rename.

use crate::disk::reserve::{self, SPACE_RESERVE_FILE_NAME};
use crate::disk::{Disk, DiskFile, OpenMode, none_if_not_found, write_blocks};
use crate::error::{Context, Operation, StorageError};
use crate::log::journal::JournalCopy;
use crate::segment::{
    BLOCK_BYTES, BLOCK_BYTES_U64, SPARE_SEGMENT_FILE_NAME, SPARE_SEGMENT_TEMP_FILE_NAME,
    SegmentLayout, round_up_to_block,
};
use quorate_format::{
    EntryBody, JournalEntry, LogIdentity, WRITE_GROUP_BLOCKS_MAX, stamp_empty_blocks,
};
use quorate_ring::AlignedBuf;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// A durable, preallocated segment file that is ready to become active.
#[derive(Debug)]
pub(crate) struct SpareSegment<F> {
    pub file: Arc<F>,
    pub layout: SegmentLayout,
    /// Zeros were written up to this byte. The rest is only allocated.
    pub zero_filled_end: u64,
    /// The id in the stamps of the journal's entries.
    pub run_id: u64,
}

impl<F: DiskFile> SpareSegment<F> {
    pub(crate) fn is_fully_zero_filled(&self) -> bool {
        self.zero_filled_end >= self.layout.data_capacity_bytes()
    }

    /// Resumes zero-filling that was skipped. This does not change the file's visible content.
    pub(crate) fn resume_zero_fill(self, identity: LogIdentity) -> SegmentPreallocation<F> {
        SegmentPreallocation {
            file: Some(self.file),
            zero_filled_end: self.zero_filled_end,
            finished_run_id: Some(self.run_id),
            ..SegmentPreallocation::new(self.layout, identity)
        }
    }

    /// Removes any batches and journal entries from this preallocated file. A crash during a
    /// segment roll can leave those of one group. With `keeps_blocks`, the file's blocks all stay
    /// allocated.
    fn clear_stale_content<D: Disk>(
        &mut self,
        disk: &D,
        path: &Path,
        identity: LogIdentity,
        keeps_blocks: bool,
    ) -> Result<(), StorageError> {
        // Truncation waits for in-flight writes, including those of a killed process.
        let other_length = if keeps_blocks {
            self.layout.file_bytes() - 1
        } else {
            self.layout.journal_position(1)
        };
        for bytes in [other_length, self.layout.file_bytes()] {
            let set = self.file.set_len(bytes);
            set.map_err(|source| StorageError::new(Operation::SetLen, path, bytes, source))?;
        }
        let group_bytes = (WRITE_GROUP_BLOCKS_MAX as u64 * BLOCK_BYTES_U64)
            .min(self.layout.data_capacity_bytes());
        let zeros = AlignedBuf::zeroed(group_bytes as usize);
        write_blocks(&*self.file, &zeros, 0).during(Operation::Write, path)?;
        self.run_id = write_new_journal(disk, &*self.file, path, self.layout, identity)?;
        self.file.sync_all().during(Operation::Flush, path)
    }
}

/// Draws the id for the journal entries that follow.
pub(crate) fn draw_run_id<D: Disk>(disk: &D) -> io::Result<u64> {
    let id = u128::from_be_bytes(disk.unique_id()?);
    Ok((id >> 64) as u64 ^ id as u64)
}

/// The blocks in each write of a new journal. Preparing and writing a whole one at once delays the
/// concurrent commits by a millisecond, which under a high load is their 99th percentile.
const JOURNAL_STEP_BLOCKS: u64 = 8;

/// Writes all blocks of the journal, with entry 0 in the first. Returns the run id.
fn write_new_journal<D: Disk>(
    disk: &D,
    file: &impl DiskFile,
    path: &Path,
    layout: SegmentLayout,
    identity: LogIdentity,
) -> Result<u64, StorageError> {
    let run_id = draw_run_id(disk).during(Operation::Read, path)?;
    let blocks = layout.journal_blocks();
    let mut step = AlignedBuf::zeroed(blocks.min(JOURNAL_STEP_BLOCKS) as usize * BLOCK_BYTES);
    for first in (0..blocks).step_by(JOURNAL_STEP_BLOCKS as usize) {
        step.set_len((blocks - first).min(JOURNAL_STEP_BLOCKS) as usize * BLOCK_BYTES);
        stamp_empty_blocks(blocks, first, &mut step);
        if first == 0 {
            let (entry, body) = (JournalEntry::of_spare(run_id), EntryBody::Batches(&[]));
            entry.encode(identity, blocks, body, &mut step[..BLOCK_BYTES]);
        }
        let at = layout.journal_position(first);
        write_blocks(file, &step, at)
            .map_err(|source| StorageError::new(Operation::Write, path, at, source))?;
    }
    Ok(run_id)
}

/// A segment being preallocated. It is zero-filled in small steps, so it never occupies the disk or
/// a worker thread for long.
#[derive(Debug)]
pub(crate) struct SegmentPreallocation<F> {
    file: Option<Arc<F>>,
    /// The buffer of zeros, reused across steps.
    zero_buffer: Option<AlignedBuf>,
    zero_filled_end: u64,
    /// Whether the next step allocates the remaining space instead of zero-filling it.
    pub skips_zero_fill: bool,
    /// The journal's run id, if the file has already been completed and renamed to `segment.spare`.
    finished_run_id: Option<u64>,
    /// Whether to reserve disk space for state files before allocating this segment.
    should_create_space_reserve: bool,
    /// The active segment's write position at the previous step.
    previous_write_position: Option<u64>,
    layout: SegmentLayout,
    log_identity: LogIdentity,
}

/// The minimum zero-fill step, small enough to barely delay a concurrent commit.
const ZERO_FILL_STEP_BYTES_MIN: u64 = 16 * 1024;
/// The zero-fill step size while the log is idle.
pub(crate) const IDLE_ZERO_FILL_STEP_BYTES: u64 = 256 * 1024;
/// The maximum zero-fill step size.
pub(crate) const ZERO_FILL_STEP_BYTES_MAX: u64 = 1024 * 1024;

impl<F> SegmentPreallocation<F> {
    pub(crate) fn new(layout: SegmentLayout, log_identity: LogIdentity) -> Self {
        Self {
            file: None,
            zero_buffer: None,
            zero_filled_end: 0,
            skips_zero_fill: false,
            finished_run_id: None,
            should_create_space_reserve: true,
            previous_write_position: None,
            layout,
            log_identity,
        }
    }

    pub(crate) fn zero_filled_end(&self) -> u64 {
        self.zero_filled_end
    }

    /// Returns the number of bytes left to zero-fill.
    pub(crate) fn zero_fill_bytes_left(&self) -> u64 {
        self.layout.data_capacity_bytes() - self.zero_filled_end
    }

    pub(crate) fn layout(&self) -> SegmentLayout {
        self.layout
    }

    /// Returns the size of the next zero-fill step. `filled` and `room` are the used and free bytes
    /// of the active segment.
    ///
    /// Steps are paced to finish when the active segment is 8/9 full. Going faster would slow
    /// commits, because each flush also waits for the zeros being written.
    pub(crate) fn next_zero_fill_bytes(&mut self, filled: u64, room: u64) -> u64 {
        let before = self.previous_write_position.replace(filled);
        if before == Some(filled) {
            return IDLE_ZERO_FILL_STEP_BYTES;
        }
        // Less than before: it is another segment.
        let since = filled.checked_sub(before.unwrap_or(0)).unwrap_or(filled);
        let left = self.zero_fill_bytes_left();
        let kept_free = (filled + room) / 9;
        let room_before = (room + since).saturating_sub(kept_free);
        let part = left * since / room_before.max(since).max(1);
        round_up_to_block(part.clamp(ZERO_FILL_STEP_BYTES_MIN, ZERO_FILL_STEP_BYTES_MAX))
    }
}

impl<F: DiskFile> SegmentPreallocation<F> {
    /// Zero-fills the next `bytes`, a multiple of the block size. Returns the segment once it is
    /// complete and durable.
    ///
    /// # Errors
    /// Returns any I/O error. If the disk is full, the file is deleted and the next step starts
    /// over.
    pub(crate) fn zero_fill_step<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        dir: &Path,
        bytes: u64,
    ) -> Result<Option<SpareSegment<F>>, StorageError> {
        // Hold the reserve lock until space for the whole file has been allocated.
        let _alone = self
            .file
            .is_none()
            .then(|| reserve::lock_reserved_space(dir));
        let outcome = self.try_zero_fill_step(disk, dir, bytes);
        if outcome.as_ref().is_err_and(StorageError::is_no_room) {
            *self = Self::new(self.layout, self.log_identity);
            // Small files need the room more, and on a full disk every byte of it.
            for name in [SPARE_SEGMENT_TEMP_FILE_NAME, SPARE_SEGMENT_FILE_NAME] {
                let path = dir.join(name);
                none_if_not_found(disk.remove(&path)).during(Operation::Remove, &path)?;
            }
        }
        outcome
    }

    fn try_zero_fill_step<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        dir: &Path,
        bytes: u64,
    ) -> Result<Option<SpareSegment<F>>, StorageError> {
        let named = dir.join(SPARE_SEGMENT_FILE_NAME);
        let is_named = self.finished_run_id.is_some();
        let path = if is_named {
            named.clone()
        } else {
            dir.join(SPARE_SEGMENT_TEMP_FILE_NAME)
        };
        let file = self.open(disk, dir, &path)?;
        let layout = self.layout;
        let mut zero_filled_end = layout.data_capacity_bytes();
        let allocate = || file.allocate(layout.file_bytes());
        if self.skips_zero_fill && (is_named || allocate().during(Operation::Allocate, &path)?) {
            zero_filled_end = zero_filled_end.min(self.zero_filled_end);
            self.zero_filled_end = self.zero_filled_end.max(layout.data_capacity_bytes());
        }
        self.write_zeros(&file, &path, bytes.min(self.zero_fill_bytes_left()))?;
        if self.zero_fill_bytes_left() > 0 {
            return Ok(None);
        }
        let run_id = match self.finished_run_id {
            Some(run_id) => run_id,
            None => write_new_journal(disk, &*file, &path, layout, self.log_identity)?,
        };
        file.sync_all().during(Operation::Flush, &path)?;
        if !is_named {
            disk.rename(&path, &named)
                .during(Operation::Rename, &named)?;
            disk.sync_dir(dir).during(Operation::FlushDir, dir)?;
        }
        Ok(Some(SpareSegment {
            file,
            layout,
            zero_filled_end,
            run_id,
        }))
    }

    fn write_zeros(&mut self, file: &F, path: &Path, count: u64) -> Result<(), StorageError> {
        if count == 0 {
            return Ok(());
        }
        self.zero_buffer
            .take_if(|zeros| zeros.len() < count as usize);
        let size = if count > ZERO_FILL_STEP_BYTES_MIN {
            ZERO_FILL_STEP_BYTES_MAX
        } else {
            ZERO_FILL_STEP_BYTES_MIN
        };
        let zeros = (self.zero_buffer).get_or_insert_with(|| {
            AlignedBuf::contiguous(size.min(self.layout.file_bytes()) as usize)
        });
        write_blocks(file, &zeros[..count as usize], self.zero_filled_end).map_err(|source| {
            StorageError::new(Operation::Write, path, self.zero_filled_end, source)
        })?;
        self.zero_filled_end += count;
        Ok(())
    }

    fn open<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        dir: &Path,
        path: &Path,
    ) -> Result<Arc<F>, StorageError> {
        if let Some(file) = &self.file {
            return Ok(Arc::clone(file));
        }
        // First, as the spare may take all that is left.
        if self.should_create_space_reserve {
            reserve::create_reserve_file(disk, dir)
                .during(Operation::Write, &dir.join(SPACE_RESERVE_FILE_NAME))?;
        }
        let file = disk
            .open(path, OpenMode::CreateDirect)
            .during(Operation::Open, path)?;
        // At once, so that a full disk is found now and not behind many megabytes of zeros.
        file.reserve_room(self.layout.file_bytes())
            .during(Operation::Allocate, path)?;
        let file = Arc::new(file);
        self.file = Some(Arc::clone(&file));
        Ok(file)
    }

    /// Runs all remaining preallocation steps.
    pub(crate) fn finish<D: Disk<File = F>>(
        mut self,
        disk: &D,
        dir: &Path,
    ) -> Result<SpareSegment<F>, StorageError> {
        loop {
            if let Some(spare) = self.zero_fill_step(disk, dir, ZERO_FILL_STEP_BYTES_MAX)? {
                return Ok(spare);
            }
        }
    }
}

/// Preallocates a segment of the `wanted` size, or a smaller one if the disk is nearly full. The
/// node can then still start an epoch and serve reads and backups.
///
/// As a last resort, this takes half of the space that is reserved for state files.
pub(crate) fn preallocate_largest_spare<D: Disk>(
    disk: &D,
    dir: &Path,
    wanted: SegmentLayout,
    identity: LogIdentity,
) -> Result<SpareSegment<D::File>, StorageError> {
    const DATA_BYTES_MIN: u64 = 16 * 1024;
    let mut layout = wanted;
    loop {
        match SegmentPreallocation::new(layout, identity).finish(disk, dir) {
            Err(error) if error.is_no_room() && layout.data_capacity_bytes() > DATA_BYTES_MIN => {
                layout = SegmentLayout::with_data_capacity(
                    (layout.data_capacity_bytes() / 8).max(DATA_BYTES_MIN),
                );
            }
            Err(error) if error.is_no_room() => break,
            made => return made,
        }
    }
    reserve::release_reserved_space(disk, dir)
        .during(Operation::Remove, &dir.join(SPACE_RESERVE_FILE_NAME))?;
    let mut smallest = SegmentPreallocation::new(layout, identity);
    smallest.should_create_space_reserve = false;
    let made = smallest.finish(disk, dir);
    // As large as there is room for.
    let _ = reserve::create_reserve_file(disk, dir);
    made
}

/// Returns the segment preallocated by a previous run, if its layout and log identity match.
///
/// Unless that run `was_closed_cleanly`, it may have written to the file, which is cleared again.
/// With `keeps_blocks`, its blocks all stay allocated meanwhile.
pub(crate) fn reuse_spare_segment<D: Disk>(
    disk: &D,
    dir: &Path,
    wanted: SegmentLayout,
    identity: LogIdentity,
    was_closed_cleanly: bool,
    keeps_blocks: bool,
) -> Result<Option<SpareSegment<D::File>>, StorageError> {
    let path = dir.join(SPARE_SEGMENT_FILE_NAME);
    let opened =
        none_if_not_found(disk.open(&path, OpenMode::Direct)).during(Operation::Open, &path)?;
    let Some(file) = opened else {
        return Ok(None);
    };
    // A spare that cannot be read is as good as none: another takes its place and its name.
    let journal = JournalCopy::read(&file).ok().flatten();
    let journal = journal.filter(|journal| journal.layout == wanted);
    let Some(state) = journal.and_then(|journal| journal.state(Some(identity), None)) else {
        return Ok(None);
    };
    // The first group of a segment says that nothing is durable. After it, there may be any data.
    if state.newest.mark.durable_position > 0 {
        return Ok(None);
    }
    let mut spare = SpareSegment {
        zero_filled_end: file
            .first_unwritten_position()
            .unwrap_or(wanted.file_bytes()),
        file: Arc::new(file),
        layout: wanted,
        run_id: state.newest.run_id,
    };
    if !was_closed_cleanly || state.sequence_max > 0 || state.damaged_sectors > 0 {
        spare.clear_stale_content(disk, &path, identity, keeps_blocks)?;
    }
    Ok(Some(spare))
}
