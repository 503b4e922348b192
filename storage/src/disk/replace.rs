//! Replaces a small file durably.

use crate::disk::{Disk, DiskFile, OpenMode, write_all};
use crate::segment::TEMPORARY_SUFFIX;
use std::io;
use std::path::Path;

/// Replaces the file at `path`. After a crash it has the old or the new content, never a mixture.
/// `write` makes a temporary file and fsyncs it, as [`write_synced`] does.
///
/// # Errors
/// What the file system says. The old file is untouched if `write` has failed.
#[doc(hidden)]
pub fn replace_file<D: Disk>(
    disk: &D,
    path: &Path,
    write: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<()> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(TEMPORARY_SUFFIX);
    write(temporary.as_ref())?;
    disk.rename(temporary.as_ref(), path)?;
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
    disk.sync_dir(dir.unwrap_or(Path::new(".")))
}

/// Makes a file with this content, and fsyncs it.
///
/// # Errors
/// What the file system says.
#[doc(hidden)]
pub fn write_synced<D: Disk>(disk: &D, path: &Path, content: &[u8]) -> io::Result<()> {
    let write = || {
        let file = disk.open(path, OpenMode::Create)?;
        write_all(&file, content, 0)?;
        file.sync_all()
    };
    let written = write();
    if written.as_ref().is_err_and(is_no_room) {
        // Half a file only takes room.
        let _ = disk.remove(path);
    }
    written
}

/// Whether a call failed because there is no room: on the file system, for this user, or for this
/// process (RLIMIT_FSIZE).
#[must_use]
pub fn is_no_room(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::FileTooLarge
    )
}
