//! Checks that a real directory's file system can hold a log, and locks it against other processes.

use crate::disk::none_if_not_found;
use crate::disk::replace::is_no_room;
use crate::segment::BLOCK_BYTES;
use quorate_ring::AlignedBuf;
use rustix::fs::{AtFlags, FlockOperation, IFlags, StatxFlags};
use rustix::io::{Errno, retry_on_intr};
use std::fs::{File, OpenOptions};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::{fmt, io};

const PROBE_FILE_NAME: &str = ".quorate_probe";
const LOCK_FILE_NAME: &str = ".lock";

/// A directory that can hold a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataDir {
    /// The direct I/O alignment reported by the kernel, at most [`BLOCK_BYTES`].
    pub alignment: u32,
    /// Kind of file system.
    pub fs_kind: FsKind,
}

/// Kind of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FsKind {
    /// ext2, ext3 or ext4, which share a magic number.
    Ext4,
    /// XFS.
    Xfs,
    /// F2FS.
    F2fs,
    /// btrfs, which is accepted as durable only with copy-on-write disabled.
    Btrfs,
    /// tmpfs, an in-memory file system.
    Tmpfs,
    /// ramfs, an in-memory file system.
    Ramfs,
    /// A layer over another file system, as in a container.
    Overlay,
    /// NFS, a network file system.
    Nfs,
    /// A FUSE (user-space) file system.
    Fuse,
    /// ZFS.
    Zfs,
    /// bcachefs.
    Bcachefs,
    /// Any other file system, identified by its `statfs` magic number.
    Other(u64),
}

impl FsKind {
    /// Returns the kind of file system that `dir` is on.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn detect_for_dir(dir: &Path) -> io::Result<Self> {
        let stat = retry_on_intr(|| rustix::fs::statfs(dir))?;
        // The number has 32 bits; the kernel's type for it is wider and signed.
        Ok(Self::from_statfs_magic((stat.f_type as u64) & 0xffff_ffff))
    }

    /// Returns whether a write lease proves that nobody else uses a file. A lease on overlayfs
    /// misses users of the underlying file, and one on a shared file system can miss other hosts.
    #[must_use]
    pub fn has_reliable_file_leases(self) -> bool {
        matches!(
            self,
            Self::Ext4 | Self::Xfs | Self::F2fs | Self::Btrfs | Self::Tmpfs
        )
    }

    fn from_statfs_magic(magic: u64) -> Self {
        match magic {
            0xef53 => Self::Ext4,
            0x5846_5342 => Self::Xfs,
            0xf2f5_2010 => Self::F2fs,
            0x9123_683e => Self::Btrfs,
            0x0102_1994 => Self::Tmpfs,
            0x8584_58f6 => Self::Ramfs,
            0x794c_7630 => Self::Overlay,
            0x6969 => Self::Nfs,
            0x6573_5546 => Self::Fuse,
            0x2fc1_2fc1 => Self::Zfs,
            0xca45_1a4e => Self::Bcachefs,
            other => Self::Other(other),
        }
    }

    /// Returns whether the file system is known to honour flushes and overwrite sectors atomically.
    fn is_durable(self) -> bool {
        matches!(self, Self::Ext4 | Self::Xfs | Self::F2fs | Self::Btrfs)
    }
}

impl fmt::Display for FsKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ext4 => "ext4",
            Self::Xfs => "xfs",
            Self::F2fs => "f2fs",
            Self::Btrfs => "btrfs",
            Self::Tmpfs => "tmpfs",
            Self::Ramfs => "ramfs",
            Self::Overlay => "overlayfs",
            Self::Nfs => "nfs",
            Self::Fuse => "fuse",
            Self::Zfs => "zfs",
            Self::Bcachefs => "bcachefs",
            Self::Other(magic) => return write!(f, "unknown (statfs says {magic:#x})"),
        })
    }
}

