//! Preallocates the next segment, called the *spare*.
//!
//! A spare has its full length, reads as zeros and contains mark 0. It is built in small steps as
//! `segment.spare.tmp` and renamed to `segment.spare` once durable, so a roll only needs one more
//! rename.

use crate::disk::reserve::{self, RESERVE_NAME};
use crate::disk::{Disk, DiskFile, OpenMode, none_if_not_found, read_full, write_blocks};
use crate::error::{Context, Operation, StorageError};
use crate::segment::{BLOCK, Layout, SPARE_NAME, SPARE_UNFINISHED_NAME, block_ceil};
use quorate_format::{GROUP_BLOCKS_MAX, LogIdentity, Mark};
use quorate_raft::Offset;
use quorate_ring::AlignedBuf;
use std::path::Path;
use std::sync::Arc;

/// A durable, preallocated segment file that is ready to become active.
#[derive(Debug)]
pub(crate) struct SpareSegment<F> {
    pub file: Arc<F>,
    pub layout: Layout,
    /// Zeros were written up to this byte. The rest is only allocated.
    pub zero_filled_end: u64,
}

impl<F: DiskFile> SpareSegment<F> {
    pub(crate) fn is_fully_zero_filled(&self) -> bool {
        self.zero_filled_end >= self.layout.data_bytes()
    }

    /// Resumes zero-filling that was skipped. This does not change the file's visible content.
    pub(crate) fn resume_zero_fill(self, identity: LogIdentity) -> SpareInProgress<F> {
        SpareInProgress {
            file: Some(self.file),
            done: self.zero_filled_end,
            is_renamed: true,
            ..SpareInProgress::new(self.layout, identity)
        }
    }

    /// Zeroes any batches and recovery metadata in this preallocated file. A crash during a segment
    /// roll can leave them behind. With `keeps_blocks`, the file's blocks all stay allocated.
    pub(crate) fn wipe(&self, path: &Path, keeps_blocks: bool) -> Result<(), StorageError> {
        let mark_at = self.layout.mark_position(1);
        // Truncation waits for in-flight writes, including those of a killed process.
        let other_length = if keeps_blocks {
            self.layout.file_bytes() - 1
        } else {
            mark_at
        };
        for bytes in [other_length, self.layout.file_bytes()] {
            let set = self.file.set_len(bytes);
            set.map_err(|source| StorageError::new(Operation::SetLen, path, bytes, source))?;
        }
        let group_bytes = (GROUP_BLOCKS_MAX as u64 * BLOCK).min(self.layout.data_bytes());
        let zeros = AlignedBuf::zeroed(group_bytes as usize);
        let marks = AlignedBuf::zeroed((self.layout.file_bytes() - mark_at) as usize);
        for (at, zeros) in [(0, &zeros), (mark_at, &marks)] {
            let written = write_blocks(&*self.file, zeros, at);
            written.map_err(|source| StorageError::new(Operation::Write, path, at, source))?;
        }
        self.file.sync_all().during(Operation::Flush, path)
    }
}

/// A segment being preallocated. It is zero-filled in small steps, so it never occupies the disk or
/// a worker thread for long.
#[derive(Debug)]
pub(crate) struct SpareInProgress<F> {
    file: Option<Arc<F>>,
    /// The buffer of zeros, reused across steps.
    zeros: Option<AlignedBuf>,
    done: u64,
    /// Whether the next step allocates the remaining space instead of zero-filling it.
    pub skips_zero_fill: bool,
    /// Whether the file has already been initialized and renamed to `segment.spare`.
    is_renamed: bool,
    /// Whether to reserve disk space for state files before allocating this segment.
    keeps_reserve: bool,
    /// The active segment's write position at the previous step.
    previous_write_position: Option<u64>,
    layout: Layout,
    identity: LogIdentity,
}

/// The minimum zero-fill step, small enough to barely delay a concurrent commit.
const STEP_BYTES_MIN: u64 = 16 * 1024;
/// The zero-fill step size while the log is idle.
pub(crate) const STEP_BYTES_IDLE: u64 = 256 * 1024;
/// The maximum zero-fill step size.
pub(crate) const STEP_BYTES_MAX: u64 = 1024 * 1024;

