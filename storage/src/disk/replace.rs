//! Replaces a small file durably.

use crate::disk::{Disk, DiskFile, OpenMode, write_all};
use crate::segment::TEMPORARY_SUFFIX;
use std::io;
use std::path::Path;

/// Atomically replaces the file at `path`, so that a crash leaves either the old or the new
/// content. `write` must create and fsync the given temporary file, as [`write_and_fsync`] does.
///
/// # Errors
/// Returns any I/O error. The old file is untouched if `write` fails.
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
/// Returns any I/O error.
pub fn write_and_fsync<D: Disk>(disk: &D, path: &Path, content: &[u8]) -> io::Result<()> {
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

/// Returns whether `error` means a full disk, an exceeded quota or the file size limit
/// (`RLIMIT_FSIZE`).
#[must_use]
pub fn is_no_room(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::FileTooLarge
    )
}