/// Why a directory can't hold a log. Nothing in it was changed.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// The file system is not known to keep data durable after an fsync.
    #[error(
        "{} is on file system {kind}, which is not known to keep data after an fsync{}. Use a \
         directory on ext4, xfs or f2fs. To accept the risk, set log.dirs.any.file.system=true",
        dir.display(), if *kind == FsKind::Overlay { " if it is mounted as volatile" } else { "" }
    )]
    NotDurable {
        /// The directory.
        dir: PathBuf,
        /// The directory's file system.
        kind: FsKind,
    },
    /// btrfs with copy-on-write.
    #[error(
        "{} is on btrfs with copy-on-write. Disable copy-on-write with `chattr +C` on the empty \
         directory, or use a directory on ext4, xfs or f2fs. To accept the risk, set \
         log.dirs.any.file.system=true", dir.display()
    )]
    CopyOnWrite {
        /// The directory.
        dir: PathBuf,
    },
    /// Direct I/O is not possible.
    #[error(
        "{} is on file system {kind} without direct I/O (O_DIRECT), which the log needs. Use a \
         directory on ext4, xfs or f2fs",
        dir.display()
    )]
    NoDirectIo {
        /// The directory.
        dir: PathBuf,
        /// The directory's file system.
        kind: FsKind,
    },
    /// Direct I/O needs larger blocks than the log writes.
    #[error(
        "{} needs direct I/O aligned to {alignment} bytes, but the log writes blocks of 4096 \
         bytes. Use a disk with smaller sectors",
        dir.display()
    )]
    Alignment {
        /// The directory.
        dir: PathBuf,
        /// The alignment that the kernel requires, in bytes.
        alignment: u32,
    },
    /// An I/O error occurred while probing the directory.
    #[error("cannot {what} in {}: {source}", dir.display())]
    Io {
        /// The directory.
        dir: PathBuf,
        /// The operation that failed.
        what: &'static str,
        /// The underlying I/O error.
        source: io::Error,
    },
}

/// Checks that `dir` is on a durable file system that supports direct I/O in 4096-byte blocks,
/// using a temporary probe file. A full disk is not an error here; the next write reports it.
///
/// # Errors
/// Returns the first unmet requirement.
pub fn check_data_dir(dir: &Path) -> Result<DataDir, DataDirError> {
    let failed = |what| {
        move |source| DataDirError::Io {
            dir: dir.to_path_buf(),
            what,
            source,
        }
    };
    let fs_kind = FsKind::detect_for_dir(dir).map_err(failed("determine the file system type"))?;
    if !fs_kind.is_durable() {
        return Err(DataDirError::NotDurable {
            dir: dir.to_path_buf(),
            kind: fs_kind,
        });
    }
    let path = dir.join(PROBE_FILE_NAME);
    let alignment = match probe_direct_io(dir, &path, fs_kind) {
        Err(DataDirError::Io { source, .. }) if is_no_room(&source) => Ok(BLOCK_BYTES as u32),
        probed => probed,
    };
    let removed = none_if_not_found(std::fs::remove_file(&path));
    let alignment = alignment?;
    removed.map_err(failed("remove the probe file"))?;
    Ok(DataDir { alignment, fs_kind })
}

fn probe_direct_io(dir: &Path, path: &Path, kind: FsKind) -> Result<u32, DataDirError> {
    let failed = |what| {
        move |source| DataDirError::Io {
            dir: dir.to_path_buf(),
            what,
            source,
        }
    };
    let no_direct_io = || DataDirError::NoDirectIo {
        dir: dir.to_path_buf(),
        kind,
    };
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(true);
    let opened = options.custom_flags(libc::O_DIRECT).open(path);
    let file = opened.map_err(|error| match error.raw_os_error() {
        Some(libc::EINVAL) => no_direct_io(),
        _ => failed("create a probe file")(error),
    })?;
    if kind == FsKind::Btrfs && is_copy_on_write(&file) {
        return Err(DataDirError::CopyOnWrite {
            dir: dir.to_path_buf(),
        });
    }
    let alignment =
        direct_io_alignment(&file).map_err(failed("read the alignment of direct I/O"))?;
    if alignment == 0 {
        return Err(no_direct_io());
    }
    if !is_supported_alignment(alignment) {
        return Err(DataDirError::Alignment {
            dir: dir.to_path_buf(),
            alignment,
        });
    }
    let block = AlignedBuf::zeroed(BLOCK_BYTES);
    file.write_all_at(&block, 0)
        .map_err(failed("write a block with direct I/O"))?;
    file.sync_all().map_err(failed("fsync a file"))?;
    Ok(alignment)
}

