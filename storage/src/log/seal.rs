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
use crate::disk::{Disk, DiskFile, OpenMode, found, write_all};
use crate::error::{Context, Operation, StorageError};
use crate::log::index_file::IndexFiles;
use crate::segment::{SPARE_NAME, SegmentFile, segment_path};
use quorate_raft::Offset;
use std::path::Path;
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
