//! Reads a log whose files were copied one after another while its node was writing.
//!
//! Each part of such a copy shows a different moment:
//!
//! - The copy reads the active segment from front to back, and overtakes the writer. It then has
//!   the zeros of unwritten space where its marks, which it reads last, promise durable records.
//! - A segment that is sealed meanwhile shrinks, so it loses its marks, and `tar` pads it with
//!   zeros. The next segment is not on the copy's list of files.
//! - The small files may be older or newer than the segments, by an election, a roll or a trim.
//!
//! A start must take all of that for damage, because on a voter's own disk it means that
//! acknowledged records are lost. But all records that were in their place when the copy began are
//! intact and precede the first zeros, so a recovery, which begins a new history, can keep them.
//! The writer places records within 200 ms of their commit.
//!
//! A damaged journal leaves the same picture, and a recovery is the only way out for a sole voter.

use crate::disk::file_disk::FileDisk;
use crate::disk::{Disk, DiskFile, OpenMode};
use crate::error::RecoveryError;
use crate::log::known_end::END_CHECKPOINT_FILE_NAME;
use crate::log::log_start::LOG_START_FILE_NAME;
use crate::log::marks::{
    MarkFormat, SegmentMarks, log_identity_in_recovery_marks, read_recovery_marks,
};
use crate::log::state_file::EPOCH_CHECKPOINT_FILE_NAME;
use crate::recovery::found::{InspectedLog, LastSegmentState, UnsealedEnd};
use crate::recovery::inspect::segment_base_offsets;
use crate::recovery::resume::place_and_flush;
use crate::segment::{SegmentFile, segment_path};
use crate::tools::recover::{Survivor, Tolerance, read_survivor};
use crate::tools::salvage::FileHidingDisk;
use quorate_format::BATCH_BYTES_LIMIT;
use quorate_raft::Offset;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

const SECTOR_BYTES: u64 = 512;

/// Returns the offset up to which a recovery would keep the log in `dir`, if a copy during writes
/// explains the `fault` with which the log has failed to open.
#[must_use]
pub fn live_copy_recoverable_end(dir: &Path, fault: &RecoveryError) -> Option<Offset> {
    read_live_copy(dir, fault).map(|(survivor, _)| survivor.log_end)
}

/// Reads the intact records of a log that has failed to open with `fault`, and changes nothing.
/// Returns `None` if the log has damage that a copy during writes does not explain.
pub(super) fn read_live_copy(
    dir: &Path,
    fault: &RecoveryError,
) -> Option<(Survivor, InspectedLog)> {
    let mut disk = FileHidingDisk(vec![
        dir.join(END_CHECKPOINT_FILE_NAME),
        dir.join(EPOCH_CHECKPOINT_FILE_NAME),
    ]);
    match fault {
        RecoveryError::Corrupt { .. }
        | RecoveryError::EndLost { .. }
        | RecoveryError::EpochAhead { .. } => {}
        // The log was trimmed after its segments had been copied.
        RecoveryError::MissingSnapshot { .. } => disk.0.push(dir.join(LOG_START_FILE_NAME)),
        _ => return None,
    }
    let (survivor, found) = disk
        .read_hiding_corrupt_files(|disk| read_survivor(disk, dir, Tolerance::LiveCopy))
        .ok()?;
    let LastSegmentState::Foreign { position, torn } = &found.last_segment_state else {
        return None;
    };
    let is_end_explained = match torn {
        Some(torn) => {
            is_batch_partly_unwritten(&File::open(&torn.segment).ok()?, *position).ok()?
        }
        None => *position > 0,
    };
    // A log without its beginning must not pass for an empty one, which would have no users.
    let has_beginning = if found.log_start.offset == Offset(0) {
        found.log_end > Offset(0)
    } else {
        found.snapshot.is_some()
    };
    (found.clean_shutdown.is_none() && is_end_explained && has_beginning)
        .then_some((survivor, found))
}

/// Prepares the copy of a log in `dir` for recovery. Damage of any other kind stays as it is.
///
/// Never call this on a voter's own log, where the same zeros mean that acknowledged records are
/// lost.
///
/// # Errors
/// Fails if the active segment cannot be read or truncated.
pub fn trim_live_copy(dir: &Path) -> io::Result<()> {
    let bases = segment_base_offsets(&FileDisk.list(dir)?).into_iter();
    let base = bases.max().unwrap_or_default();
    let last = segment_path(dir, base, SegmentFile::Log);
    if !last.exists() {
        return Ok(());
    }
    let active = FileDisk.open(&last, OpenMode::ReadDirect)?;
    // Without marks, the copy is of a closed log or has lost its end. Recovery tells which.
    let Some(identity) = log_identity_in_recovery_marks(&active)? else {
        return Ok(());
    };
    // This optional file may have been copied after the segment.
    let _ = fs::remove_file(dir.join(END_CHECKPOINT_FILE_NAME));
    let Err(RecoveryError::Corrupt {
        segment, position, ..
    }) = FileHidingDisk::default()
        .read_hiding_corrupt_files(|disk| read_survivor(disk, dir, Tolerance::Salvage))
    else {
        return Ok(());
    };
    if segment == last && is_batch_partly_unwritten(&File::open(&last)?, position)? {
        let marks = read_recovery_marks(&active, identity, base)?;
        // A copy has no invalid sectors in its journal, so the zeros may be due to damage instead.
        let has_damage = |marks: &SegmentMarks| {
            matches!(
                marks.format,
                MarkFormat::Journal {
                    damaged_sectors: 1..,
                    ..
                }
            )
        };
        if marks.as_ref().is_some_and(has_damage) {
            return Ok(());
        }
        let file = FileDisk.open(&last, OpenMode::Direct)?;
        // The truncation removes the journal, which may have some of the batches that stay.
        if let Some(marks) = marks {
            let end = UnsealedEnd {
                position,
                unplaced: marks.unplaced,
                damaged_journal_sectors: 0,
            };
            place_and_flush(&file, &last, &end).map_err(io::Error::other)?;
        }
        file.set_len(position)?;
        file.sync_all()?;
    }
    Ok(())
}

/// Returns whether a sector of the batch at `position` has only zeros from the batch's start on.
fn is_batch_partly_unwritten(file: &File, position: u64) -> io::Result<bool> {
    // A batch begins with its offset and the length of the rest.
    let mut length = [0; 4];
    file.read_exact_at(&mut length, position + 8)?;
    let end = position + 12 + u64::from(u32::from_be_bytes(length)).min(BATCH_BYTES_LIMIT as u64);
    let start = position - position % SECTOR_BYTES;
    let mut bytes = vec![
        0;
        (end.next_multiple_of(SECTOR_BYTES)
            .min(file.metadata()?.len())
            - start) as usize
    ];
    file.read_exact_at(&mut bytes[(position - start) as usize..], position)?;
    Ok(bytes
        .chunks(SECTOR_BYTES as usize)
        .any(|sector| sector.iter().all(|byte| *byte == 0)))
}
