//! File system traits, which let the simulator run the storage code on a faulty in-memory disk.
//!
//! Storage assumes that data covered by a completed flush is durable (D1), and that after a crash
//! each sector of an unflushed write is old or new while other sectors are untouched (D2).

pub(crate) mod data_dir;
pub(crate) mod deleted_files;
pub(crate) mod dir_mutex;
pub(crate) mod file_disk;
pub(crate) mod replace;
pub(crate) mod reserve;
pub mod sim_disk;
pub(crate) mod standby;
pub(crate) mod trial_dir;

use std::path::Path;
use std::{fmt, io};

/// How [`Disk::open`] opens a file.
///
/// If the file system lacks `O_DIRECT`, the direct modes fall back to buffered I/O, which a flush
/// also makes durable. Only trial (non-production) clusters run on such a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Opens an existing file for buffered reads.
    Read,
    /// Opens an existing file for direct reads, which bypass the page cache.
    ReadDirect,
    /// Creates or truncates a file for buffered reads and writes.
    Create,
    /// Opens an existing file for buffered reads and writes.
    Update,
    /// Opens an existing file for direct reads and writes.
    Direct,
    /// Creates or truncates a file for direct reads and writes.
    CreateDirect,
}

impl OpenMode {
    /// Returns whether the file bypasses the page cache: positions, lengths and memory must be
    /// aligned.
    #[must_use]
    pub fn is_direct(self) -> bool {
        matches!(self, Self::ReadDirect | Self::Direct | Self::CreateDirect)
    }
}

/// A cloneable handle to a file system. All operations block, so they must not run on an event
/// loop.
pub trait Disk: Clone + Send + Sync + 'static {
    /// An open file.
    type File: DiskFile;

    /// Creates `dir` and its parents; no error if it exists.
    ///
    /// # Errors
    /// Returns any I/O error.
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;

    /// Returns the names of the files in `dir`, sorted. Directories are left out.
    ///
    /// # Errors
    /// Returns any I/O error; `NotFound` if there is no such directory.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;

    /// Opens a file.
    ///
    /// # Errors
    /// Returns any I/O error; `NotFound` if the mode asks for an existing file.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Self::File>;

    /// Returns the length of a file in bytes, without opening it where that is possible.
    ///
    /// # Errors
    /// Returns any I/O error; `NotFound` if there is no such file.
    fn file_bytes(&self, path: &Path) -> io::Result<u64> {
        self.open(path, OpenMode::Read)?.len()
    }

    /// Gives `from` the name `to` in the same directory, replacing a file of that name. Atomic;
    /// durable after [`Disk::sync_dir`].
    ///
    /// # Errors
    /// Returns any I/O error.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Atomically exchanges the names of two files in the same directory. The exchange is durable
    /// after [`Disk::sync_dir`].
    ///
    /// # Errors
    /// Returns any I/O error, or `Unsupported` if the file system cannot exchange files.
    fn exchange(&self, _one: &Path, _other: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Gives the file `from` the second name `to` in the same directory. The name is durable after
    /// [`Disk::sync_dir`].
    ///
    /// # Errors
    /// Returns any I/O error, `AlreadyExists`, or `Unsupported` if the disk has no hard links.
    fn hard_link(&self, _from: &Path, _to: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Returns the free space of the volume that holds the given directory, if it is known.
    fn free_bytes(&self, _dir: &Path) -> Option<u64> {
        None
    }

    /// Removes a file. Durable after [`Disk::sync_dir`].
    ///
    /// # Errors
    /// Returns any I/O error.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Makes creations, renames and removals in `dir` durable.
    ///
    /// # Errors
    /// Returns any I/O error. A failed flush must not be retried.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Generates a unique, unpredictable 16-byte ID.
    ///
    /// # Errors
    /// Fails if the random source fails.
    fn unique_id(&self) -> io::Result<[u8; 16]>;
}

/// An open file of a [`Disk`]. Positions and lengths in bytes.
pub trait DiskFile: Send + Sync + fmt::Debug + 'static {
    /// Returns the length of the file.
    ///
    /// # Errors
    /// Returns any I/O error.
    fn len(&self) -> io::Result<u64>;

    /// Returns whether the file has no bytes.
    ///
    /// # Errors
    /// As [`DiskFile::len`].
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Reads at `pos`; may give fewer bytes than asked, 0 only at the end of the file.
    ///
    /// # Errors
    /// Returns any I/O error; `Interrupted` may be tried again.
    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize>;

    /// Writes at `pos`; may take fewer bytes than given.
    ///
    /// # Errors
    /// Returns any I/O error; `Interrupted` may be tried again.
    fn write_at(&self, buf: &[u8], pos: u64) -> io::Result<usize>;

    /// Cuts or extends (with zeros) the file to `len`.
    ///
    /// # Errors
    /// Returns any I/O error.
    fn set_len(&self, len: u64) -> io::Result<()>;

    /// Allocates space for the first `bytes` without changing the file's length or content. Does
    /// nothing if unsupported.
    ///
    /// # Errors
    /// Returns any I/O error, including `StorageFull` and `QuotaExceeded`.
    fn reserve_room(&self, bytes: u64) -> io::Result<()>;

    /// Memory-maps part of an immutable file. On `None`, the caller falls back to reads, which also
    /// report bad blocks.
    fn map(&self, _start: u64, _bytes: usize) -> Option<quorate_ring::ReadOnlyMmap> {
        None
    }

    /// Extends the file to `bytes` with space that reads as zeros, without writing it. Returns
    /// false if the file system cannot do that.
    ///
    /// # Errors
    /// As [`Self::reserve_room`].
    fn allocate(&self, _bytes: u64) -> io::Result<bool> {
        Ok(false)
    }

    /// Returns the position of the first never-written byte, if known.
    fn first_unwritten_position(&self) -> Option<u64> {
        None
    }

    /// Flushes the content and the metadata needed to read it (fdatasync).
    ///
    /// # Errors
    /// Returns any I/O error. A failed flush must not be retried.
    fn sync_data(&self) -> io::Result<()>;

    /// Makes content and metadata durable (fsync).
    ///
    /// # Errors
    /// As [`DiskFile::sync_data`].
    fn sync_all(&self) -> io::Result<()>;
}

