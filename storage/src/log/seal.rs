//! Sealing: giving the log an exact end on disk. Roll, clean stop, truncation and recovery all come
//! through here, so the bytes behind the end of the log are zeros in a fresh file, always.
//!
//! This matters: a follower cuts 100..101 of epoch 7 and gets a new 100 of epoch 6 with the same
//! size. Were the old bytes still behind it, a crash would bring the old 101 back: continuous, with
//! a valid checksum and a rising epoch, and false.
//!
//! Order, each step durable before the next:
//! 1. segments behind the end are unlinked, highest first, the directory flushed after each
//! 2. the last segment is cut to its exact end and flushed: its marks are gone, it is sealed
//! 3. (not at a clean stop) a zeroed spare is renamed to the end offset; the directory is flushed
//!
//! A crash between any two leaves whole sealed segments that are a prefix of the log.
//!
//! A roll, which commits wait for, flushes only once: the spare is renamed and the directory
//! flushed, while the first group is written to it already. The full segment is cut and flushed in
//! the background, before the next roll. After a crash in between, the last but one segment still
//! has its marks, and recovery seals it where its newest one says.
//!
//! So a crash may leave a spare with parts of a group in it, and where they can be is zeroed again.

use crate::disk::replace::is_no_room;
use crate::disk::reserve::{self, RESERVE_NAME};
use crate::disk::{Disk, DiskFile, OpenMode, found, read_full, write_all, write_blocks};
use crate::error::{Context, Operation, StorageError};
use crate::log::index_file::IndexFiles;
use crate::segment::{
    BLOCK, Layout, SPARE_NAME, SPARE_UNFINISHED_NAME, SegmentFile, block_ceil, segment_path,
};
use quorate_format::{GROUP_BLOCKS_MAX, LogIdentity, Mark};
use quorate_raft::Offset;
use quorate_ring::AlignedBuf;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Where the log ends on disk.
#[derive(Clone, Debug)]
pub(crate) struct SealAt<F> {
    /// The segment that the end is in.
    pub segment: Offset,
    /// Its file, if it is open.
    pub file: Option<Arc<F>>,
    /// Byte of the segment where the last batch ends.
    pub position: u64,
}

/// Steps 1 and 2. `segments` are the base offsets of all segments, ascending.
pub(crate) fn seal<D: Disk>(
    disk: &D,
    dir: &Path,
    segments: &[Offset],
    at: &SealAt<D::File>,
) -> Result<(), StorageError> {
    unlink_behind(disk, dir, segments, at.segment)?;
    let path = segment_path(dir, at.segment, SegmentFile::Log);
    let file = match &at.file {
        Some(file) => Arc::clone(file),
        None => {
            let opened = disk.open(&path, OpenMode::Direct);
            Arc::new(opened.during(Operation::Open, &path)?)
        }
    };
    cut(&*file, &path, at.position)?;
    // In any case: an earlier attempt may have cut the file and not lived to flush it.
    file.sync_all().during(Operation::Flush, &path)
}

/// Cuts a segment to its exact end; durable once the file is flushed.
pub(crate) fn cut<F: DiskFile>(file: &F, path: &Path, position: u64) -> Result<(), StorageError> {
    let bytes = file.len().during(Operation::Read, path)?;
    assert!(position <= bytes, "{position} of {bytes}");
    if bytes == position {
        return Ok(());
    }
    file.set_len(position)
        .map_err(|source| StorageError::new(Operation::SetLen, path, position, source))
}

/// A segment that is full and has its successor: what is left to do for it.
#[derive(Debug)]
pub(crate) struct Unfinished<F> {
    pub file: Arc<F>,
    /// Byte where its last batch ends. It is not cut there yet.
    pub position: u64,
    /// Not written.
    pub indexes: IndexFiles,
}

impl<F: DiskFile> Unfinished<F> {
    /// Cuts it to its exact end, durably.
    pub(crate) fn seal(&self, dir: &Path) -> Result<(), StorageError> {
        let path = segment_path(dir, self.indexes.base, SegmentFile::Log);
        cut(&*self.file, &path, self.position)?;
        self.file.sync_all().during(Operation::Flush, &path)
    }

    /// Seals it and writes the indexes.
    pub(crate) fn finish<D: Disk<File = F>>(
        &self,
        disk: &D,
        dir: &Path,
    ) -> Result<(), StorageError> {
        self.seal(dir)?;
        write_indexes(disk, dir, &self.indexes)
    }
}

