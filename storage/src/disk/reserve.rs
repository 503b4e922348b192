//! Room that is kept back for the small files: on a disk that others have filled, a vote and the
//! start of an epoch still become durable.
//!
//! The reserve is a file. Where a small file finds no room, the reserve is removed, the file is
//! written, and the reserve is made again, as large as there is room for. So a node goes on voting
//! on a full disk until somebody takes that room away in between, and then as soon as there is room
//! again. If the reserve is gone, a small file takes the room of the next snapshot.

use crate::disk::dir_mutex::{DirGuard, DirMutex};
use crate::disk::replace::{is_no_room, replace_file, write_synced};
use crate::disk::{Disk, DiskFile, OpenMode, found, write_all};
use crate::segment::BLOCK_BYTES;
use std::io;
use std::path::Path;

/// Name of the reserve.
pub(crate) const RESERVE_NAME: &str = "space.reserve";

/// Name of the room for the next snapshot.
pub(crate) const SNAPSHOT_ROOM_NAME: &str = "snapshot.reserve.tmp";

/// Size of the reserve. A small file takes a block or two, its name may take one more; file
/// systems that never write in place (btrfs) need several times as much for a moment.
pub(crate) const RESERVE_BYTES: usize = 64 * 1024;

/// The reserve also keeps blocks after its end, up to this size. XFS creates no file unless a few
/// hundred KiB are free.
const ALLOCATED_BYTES: u64 = 1 << 20;

/// Held by whoever needs the room of the reserve, or all that there is: threads that write votes
/// and segments side by side would take it from each other.
static ROOM: DirMutex = DirMutex::new();

/// Waits until nobody else is after the last room.
pub(crate) fn lock(dir: &Path) -> DirGuard<'_> {
    ROOM.lock(dir)
}

/// Replaces the file `name` in `dir` by `content`. On a full disk it takes the room that was kept
/// back for that.
///
/// # Errors
/// As [`replace_file`]. The old file is untouched if there is no room.
pub(crate) fn write_file_atomically<D: Disk>(
    disk: &D,
    dir: &Path,
    name: &str,
    content: &[u8],
) -> io::Result<()> {
    let mut alone = None;
    replace_file(disk, &dir.join(name), |temporary| {
        let mut written = write_synced(disk, temporary, content);
        if written.as_ref().is_err_and(is_no_room) {
            alone = Some(lock(dir));
            // The thread that took the room may have given it back.
            written = write_synced(disk, temporary, content);
        }
        for kept in [RESERVE_NAME, SNAPSHOT_ROOM_NAME] {
            let is_needed = written.as_ref().is_err_and(is_no_room);
            if is_needed && found(disk.remove(&dir.join(kept)))?.is_some() {
                written = write_synced(disk, temporary, content);
            }
        }
        written
    })?;
    if alone.is_some() {
        // Without it the next file may find no room, which is told then.
        let _ = make(disk, dir);
    }
    Ok(())
}

/// Overwrites the file `name` in `dir` with `content`, which is as long and fits into one sector.
/// That needs no new room. Returns the file, which is not flushed. If there is no such file yet, it
/// is made durably.
pub(crate) fn overwrite_file<D: Disk>(
    disk: &D,
    dir: &Path,
    name: &str,
    content: &[u8],
) -> io::Result<Option<D::File>> {
    let file = found(disk.open(&dir.join(name), OpenMode::Update))?;
    match &file {
        Some(file) => write_all(file, content, 0)?,
        None => write_file_atomically(disk, dir, name, content)?,
    }
    Ok(file)
}

/// Makes the reserve, if it is not there as a whole.
///
/// # Errors
/// What the file system says; `StorageFull` if there is no room for it. It is then as large as
/// there is room for.
pub(crate) fn make<D: Disk>(disk: &D, dir: &Path) -> io::Result<()> {
    let path = dir.join(RESERVE_NAME);
    if found(disk.file_bytes(&path))? != Some(RESERVE_BYTES as u64) {
        write_largest(disk, &path)?;
    }
    let file = disk.open(&path, OpenMode::Update)?;
    // In steps, so that it gets as much as there is.
    let sizes = (0..=ALLOCATED_BYTES).step_by(2 * RESERVE_BYTES);
    match sizes.skip(1).try_for_each(|bytes| file.reserve_room(bytes)) {
        Err(error) if is_no_room(&error) => Ok(()),
        allocated => allocated,
    }
}

fn write_largest<D: Disk>(disk: &D, path: &Path) -> io::Result<()> {
    let made = write(disk, path, RESERVE_BYTES);
    let mut bytes = RESERVE_BYTES;
    let mut smaller = made.as_ref().is_err_and(is_no_room);
    while smaller && bytes > BLOCK_BYTES {
        bytes /= 2;
        smaller = write(disk, path, bytes).is_err();
    }
    made
}

/// Not random and not zeros: some file systems and disks store neither zeros nor repetitions.
fn write<D: Disk>(disk: &D, path: &Path, bytes: usize) -> io::Result<()> {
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

/// Gives the room of the reserve back. Whether there was any.
///
/// # Errors
/// What the file system says.
pub(crate) fn release<D: Disk>(disk: &D, dir: &Path) -> io::Result<bool> {
    Ok(found(disk.remove(&dir.join(RESERVE_NAME)))?.is_some())
}