impl<F> SpareInProgress<F> {
    pub(crate) fn new(layout: Layout, identity: LogIdentity) -> Self {
        Self {
            file: None,
            zeros: None,
            done: 0,
            skips_zero_fill: false,
            is_renamed: false,
            keeps_reserve: true,
            previous_write_position: None,
            layout,
            identity,
        }
    }

    pub(crate) fn zero_filled_end(&self) -> u64 {
        self.done
    }

    /// Returns the number of bytes left to zero-fill.
    pub(crate) fn bytes_left(&self) -> u64 {
        if self.is_renamed {
            self.layout.data_bytes() - self.done
        } else {
            self.layout.file_bytes() - self.done
        }
    }

    pub(crate) fn layout(&self) -> Layout {
        self.layout
    }

    /// Returns the size of the next zero-fill step. `filled` and `room` are the used and free bytes
    /// of the active segment.
    ///
    /// Steps are paced to finish when the active segment is 8/9 full. Going faster would slow
    /// commits, because each flush also waits for the zeros being written.
    pub(crate) fn step_bytes(&mut self, filled: u64, room: u64) -> u64 {
        let before = self.previous_write_position.replace(filled);
        if before == Some(filled) {
            return STEP_BYTES_IDLE;
        }
        // Less than before: it is another segment.
        let since = filled.checked_sub(before.unwrap_or(0)).unwrap_or(filled);
        let left = self.bytes_left();
        let kept_free = (filled + room) / 9;
        let room_before = (room + since).saturating_sub(kept_free);
        let part = left * since / room_before.max(since).max(1);
        block_ceil(part.clamp(STEP_BYTES_MIN, STEP_BYTES_MAX))
    }
}

impl<F: DiskFile> SpareInProgress<F> {
    /// Zero-fills the next `bytes`, a multiple of the block size. Returns the segment once it is
    /// complete and durable.
    ///
    /// # Errors
    /// Returns any I/O error. If the disk is full, the file is deleted and the next step starts
    /// over.
    pub(crate) fn step<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        dir: &Path,
        bytes: u64,
    ) -> Result<Option<SpareSegment<F>>, StorageError> {
        // Hold the reserve lock until space for the whole file has been allocated.
        let _alone = self.file.is_none().then(|| reserve::lock(dir));
        let outcome = self.try_step(disk, dir, bytes);
        if outcome.as_ref().is_err_and(StorageError::is_no_room) {
            *self = Self::new(self.layout, self.identity);
            // Small files need the room more, and on a full disk every byte of it.
            for name in [SPARE_UNFINISHED_NAME, SPARE_NAME] {
                let path = dir.join(name);
                none_if_not_found(disk.remove(&path)).during(Operation::Remove, &path)?;
            }
        }
        outcome
    }

    fn try_step<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        dir: &Path,
        bytes: u64,
    ) -> Result<Option<SpareSegment<F>>, StorageError> {
        let named = dir.join(SPARE_NAME);
        let path = if self.is_renamed {
            named.clone()
        } else {
            dir.join(SPARE_UNFINISHED_NAME)
        };
        let file = self.open(disk, dir, &path)?;
        let layout = self.layout;
        let mut zero_filled_end = layout.data_bytes();
        let allocate = || file.allocate(layout.file_bytes());
        if self.skips_zero_fill
            && (self.is_renamed || allocate().during(Operation::Allocate, &path)?)
        {
            zero_filled_end = zero_filled_end.min(self.done);
            self.done = self.done.max(layout.data_bytes());
        }
        self.write_zeros(&file, &path, bytes.min(self.bytes_left()))?;
        if self.bytes_left() > 0 {
            return Ok(None);
        }
        if !self.is_renamed {
            self.write_mark(&*file, &path)?;
        }
        file.sync_all().during(Operation::Flush, &path)?;
        if !self.is_renamed {
            disk.rename(&path, &named)
                .during(Operation::Rename, &named)?;
            disk.sync_dir(dir).during(Operation::FlushDir, dir)?;
        }
        Ok(Some(SpareSegment {
            file,
            layout,
            zero_filled_end,
        }))
    }

    fn write_zeros(&mut self, file: &F, path: &Path, count: u64) -> Result<(), StorageError> {
        if count == 0 {
            return Ok(());
        }
        self.zeros.take_if(|zeros| zeros.len() < count as usize);
        let size = if count > STEP_BYTES_MIN {
            STEP_BYTES_MAX
        } else {
            STEP_BYTES_MIN
        };
        let zeros = (self.zeros).get_or_insert_with(|| {
            AlignedBuf::contiguous(size.min(self.layout.file_bytes()) as usize)
        });
        write_blocks(file, &zeros[..count as usize], self.done)
            .map_err(|source| StorageError::new(Operation::Write, path, self.done, source))?;
        self.done += count;
        Ok(())
    }

    /// Writes the initial recovery metadata, which identifies the segment as preallocated but
    /// empty.
    fn write_mark(&self, file: &F, path: &Path) -> Result<(), StorageError> {
        let mut block = AlignedBuf::zeroed(BLOCK as usize);
        Mark::of_spare().encode(self.identity, &mut block);
        let at = self.layout.mark_position(0);
        write_blocks(file, &block, at)
            .map_err(|source| StorageError::new(Operation::Write, path, at, source))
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
        if self.keeps_reserve {
            reserve::make(disk, dir).during(Operation::Write, &dir.join(RESERVE_NAME))?;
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
            if let Some(spare) = self.step(disk, dir, STEP_BYTES_MAX)? {
                return Ok(spare);
            }
        }
    }
}