/// Step 1: removes all segments with a base offset above `last`. Each is gone for good before the
/// one below it is touched: a file system may keep removals in any order, and a hole in the middle
/// would look like a lost segment.
pub(crate) fn unlink_behind<D: Disk>(
    disk: &D,
    dir: &Path,
    segments: &[Offset],
    last: Offset,
) -> Result<(), StorageError> {
    for base in segments.iter().rev().take_while(|base| **base > last) {
        // The log last: an index without its log is removed at the next start.
        for file in [
            SegmentFile::TimeIndex,
            SegmentFile::OffsetIndex,
            SegmentFile::Log,
        ] {
            let path = segment_path(dir, *base, file);
            found(disk.remove(&path)).during(Operation::Remove, &path)?;
        }
        disk.sync_dir(dir).during(Operation::FlushDir, dir)?;
    }
    Ok(())
}

/// A zeroed, flushed segment without a name of its own yet.
#[derive(Debug)]
pub(crate) struct Spare<F> {
    pub file: Arc<F>,
    pub layout: Layout,
}

impl<F: DiskFile> Spare<F> {
    /// Zeroes what the first group of a segment may have written before the segment had its name
    /// and a crash came, and its mark.
    pub(crate) fn wipe(&self, path: &Path) -> Result<(), StorageError> {
        let mark_at = self.layout.mark_position(1);
        // A file is cut only when no write to it is under way any more, of a killed process either.
        for bytes in [mark_at, self.layout.file_bytes()] {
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

/// Step 3: makes the spare the active segment at `base`, replacing an empty one of that name.
pub(crate) fn activate<D: Disk>(disk: &D, dir: &Path, base: Offset) -> Result<(), StorageError> {
    let from = dir.join(SPARE_NAME);
    let to = segment_path(dir, base, SegmentFile::Log);
    let mut renamed = disk.rename(&from, &to);
    // Now and then a directory needs another block for a name.
    if renamed.as_ref().is_err_and(is_no_room) {
        let _alone = reserve::lock(dir);
        reserve::release(disk, dir).during(Operation::Remove, &dir.join(RESERVE_NAME))?;
        renamed = disk.rename(&from, &to);
    }
    renamed.during(Operation::Rename, &to)?;
    disk.sync_dir(dir).during(Operation::FlushDir, dir)
}

/// Writes the index files of a sealed segment. Nothing depends on them being whole after a crash:
/// recovery compares them with the segment.
pub(crate) fn write_indexes<D: Disk>(
    disk: &D,
    dir: &Path,
    indexes: &IndexFiles,
) -> Result<(), StorageError> {
    let files = [
        (SegmentFile::OffsetIndex, &indexes.offsets),
        (SegmentFile::TimeIndex, &indexes.times),
    ];
    for (kind, content) in files {
        let path = segment_path(dir, indexes.base, kind);
        let file = disk
            .open(&path, OpenMode::Create)
            .during(Operation::Open, &path)?;
        write_all(&file, content, 0).during(Operation::Write, &path)?;
        file.sync_all().during(Operation::Flush, &path)?;
    }
    Ok(())
}

/// A spare in the making. Zeroed in steps, so that whoever makes it can do other things in between
/// and the disk is never busy with it for long.
#[derive(Debug)]
pub(crate) struct SpareInProgress<F> {
    file: Option<Arc<F>>,
    /// What is written, from the first step to the last.
    zeros: Option<AlignedBuf>,
    done: u64,
    /// The next step only allocates the rest, which then reads as zeros too.
    pub skips_zeros: bool,
    /// It takes no room before the reserve is whole.
    keeps_reserve: bool,
    /// How far the active segment was filled at the step before.
    filled_before: Option<u64>,
    layout: Layout,
    identity: LogIdentity,
}

/// Bytes that a step zeroes at least: so few that a commit that comes in between hardly notices.
const STEP_BYTES_MIN: u64 = 16 * 1024;
/// Bytes that a step zeroes at least while nothing is written to the log.
const STEP_BYTES_IDLE: u64 = 256 * 1024;
/// Bytes that a step zeroes at most.
pub(crate) const STEP_BYTES_MAX: u64 = 1024 * 1024;

impl<F> SpareInProgress<F> {
    pub(crate) fn new(layout: Layout, identity: LogIdentity) -> Self {
        Self {
            file: None,
            zeros: None,
            done: 0,
            skips_zeros: false,
            keeps_reserve: true,
            filled_before: None,
            layout,
            identity,
        }
    }

    /// Whether the disk has given it its space.
    pub(crate) fn has_room(&self) -> bool {
        self.file.is_some()
    }

    pub(crate) fn layout(&self) -> Layout {
        self.layout
    }

    /// Bytes that the next step should zero while the active segment fills: as large a part of what
    /// is left as was filled, since the last step, of the room up to eight ninths. So the spare is
    /// ready before the segment ends, and made no faster than needed, since every flush of the log
    /// also waits for zeros that are on their way to the disk.
    pub(crate) fn step_bytes(&mut self, filled: u64, room: u64) -> u64 {
        let before = self.filled_before.replace(filled);
        if before == Some(filled) {
            return STEP_BYTES_IDLE;
        }
        // Less than before: it is another segment.
        let since = filled.checked_sub(before.unwrap_or(0)).unwrap_or(filled);
        let left = self.layout.file_bytes() - self.done;
        let kept_free = (filled + room) / 9;
        let room_before = (room + since).saturating_sub(kept_free);
        let part = left * since / room_before.max(since).max(1);
        block_ceil(part.clamp(STEP_BYTES_MIN, STEP_BYTES_MAX))
    }
}

impl<F: DiskFile> SpareInProgress<F> {
    /// Zeroes the next `bytes`, whole blocks. Returns the spare once it is finished, durable, and
    /// has its name.
    ///
    /// # Errors
    /// What the disk says. If there is no room, what was done by then is given up, and the next
    /// step begins anew.
    pub(crate) fn step<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        dir: &Path,
        bytes: u64,
    ) -> Result<Option<Spare<F>>, StorageError> {
        // Until it is known whether there is room for all of it.
        let _alone = self.file.is_none().then(|| reserve::lock(dir));
        let outcome = self.try_step(disk, dir, bytes);
        if outcome.as_ref().is_err_and(StorageError::is_no_room) {
            *self = Self::new(self.layout, self.identity);
            // Small files need the room more, and on a full disk every byte of it.
            for name in [SPARE_UNFINISHED_NAME, SPARE_NAME] {
                let path = dir.join(name);
                found(disk.remove(&path)).during(Operation::Remove, &path)?;
            }
        }
        outcome
    }

    fn try_step<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        dir: &Path,
        bytes: u64,
    ) -> Result<Option<Spare<F>>, StorageError> {
        let path = dir.join(SPARE_UNFINISHED_NAME);
        let file = self.open(disk, dir, &path)?;
        if self.skips_zeros
            && file
                .allocate(self.layout.file_bytes())
                .during(Operation::Allocate, &path)?
        {
            self.done = self.done.max(self.layout.data_bytes());
        }
        let count = bytes.min(self.layout.file_bytes() - self.done);
        self.zeros.take_if(|zeros| zeros.len() < count as usize);
        let size = if count > STEP_BYTES_MIN {
            STEP_BYTES_MAX
        } else {
            STEP_BYTES_MIN
        };
        let zeros = (self.zeros).get_or_insert_with(|| {
            AlignedBuf::contiguous(size.min(self.layout.file_bytes()) as usize)
        });
        write_blocks(&*file, &zeros[..count as usize], self.done)
            .map_err(|source| StorageError::new(Operation::Write, &path, self.done, source))?;
        self.done += count;
        if self.done < self.layout.file_bytes() {
            return Ok(None);
        }
        self.write_mark(&*file, &path)?;
        file.sync_all().during(Operation::Flush, &path)?;
        let named: PathBuf = dir.join(SPARE_NAME);
        disk.rename(&path, &named)
            .during(Operation::Rename, &named)?;
        disk.sync_dir(dir).during(Operation::FlushDir, dir)?;
        let layout = self.layout;
        Ok(Some(Spare { file, layout }))
    }

    /// By which recovery knows that the segment was prepared, and nothing written to it yet.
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

    /// All steps at once.
    pub(crate) fn finish<D: Disk<File = F>>(
        mut self,
        disk: &D,
        dir: &Path,
    ) -> Result<Spare<F>, StorageError> {
        loop {
            if let Some(spare) = self.step(disk, dir, STEP_BYTES_MAX)? {
                return Ok(spare);
            }
        }
    }
}

/// A spare with the `wanted` layout, or a smaller one if the disk is full. A node can then still
/// begin an epoch, and serve reads and backups. The smallest takes half of the reserve.
pub(crate) fn largest_spare<D: Disk>(
    disk: &D,
    dir: &Path,
    wanted: Layout,
    identity: LogIdentity,
) -> Result<Spare<D::File>, StorageError> {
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

/// A finished spare that an earlier run left behind, if it has the wanted layout and is this log's.
pub(crate) fn reuse_spare<D: Disk>(
    disk: &D,
    dir: &Path,
    wanted: Layout,
    identity: LogIdentity,
) -> Result<Option<Spare<D::File>>, StorageError> {
    let path = dir.join(SPARE_NAME);
    let opened = found(disk.open(&path, OpenMode::Direct)).during(Operation::Open, &path)?;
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
    Ok((mark == Some(Mark::of_spare())).then(|| Spare {
        file: Arc::new(file),
        layout: wanted,
    }))
}
