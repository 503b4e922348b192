//! Reserves disk space for state files, so that votes and new epochs can be stored on a full disk.
//!
//! A full disk is not fatal. The active segment already has its space, and no acknowledged record
//! depends on a new segment or vote, so those writes can be retried later. A restart reuses blocks
//! that the node owns (`log/in_place.rs`), and this module reserves 1 MiB for small files.
//!
//! When a write runs out of space, the file's standby is used if it has one (`standby.rs`).
//! Otherwise the reserve file is deleted, the write is retried, and the reserve is recreated as
//! large as possible. That fails if another process takes the freed space first. If the reserve is
//! gone, the space reserved for the next snapshot is used.
//!
//! Running out of space is fatal only for a write group, because the file system had already
//! allocated its blocks. Copy-on-write breaks that guarantee, so on btrfs it must be disabled for
//! the directory.

use crate::disk::dir_mutex::{DirGuard, DirMutex};
use crate::disk::replace::{is_no_room, replace_file, write_and_fsync};
use crate::disk::{Disk, DiskFile, OpenMode, none_if_not_found, standby, write_all};
use crate::segment::BLOCK_BYTES;
use std::io;
use std::path::Path;

/// The file that reserves disk space for state files.
pub(crate) const SPACE_RESERVE_FILE_NAME: &str = "space.reserve";

/// The file that reserves disk space for the next snapshot.
pub(crate) const SNAPSHOT_RESERVE_FILE_NAME: &str = "snapshot.reserve.tmp";

/// The length of the file that reserves disk space for state files. A state file and its directory
/// entry need up to three blocks, but copy-on-write file systems (btrfs) briefly need several times
/// that.
pub(crate) const RESERVE_FILE_BYTES: usize = 64 * 1024;

/// The total space allocated to the `space.reserve` file, including blocks past its end. XFS cannot
/// create a file unless a few hundred KiB are free.
const RESERVE_ALLOCATION_BYTES: u64 = 1 << 20;

/// The per-directory lock that stops threads writing votes and segments from racing for the last
/// free space.
static RESERVE_LOCK: DirMutex = DirMutex::new();

/// Acquires the lock on the reserved disk space of `dir`.
pub(crate) fn lock_reserved_space(dir: &Path) -> DirGuard<'_> {
    RESERVE_LOCK.lock(dir)
}

/// Atomically replaces the file `name`, using reserved space if the disk is full.
///
/// # Errors
/// See [`replace_file`]. The old file is untouched if space runs out.
pub(crate) fn write_file_atomically<D: Disk>(
    disk: &D,
    dir: &Path,
    name: &str,
    content: &[u8],
) -> io::Result<()> {
    let path = dir.join(name);
    match replace_file(disk, &path, |temporary| {
        write_and_fsync(disk, temporary, content)
    }) {
        Ok(()) => {
            standby::reserve_space(disk, dir, name, content.len() as u64);
            return Ok(());
        }
        Err(error) if is_no_room(&error) => {}
        Err(error) => return Err(error),
    }
    if standby::replace_via_standby_file(disk, dir, name, content)? {
        return Ok(());
    }
    let _alone = lock_reserved_space(dir);
    replace_file(disk, &path, |temporary| {
        // The thread that took the room may have given it back.
        let mut written = write_and_fsync(disk, temporary, content);
        for kept in [SPACE_RESERVE_FILE_NAME, SNAPSHOT_RESERVE_FILE_NAME] {
            let is_needed = written.as_ref().is_err_and(is_no_room);
            if is_needed && none_if_not_found(disk.remove(&dir.join(kept)))?.is_some() {
                written = write_and_fsync(disk, temporary, content);
            }
        }
        written
    })?;
    // If this fails, the next write that needs the reserve reports the full disk.
    let _ = create_reserve_file(disk, dir);
    Ok(())
}

/// Overwrites a file in place, which needs no free space, and returns it unflushed. `content` must
/// have the same length and fit in one sector. A missing file is created durably instead.
pub(crate) fn overwrite_file<D: Disk>(
    disk: &D,
    dir: &Path,
    name: &str,
    content: &[u8],
) -> io::Result<Option<D::File>> {
    let file = none_if_not_found(disk.open(&dir.join(name), OpenMode::Update))?;
    match &file {
        Some(file) => write_all(file, content, 0)?,
        None => write_file_atomically(disk, dir, name, content)?,
    }
    Ok(file)
}

/// Creates the file that reserves disk space for state files, or restores it to full size.
///
/// # Errors
/// Returns any I/O error. After `StorageFull`, the file is as large as would fit.
pub(crate) fn create_reserve_file<D: Disk>(disk: &D, dir: &Path) -> io::Result<()> {
    let path = dir.join(SPACE_RESERVE_FILE_NAME);
    if none_if_not_found(disk.file_bytes(&path))? != Some(RESERVE_FILE_BYTES as u64) {
        write_largest_fitting_reserve(disk, &path)?;
    }
    let file = disk.open(&path, OpenMode::Update)?;
    // In steps, so that it gets as much as there is.
    let sizes = (0..=RESERVE_ALLOCATION_BYTES).step_by(2 * RESERVE_FILE_BYTES);
    match sizes.skip(1).try_for_each(|bytes| file.reserve_room(bytes)) {
        Err(error) if is_no_room(&error) => Ok(()),
        allocated => allocated,
    }
}

fn write_largest_fitting_reserve<D: Disk>(disk: &D, path: &Path) -> io::Result<()> {
    let made = write_incompressible_file(disk, path, RESERVE_FILE_BYTES);
    let mut bytes = RESERVE_FILE_BYTES;
    let mut smaller = made.as_ref().is_err_and(is_no_room);
    while smaller && bytes > BLOCK_BYTES {
        bytes /= 2;
        smaller = write_incompressible_file(disk, path, bytes).is_err();
    }
    made
}

/// Writes pseudo-random bytes, because some file systems and disks compress zeros and repetitions.
fn write_incompressible_file<D: Disk>(disk: &D, path: &Path, bytes: usize) -> io::Result<()> {
    let file = disk.open(path, OpenMode::Create)?;
    let mut word = 1_u64;
    let mut content = Vec::with_capacity(bytes);
    while content.len() < bytes {
        word = word.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        content.extend_from_slice(&word.to_le_bytes());
    }
    write_all(&file, &content, 0)?;
    file.sync_all()
}

/// Frees the reserved disk space by deleting `space.reserve`. Returns whether the file existed.
///
/// # Errors
/// Returns any I/O error.
pub(crate) fn release_reserved_space<D: Disk>(disk: &D, dir: &Path) -> io::Result<bool> {
    Ok(none_if_not_found(disk.remove(&dir.join(SPACE_RESERVE_FILE_NAME)))?.is_some())
}