/// Preallocates a segment of the `wanted` size, or a smaller one if the disk is nearly full. The
/// node can then still start an epoch and serve reads and backups.
///
/// As a last resort, this takes half of the space that is reserved for state files.
pub(crate) fn largest_spare<D: Disk>(
    disk: &D,
    dir: &Path,
    wanted: Layout,
    identity: LogIdentity,
) -> Result<SpareSegment<D::File>, StorageError> {
    const DATA_BYTES_MIN: u64 = 16 * 1024;
    let mut layout = wanted;
    loop {
        match SpareInProgress::new(layout, identity).finish(disk, dir) {
            Err(error) if error.is_no_room() && layout.data_bytes() > DATA_BYTES_MIN => {
                layout = Layout::for_data((layout.data_bytes() / 8).max(DATA_BYTES_MIN));
            }
            Err(error) if error.is_no_room() => break,
            made => return made,
        }
    }
    reserve::release(disk, dir).during(Operation::Remove, &dir.join(RESERVE_NAME))?;
    let mut smallest = SpareInProgress::new(layout, identity);
    smallest.keeps_reserve = false;
    let made = smallest.finish(disk, dir);
    // As large as there is room for.
    let _ = reserve::make(disk, dir);
    made
}

/// Returns the segment preallocated by a previous run, if its layout and log identity match.
pub(crate) fn reuse_spare<D: Disk>(
    disk: &D,
    dir: &Path,
    wanted: Layout,
    identity: LogIdentity,
) -> Result<Option<SpareSegment<D::File>>, StorageError> {
    let path = dir.join(SPARE_NAME);
    let opened =
        none_if_not_found(disk.open(&path, OpenMode::Direct)).during(Operation::Open, &path)?;
    let Some(file) = opened else {
        return Ok(None);
    };
    let bytes = file.len().during(Operation::Read, &path)?;
    if Layout::of_file(bytes) != Some(wanted) {
        return Ok(None);
    }
    let mut block = AlignedBuf::zeroed(BLOCK as usize);
    // A spare that cannot be read is as good as none: another takes its place and its name.
    if read_full(&file, &mut block, wanted.mark_position(0)).is_err() {
        return Ok(None);
    }
    let mark = Mark::decode(&block, identity, Offset(0));
    Ok((mark == Some(Mark::of_spare())).then(|| SpareSegment {
        zero_filled_end: file.first_unwritten().unwrap_or(bytes),
        file: Arc::new(file),
        layout: wanted,
    }))
}
