//! Makes a log that was copied during writes look like one that has stopped at an earlier record.
//!
//! A copy reads the active segment from front to back, and overtakes the writer. It then has the
//! zeros of unwritten space where its marks, which it reads last, promise durable records. Recovery
//! must take that for corruption. All records from before the start of the copy precede those
//! zeros, so the segment is cut off there.

use crate::disk::file_disk::FileDisk;
use crate::disk::{Disk, OpenMode};
use crate::error::RecoveryError;
use crate::log::known_end::KNOWN_END_NAME;
use crate::log::marks::identity_in_marks;
use crate::recovery::inspect::segments_of;
use crate::segment::{SegmentFile, segment_path};
use crate::tools::remains::Remains;
use quorate_format::BATCH_BYTES_LIMIT;
use quorate_raft::DirectoryId;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

const SECTOR_BYTES: u64 = 512;

/// Prepares the copy of a log in `dir` for recovery. Damage of any other kind stays as it is.
///
/// Never call this on a voter's own log, where the same zeros mean that acknowledged records are
/// lost.
///
/// # Errors
/// Fails if the active segment cannot be read or truncated.
#[doc(hidden)]
pub fn trim_live_copy(dir: &Path) -> io::Result<()> {
    let bases = segments_of(&FileDisk.list(dir)?).into_iter();
    let last = segment_path(dir, bases.max().unwrap_or_default(), SegmentFile::Log);
    // Without marks, the copy is of a closed log or has lost its end. Recovery tells which.
    if !last.exists() || identity_in_marks(&FileDisk.open(&last, OpenMode::ReadDirect)?)?.is_none()
    {
        return Ok(());
    }
    // This optional file may have been copied after the segment.
    let _ = fs::remove_file(dir.join(KNOWN_END_NAME));
    let Err(RecoveryError::Corrupt {
        segment, position, ..
    }) = Remains::read(dir, DirectoryId::UNDEFINED)
    else {
        return Ok(());
    };
    let file = File::options().read(true).write(true).open(&segment)?;
    if segment == last && is_partly_unwritten(&file, position)? {
        file.set_len(position)?;
        file.sync_all()?;
    }
    Ok(())
}

/// Returns whether a sector of the batch at `position` has only zeros from the batch's start on.
fn is_partly_unwritten(file: &File, position: u64) -> io::Result<bool> {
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