/// The retry limit for interrupted or short I/O. It only prevents endless loops, as one or two
/// retries normally suffice.
const IO_ATTEMPTS_MAX: usize = 64;

/// Returns whether a failed read or write (never a flush) may simply be done again.
pub(crate) fn is_retriable(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::Interrupted | io::ErrorKind::WouldBlock
    )
}

/// Writes all of `buf`, aligned to whole blocks, at `pos`. A short or interrupted write is done
/// again from the start: continuing in the middle of a block is not possible with O_DIRECT.
///
/// # Errors
/// The first error that is not an interruption; `WriteZero` if the file takes only a part each
/// time.
pub(crate) fn write_blocks(file: &impl DiskFile, buf: &[u8], pos: u64) -> io::Result<()> {
    for _ in 0..IO_ATTEMPTS_MAX {
        match file.write_at(buf, pos) {
            Ok(written) if written == buf.len() => return Ok(()),
            Ok(_) => {}
            Err(error) if is_retriable(&error) => {}
            Err(error) => return Err(error),
        }
    }
    Err(io::Error::from(io::ErrorKind::WriteZero))
}

/// Writes all of `buf` at `pos` to a buffered file, continuing after short writes.
///
/// # Errors
/// As [`write_blocks`].
pub(crate) fn write_all(file: &impl DiskFile, mut buf: &[u8], mut pos: u64) -> io::Result<()> {
    let mut idle = 0;
    while !buf.is_empty() {
        let written = match file.write_at(buf, pos) {
            Ok(written) => written,
            Err(error) if is_retriable(&error) => 0,
            Err(error) => return Err(error),
        };
        idle = if written == 0 { idle + 1 } else { 0 };
        if idle == IO_ATTEMPTS_MAX {
            return Err(io::Error::from(io::ErrorKind::WriteZero));
        }
        buf = &buf[written..];
        pos += written as u64;
    }
    Ok(())
}

/// Reads at `pos` until `buf` is full or the file ends, and returns the byte count.
///
/// # Errors
/// Returns the first error that is not an interruption.
pub(crate) fn read_full(file: &impl DiskFile, buf: &mut [u8], pos: u64) -> io::Result<usize> {
    let mut filled = 0;
    let mut idle = 0;
    while filled < buf.len() {
        match file.read_at(&mut buf[filled..], pos + filled as u64) {
            Ok(0) => break,
            Ok(count) => {
                filled += count;
                idle = 0;
            }
            Err(error) if is_retriable(&error) && idle < IO_ATTEMPTS_MAX => idle += 1,
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

/// Returns the whole content of a small file, at most `max` bytes of it.
///
/// # Errors
/// Returns any I/O error; `FileTooLarge` if the file is longer than `max`.
pub(crate) fn read_file<D: Disk>(disk: &D, path: &Path, max: usize) -> io::Result<Vec<u8>> {
    let file = disk.open(path, OpenMode::Read)?;
    let len = usize::try_from(file.len()?).unwrap_or(usize::MAX);
    if len > max {
        return Err(io::Error::from(io::ErrorKind::FileTooLarge));
    }
    let mut content = vec![0; len];
    let filled = read_full(&file, &mut content, 0)?;
    content.truncate(filled);
    Ok(content)
}

/// Converts a `NotFound` error into `None`.
///
/// # Errors
/// Passes all other errors through.
pub(crate) fn none_if_not_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}
