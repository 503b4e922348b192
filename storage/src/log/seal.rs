//! Sealing: truncates a segment to its last batch, after which it is never appended to.
//!
//! Rolls, shutdown, truncation and recovery all seal, and appends resume in a fresh file. So only
//! zeros ever follow the log end. To see why that matters, suppose that a follower truncates
//! offsets 100 and 101 of epoch 7, then writes a same-sized batch 100 of epoch 6 in place. A crash
//! would resurrect the old 101, with a contiguous offset, a valid CRC and a rising epoch. A
//! full disk has no space for a fresh file, and `in_place.rs` zeroes the old bytes instead.
//!
//! Truncating the file removes its journal, and the new length may survive a crash without the
//! unflushed data. So all batches must be durable in their place beforehand, by a flush of their
//! own.
//!
//! Each step is durable before the next, so a crash always leaves a prefix of the log:
//! 1. Unlink the segments past the end, highest first, flushing the directory after each.
//! 2. Truncate the last segment to its exact end, which removes its journal, and flush it.
//! 3. Unless shutting down, rename the preallocated spare to the end offset and flush the
//!    directory.
//!
//! Commits wait for a roll, so a roll does step 3 first, concurrently with the first write to the
//! new segment. The full segment is sealed in the background before the next roll. A crash can
//! therefore leave a journal in the second-to-last segment, which recovery then seals, or part of a
//! write group in the spare, which recovery zeroes.

use crate::disk::replace::is_no_room;
use crate::disk::reserve::{self, SPACE_RESERVE_FILE_NAME};
use crate::disk::{Disk, DiskFile, OpenMode, none_if_not_found, write_all};
use crate::error::{Context, Operation, StorageError};
use crate::log::index_file::IndexFiles;
use crate::segment::{SPARE_SEGMENT_FILE_NAME, SegmentFile, segment_path};
use quorate_raft::Offset;
use std::path::Path;
use std::sync::Arc;

/// Where the log ends on disk.
#[derive(Clone, Debug)]
pub(crate) struct SealPoint<F> {
    /// The base offset of the segment that contains the log end.
    pub segment_base_offset: Offset,
    /// The segment's file, if it is already open.
    pub file: Option<Arc<F>>,
    /// Byte of the segment where the last batch ends.
    pub position: u64,
}

/// Removes later segments and durably truncates the log at `at`. `segments` lists all base offsets,
/// ascending.
pub(crate) fn seal_log<D: Disk>(
    disk: &D,
    dir: &Path,
    segments: &[Offset],
    at: &SealPoint<D::File>,
) -> Result<(), StorageError> {
    unlink_later_segments(disk, dir, segments, at.segment_base_offset)?;
    let path = segment_path(dir, at.segment_base_offset, SegmentFile::Log);
    let file = match &at.file {
        Some(file) => Arc::clone(file),
        None => {
            let opened = disk.open(&path, OpenMode::Direct);
            Arc::new(opened.during(Operation::Open, &path)?)
        }
    };
    truncate_file(&*file, &path, at.position)?;
    // Always flush, because an earlier attempt may have crashed after truncating.
    file.sync_all().during(Operation::Flush, &path)
}

/// Truncates a segment file to `position`. The caller must flush the file to make that durable.
pub(crate) fn truncate_file<F: DiskFile>(
    file: &F,
    path: &Path,
    position: u64,
) -> Result<(), StorageError> {
    let bytes = file.len().during(Operation::Read, path)?;
    assert!(position <= bytes, "{position} of {bytes}");
    if bytes == position {
        return Ok(());
    }
    file.set_len(position)
        .map_err(|source| StorageError::new(Operation::SetLen, path, position, source))
}

/// A segment that is no longer active but still needs sealing and indexing.
#[derive(Debug)]
pub(crate) struct UnsealedSegment<F> {
    pub file: Arc<F>,
    /// The file position where the last batch ends.
    pub end_position: u64,
    /// The index contents that remain to be written.
    pub indexes: IndexFiles,
}

impl<F: DiskFile> UnsealedSegment<F> {
    /// Durably truncates the segment to its last batch.
    pub(crate) fn seal(&self, dir: &Path) -> Result<(), StorageError> {
        let path = segment_path(dir, self.indexes.base_offset, SegmentFile::Log);
        truncate_file(&*self.file, &path, self.end_position)?;
        self.file.sync_all().during(Operation::Flush, &path)
    }

    /// Seals the segment and writes its indexes.
    pub(crate) fn seal_and_write_indexes<D: Disk<File = F>>(
        &self,
        disk: &D,
        dir: &Path,
    ) -> Result<(), StorageError> {
        self.seal(dir)?;
        write_indexes(disk, dir, &self.indexes)
    }
}

/// Removes the segments after `last`, highest first. Each removal is flushed, because reordered
/// removals could leave a gap that looks like data loss.
pub(crate) fn unlink_later_segments<D: Disk>(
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
            none_if_not_found(disk.remove(&path)).during(Operation::Remove, &path)?;
        }
        disk.sync_dir(dir).during(Operation::FlushDir, dir)?;
    }
    Ok(())
}

/// Durably renames the preallocated segment to `base`, replacing any empty segment of that name.
pub(crate) fn activate_spare_segment<D: Disk>(
    disk: &D,
    dir: &Path,
    base: Offset,
) -> Result<(), StorageError> {
    let from = dir.join(SPARE_SEGMENT_FILE_NAME);
    let to = segment_path(dir, base, SegmentFile::Log);
    let mut renamed = disk.rename(&from, &to);
    // Now and then a directory needs another block for a name.
    if renamed.as_ref().is_err_and(is_no_room) {
        let _alone = reserve::lock_reserved_space(dir);
        reserve::release_reserved_space(disk, dir)
            .during(Operation::Remove, &dir.join(SPACE_RESERVE_FILE_NAME))?;
        renamed = disk.rename(&from, &to);
    }
    renamed.during(Operation::Rename, &to)?;
    disk.sync_dir(dir).during(Operation::FlushDir, dir)
}

/// Writes the index files of a sealed segment. The writes need not be atomic, because crash
/// recovery checks the indexes against the segment.
pub(crate) fn write_indexes<D: Disk>(
    disk: &D,
    dir: &Path,
    indexes: &IndexFiles,
) -> Result<(), StorageError> {
    let files = [
        (SegmentFile::OffsetIndex, &indexes.offset_index),
        (SegmentFile::TimeIndex, &indexes.time_index),
    ];
    for (kind, content) in files {
        let path = segment_path(dir, indexes.base_offset, kind);
        let file = disk
            .open(&path, OpenMode::Create)
            .during(Operation::Open, &path)?;
        write_all(&file, content, 0).during(Operation::Write, &path)?;
        file.sync_all().during(Operation::Flush, &path)?;
    }
    Ok(())
}