/// Returns whether direct I/O with this alignment can write the blocks of the log.
pub(super) fn is_supported_alignment(alignment: u32) -> bool {
    BLOCK_BYTES.is_multiple_of(alignment as usize)
}

/// Returns the direct I/O alignment for buffers and positions, or 0 if unsupported. Assumes one
/// block if the kernel does not report it, as on btrfs.
pub(super) fn direct_io_alignment(file: &File) -> io::Result<u32> {
    let wanted = StatxFlags::DIOALIGN;
    let stat = rustix::fs::statx(file, "", AtFlags::EMPTY_PATH, wanted)?;
    let is_known = stat.stx_mask & wanted.bits() != 0;
    if !is_known {
        return Ok(BLOCK_BYTES as u32);
    }
    if stat.stx_dio_offset_align == 0 {
        return Ok(0);
    }
    Ok(stat.stx_dio_mem_align.max(stat.stx_dio_offset_align))
}

fn is_copy_on_write(file: &File) -> bool {
    match rustix::fs::ioctl_getflags(file) {
        Ok(flags) => !flags.contains(IFlags::NOCOW),
        Err(_) => true,
    }
}

/// An exclusive directory lock, released on drop or process exit.
#[derive(Debug)]
pub struct DirLock {
    file: OwnedFd,
}

impl Drop for DirLock {
    /// Unlocks explicitly, because a forked child would otherwise hold the lock until its `exec`.
    fn drop(&mut self) {
        let _ = rustix::fs::flock(&self.file, FlockOperation::Unlock);
    }
}

/// Why a directory could not be locked.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// Another process holds the lock.
    #[error(
        "{} is in use by another process, which locks {}. Stop that process, or correct log.dirs",
        dir.display(), dir.join(LOCK_FILE_NAME).display()
    )]
    InUse {
        /// The directory.
        dir: PathBuf,
    },
    /// Another process has locked the same log through a different data directory.
    #[error(
        "{} is in use by another process: two data directories contain the same log. Correct the \
         mount or the symbolic link",
        dir.display()
    )]
    LogInUse {
        /// The directory.
        dir: PathBuf,
    },
    /// The lock file or the directory could not be opened or locked.
    #[error("cannot lock {}: {source}", path.display())]
    Io {
        /// The lock file or the directory.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
}

/// Locks `dir` with `flock` on its `.lock` file, so the lock ends with the process. The file's
/// content is irrelevant.
///
/// # Errors
/// Returns `InUse` immediately if the lock is held.
pub fn lock_dir(dir: &Path) -> Result<DirLock, LockError> {
    let path = dir.join(LOCK_FILE_NAME);
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(false);
    let file = match options.open(&path) {
        Ok(file) => OwnedFd::from(file),
        Err(source) => return Err(LockError::Io { path, source }),
    };
    let dir = dir.to_path_buf();
    lock(file, &path, LockError::InUse { dir })
}

/// Locks the log directory itself, in case several data directories lead to it.
///
/// # Errors
/// Returns `LogInUse` immediately if the lock is held.
pub fn lock_log_dir(dir: &Path) -> Result<DirLock, LockError> {
    let path = dir.to_path_buf();
    match File::open(dir) {
        Ok(opened) => lock(opened.into(), dir, LockError::LogInUse { dir: path }),
        Err(source) => Err(LockError::Io { path, source }),
    }
}

fn lock(file: OwnedFd, path: &Path, in_use: LockError) -> Result<DirLock, LockError> {
    let exclusive = FlockOperation::NonBlockingLockExclusive;
    match retry_on_intr(|| rustix::fs::flock(&file, exclusive)) {
        Ok(()) => Ok(DirLock { file }),
        Err(Errno::WOULDBLOCK) => Err(in_use),
        Err(error) => Err(LockError::Io {
            path: path.to_path_buf(),
            source: error.into(),
        }),
    }
}
