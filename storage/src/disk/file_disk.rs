//! The real disk: files of the operating system. The log writer's groups go to the same file
//! descriptors through the ring; everything else comes through here, on a background thread.

use crate::disk::data_dir::{direct_io_alignment, is_supported_alignment};
use crate::disk::deleted_files::retry_after_freeing_files;
use crate::disk::{Disk, DiskFile, OpenMode};
use quorate_ring::ReadOnlyMmap;
use rustix::fs::{
    Advice, CWD, FallocateFlags, OFlags, RenameFlags, fadvise, fcntl_getfl, fcntl_setfl,
};
use rustix::io::{Errno, retry_on_intr};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;

/// The error from `open` when the file system does not support `O_DIRECT`.
const DIRECT_IO_UNSUPPORTED_ERRNO: Option<Errno> = Some(Errno::INVAL);

/// The mode of new files: no access for other users, and group access subject to the umask.
pub(crate) const FILE_MODE: u32 = 0o660;

/// The [`Disk`] backed by the real file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct FileDisk;

/// An open file. Cloning shares the descriptor.
#[derive(Clone, Debug)]
pub struct LogFile {
    fd: Arc<OwnedFd>,
}

impl LogFile {
    /// Returns the shared file descriptor, for I/O through a ring.
    #[must_use]
    pub fn fd(&self) -> &Arc<OwnedFd> {
        &self.fd
    }
}

impl Disk for FileDisk {
    type File = LogFile;

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        if dir.is_dir() {
            return Ok(());
        }
        std::fs::create_dir_all(dir)?;
        // The new directory's own name is an entry of its parent.
        match dir.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => self.sync_dir(parent),
            _ => self.sync_dir(Path::new(".")),
        }
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in retry_after_freeing_files(|| std::fs::read_dir(dir))? {
            let entry = entry?;
            if !entry.file_type()?.is_dir()
                && let Ok(name) = entry.file_name().into_string()
            {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<LogFile> {
        let mut options = OpenOptions::new();
        options.read(true);
        match mode {
            OpenMode::Read | OpenMode::ReadDirect => {}
            OpenMode::Direct | OpenMode::Update => {
                options.write(true);
            }
            OpenMode::Create | OpenMode::CreateDirect => {
                options
                    .write(true)
                    .create(true)
                    .truncate(true)
                    .mode(FILE_MODE);
            }
        }
        if mode.is_direct() {
            options.custom_flags(libc::O_DIRECT);
        }
        let file = match open_retrying_if_unlinked(&options, path) {
            Err(error)
                if mode.is_direct()
                    && Errno::from_io_error(&error) == DIRECT_IO_UNSUPPORTED_ERRNO =>
            {
                open_retrying_if_unlinked(options.custom_flags(0), path)?
            }
            opened => opened?,
        };
        if mode.is_direct()
            && direct_io_alignment(&file).is_ok_and(|bytes| !is_supported_alignment(bytes))
        {
            fcntl_setfl(&file, fcntl_getfl(&file)? - OFlags::DIRECT)?;
        }
        let fd = Arc::new(OwnedFd::from(file));
        Ok(LogFile { fd })
    }

    fn file_bytes(&self, path: &Path) -> io::Result<u64> {
        Ok(std::fs::metadata(path)?.len())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        retry_after_freeing_files(|| std::fs::rename(from, to))
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        match rustix::fs::renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE) {
            Err(Errno::INVAL) => Err(io::ErrorKind::Unsupported.into()),
            exchanged => Ok(exchanged?),
        }
    }

    fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::hard_link(from, to)
    }

    fn free_bytes(&self, dir: &Path) -> Option<u64> {
        // Some FUSE file systems report zero for all sizes.
        let volume = rustix::fs::statvfs(dir)
            .ok()
            .filter(|volume| volume.f_blocks > 0)?;
        Some(volume.f_bavail.saturating_mul(volume.f_frsize))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        match retry_after_freeing_files(|| File::open(dir))?.sync_all() {
            // Shared folders of virtual machines have no fsync for directories. Each file system
            // that a node takes without log.dirs.any.file.system has one.
            Err(error) if Errno::from_io_error(&error) == Some(Errno::INVAL) => Ok(()),
            synced => synced,
        }
    }

    fn unique_id(&self) -> io::Result<[u8; 16]> {
        let mut id = [0; 16];
        getrandom::fill(&mut id)?;
        Ok(id)
    }
}

/// Opens a file, and repeats the lookup if the file was deleted meanwhile.
///
/// A thread can be preempted inside `open`, after the lookup but before the file counts as open.
/// `deleted_files.rs` may truncate the file during that time, which would look like corruption.
fn open_retrying_if_unlinked(options: &OpenOptions, path: &Path) -> io::Result<File> {
    retry_after_freeing_files(|| {
        let file = options.open(path)?;
        if file.metadata().is_ok_and(|found| found.nlink() == 0) {
            return options.open(path);
        }
        Ok(file)
    })
}

/// Calls `fallocate` and returns whether the file system supports it.
fn fallocate(fd: &OwnedFd, flags: FallocateFlags, bytes: u64) -> io::Result<bool> {
    let allocate = || rustix::fs::fallocate(fd, flags, 0, bytes);
    retry_after_freeing_files(|| match retry_on_intr(allocate) {
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => Ok(false),
        outcome => Ok(outcome.map(|()| true)?),
    })
}

impl DiskFile for LogFile {
    fn len(&self) -> io::Result<u64> {
        let stat = rustix::fs::fstat(&*self.fd)?;
        u64::try_from(stat.st_size).map_err(|_| io::Error::from(io::ErrorKind::InvalidData))
    }

    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        Ok(rustix::io::pread(&*self.fd, buf, pos)?)
    }

    fn write_at(&self, buf: &[u8], pos: u64) -> io::Result<usize> {
        retry_after_freeing_files(|| Ok(rustix::io::pwrite(&*self.fd, buf, pos)?))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        Ok(retry_on_intr(|| rustix::fs::ftruncate(&*self.fd, len))?)
    }

    fn reserve_room(&self, bytes: u64) -> io::Result<()> {
        fallocate(&self.fd, FallocateFlags::KEEP_SIZE, bytes).map(drop)
    }

    fn map(&self, start: u64, bytes: usize) -> Option<ReadOnlyMmap> {
        // A file for direct reads must show the bytes of the disk.
        if fcntl_getfl(&*self.fd).ok()?.contains(OFlags::DIRECT) {
            fadvise(&*self.fd, start, None, Advice::DontNeed).ok()?;
        }
        ReadOnlyMmap::map_immutable_range(&self.fd, start, bytes).ok()
    }

    fn allocate(&self, bytes: u64) -> io::Result<bool> {
        fallocate(&self.fd, FallocateFlags::empty(), bytes)
    }

    fn first_unwritten_position(&self) -> Option<u64> {
        rustix::fs::seek(&*self.fd, rustix::fs::SeekFrom::Hole(0)).ok()
    }

    fn sync_data(&self) -> io::Result<()> {
        // An interrupted flush is final too: it may have taken note of an error that the next one
        // does not report.
        Ok(rustix::fs::fdatasync(&*self.fd)?)
    }

    fn sync_all(&self) -> io::Result<()> {
        Ok(rustix::fs::fsync(&*self.fd)?)
    }
}
