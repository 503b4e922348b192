//! A lenient directory check for trial clusters, which warns about missing durability instead of
//! failing. Production nodes use [`check_data_dir`].

use crate::disk::data_dir::{DataDir, DataDirError, FsKind, check_data_dir};
use crate::segment::BLOCK_BYTES;
use rustix::fs::{IFlags, Mode, OFlags};
use rustix::io::retry_on_intr;
use std::io;
use std::path::{Path, PathBuf};

/// A warning that a directory's file system does not guarantee durability.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{} is on {file_system}: after a crash of this machine, acknowledged records may be lost. To \
     keep them, use a directory on ext4, xfs or f2fs", dir.display()
)]
pub struct OnlyForTrials {
    /// The directory.
    pub dir: PathBuf,
    /// A human-readable description of the file system.
    pub file_system: String,
}

/// Checks `dir` like [`check_data_dir`], but returns durability problems as a warning.
///
/// # Errors
/// Fails if the directory is not writable.
pub fn check_trial_dir(dir: &Path) -> Result<(DataDir, Option<OnlyForTrials>), DataDirError> {
    let (fs_kind, file_system) = match check_data_dir(dir) {
        Ok(data_dir) => return Ok((data_dir, None)),
        Err(DataDirError::NotDurable { kind, .. }) if kind == FsKind::Overlay => (
            kind,
            format!("{kind}, whose data is deleted with the container"),
        ),
        Err(DataDirError::NotDurable { kind, .. }) => (kind, kind.to_string()),
        Err(DataDirError::NoDirectIo { kind, .. }) => (kind, format!("{kind} without direct I/O")),
        Err(DataDirError::Alignment { .. }) if let Ok(kind) = FsKind::detect_for_dir(dir) => {
            (kind, format!("{kind} with large sectors"))
        }
        Err(DataDirError::CopyOnWrite { .. }) => {
            let kind = FsKind::Btrfs;
            (kind, format!("{kind} with copy-on-write"))
        }
        Err(other) => return Err(other),
    };
    let data_dir = DataDir {
        alignment: BLOCK_BYTES as u32,
        fs_kind,
    };
    let dir = dir.to_path_buf();
    Ok((data_dir, Some(OnlyForTrials { dir, file_system })))
}

/// Disables btrfs copy-on-write for new files in `dir`. Does nothing on other file systems.
///
/// # Errors
/// Returns any I/O error.
pub fn switch_copy_on_write_off(dir: &Path) -> io::Result<()> {
    if FsKind::detect_for_dir(dir)? != FsKind::Btrfs {
        return Ok(());
    }
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let dir = retry_on_intr(|| rustix::fs::open(dir, flags, Mode::empty()))?;
    let attributes = rustix::fs::ioctl_getflags(&dir)?;
    Ok(rustix::fs::ioctl_setflags(
        &dir,
        attributes | IFlags::NOCOW,
    )?)
}
