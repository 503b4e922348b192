//! Keeps deleted segments and snapshots open, so that their blocks can be freed in small steps.
//!
//! A file system frees all blocks of a file when its last name and descriptor are gone, and commits
//! wait for that, especially on a mount with `discard`. So `log/deletion.rs` opens a large file
//! before it unlinks it, and queues the descriptor here once the unlink is durable. A thread of the
//! node then truncates the file step by step. The kernel frees the rest if the process ends.
//!
//! Truncation destroys the data for everybody who still has the file. Each step therefore needs
//! proof that the file has no hard link, and is neither open nor mapped elsewhere. That covers the
//! node's own reads, because the queued descriptor is shared with none of them. A file in use is
//! tried again a few times. Without proof it is just closed, which is always safe.
//!
//! Queued files must not make anything else fail. Their number is limited, and all are closed when
//! free space is short. Free space does not show a user's quota and can vanish at any time, so an
//! operation that runs out of space or descriptors also closes them, and is then retried.
//! `FileDisk` has no state, which is why the queues are registered in a process-wide list.

use quorate_ring::is_open_elsewhere;
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};
use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::mpsc::SyncSender;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// The smallest step. Files up to this size are not queued.
const TRUNCATE_STEP_BYTES_MIN: u64 = 1 << 20;

/// Each step frees at least the backlog divided by this number, so that a growing backlog speeds
/// up the freeing until it matches the rate of deletion.
const TRUNCATE_STEPS_PER_BACKLOG: u64 = 256;

/// Space is short if less than this is free, plus twice the backlog.
const LOW_DISK_SPACE_THRESHOLD_BYTES: u64 = 512 << 20;

/// The number of times that a file may be found in use before it is closed.
const IN_USE_ATTEMPTS_MAX: u32 = 32;

/// The queues of all nodes in this process.
static DELETION_QUEUES: Mutex<Vec<(PathBuf, Weak<DeletedFiles>)>> = Mutex::new(Vec::new());

/// The deleted files of one log directory that still have blocks. Dropping it frees them all.
#[derive(Debug)]
pub struct DeletedFiles {
    dir: PathBuf,
    /// The queue. This lock is never held during I/O, so adding a file does not wait for a step.
    files: Mutex<VecDeque<DeletedFile>>,
    /// The lock for truncating files and for taking them out of the queue.
    truncation_lock: Mutex<()>,
    /// The free space to leave in addition to twice the backlog. Only tests change it.
    pub(crate) free_bytes_min: Mutex<u64>,
    wake_sender: SyncSender<()>,
}

/// An open file whose blocks are to be freed in steps.
#[derive(Clone, Debug)]
pub(crate) struct DeletedFile {
    file: Arc<File>,
    bytes: u64,
    /// The number of times that the file was found in use.
    times_found_in_use: u32,
}

impl DeletedFile {
    /// Frees up to `bytes` at the end of the file. Returns false if the file is in use.
    fn shrink(&mut self, bytes: u64) -> io::Result<bool> {
        // A file without links cannot get a new one.
        if self.file.metadata()?.nlink() > 0 {
            return Err(io::ErrorKind::TooManyLinks.into());
        }
        if is_open_elsewhere(&self.file)? {
            return Ok(false);
        }
        // An unaligned length would make the file system rewrite the last block.
        let rest = self.bytes.saturating_sub(bytes);
        self.bytes = rest.next_multiple_of(TRUNCATE_STEP_BYTES_MIN);
        self.file.set_len(self.bytes)?;
        // Otherwise a journal would collect many steps, and discard their blocks together.
        self.file.sync_data()?;
        Ok(true)
    }
}

impl DeletedFiles {
    /// Creates the queue for files deleted from `dir`, and notifies `wake_sender` whenever it
    /// grows. The file system must satisfy `FsKind::has_reliable_file_leases`.
    #[must_use]
    pub fn register_for_dir(dir: &Path, wake_sender: SyncSender<()>) -> Arc<Self> {
        let queue = Arc::new(Self {
            dir: dir.to_owned(),
            files: Mutex::default(),
            truncation_lock: Mutex::default(),
            free_bytes_min: Mutex::new(LOW_DISK_SPACE_THRESHOLD_BYTES),
            wake_sender,
        });
        let mut queues = lock(&DELETION_QUEUES);
        queues.retain(|(_, other)| other.strong_count() > 0);
        queues.push((dir.to_owned(), Arc::downgrade(&queue)));
        queue
    }

    /// Returns the queue that is registered for `dir`, if any.
    pub(crate) fn find_for_dir(dir: &Path) -> Option<Arc<Self>> {
        let queues = lock(&DELETION_QUEUES);
        let (_, queue) = queues.iter().rfind(|(other, _)| other == dir)?;
        queue.upgrade()
    }

    /// Returns the backlog: the number of bytes that are still to be freed.
    #[must_use]
    pub fn backlog_bytes(&self) -> u64 {
        lock(&self.files).iter().map(|file| file.bytes).sum()
    }

    /// Opens a file that is about to be unlinked, or returns `None` if it should be freed at once.
    /// `held` is the number of files that the caller has opened but not queued yet.
    pub(crate) fn open_before_unlink(&self, path: &Path, held: usize) -> Option<DeletedFile> {
        let bytes = path.symlink_metadata().ok()?.len();
        let count = lock(&self.files).len() + held;
        if bytes <= TRUNCATE_STEP_BYTES_MIN || count >= open_files_max() || self.is_disk_space_low()
        {
            return None;
        }
        let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK;
        let file = File::options().write(true).custom_flags(flags).open(path);
        Some(DeletedFile {
            file: Arc::new(file.ok()?),
            bytes,
            times_found_in_use: 0,
        })
    }

    /// Queues files whose unlink is durable.
    pub(crate) fn add(&self, files: Vec<DeletedFile>) {
        lock(&self.files).extend(files);
        // A full channel already holds a notification.
        let _ = self.wake_sender.try_send(());
    }

    /// Truncates one file by a step plus `extra_bytes`, and returns the bytes that this freed.
    /// Closes all files instead if space is short.
    pub fn free_next_chunk(&self, extra_bytes: u64) -> u64 {
        if self.is_disk_space_low() {
            self.close_all();
            return 0;
        }
        let _freeing = lock(&self.truncation_lock);
        let step_bytes = TRUNCATE_STEP_BYTES_MIN
            .max(self.backlog_bytes() / TRUNCATE_STEPS_PER_BACKLOG)
            + extra_bytes;
        let count = lock(&self.files).len();
        for _ in 0..count {
            // The clone outlives the guard below, so a file is never closed under that lock.
            let mut first = lock(&self.files)[0].clone();
            let bytes_before = first.bytes;
            let shrunk = first.shrink(step_bytes);
            let mut files = lock(&self.files);
            files.pop_front();
            match shrunk {
                Ok(true) => {
                    let freed = bytes_before - first.bytes;
                    if first.bytes > 0 {
                        files.push_front(first);
                    }
                    return freed;
                }
                Ok(false) if first.times_found_in_use < IN_USE_ATTEMPTS_MAX => {
                    first.times_found_in_use += 1;
                    files.push_back(first);
                }
                Ok(false) | Err(_) => {}
            }
        }
        0
    }

    fn close_all(&self) {
        let _freeing = lock(&self.truncation_lock);
        let files = std::mem::take(&mut *lock(&self.files));
        drop(files);
    }

    fn is_disk_space_low(&self) -> bool {
        let Ok(volume) = rustix::fs::statvfs(&self.dir) else {
            return true;
        };
        let free = volume.f_bavail.saturating_mul(volume.f_frsize);
        let margin = free.saturating_sub(2 * self.backlog_bytes());
        margin < *lock(&self.free_bytes_min)
    }
}

/// Returns how many files a queue may keep open. The descriptors that a node withholds from its
/// connections leave room for 16, and a high limit is far above what connections use.
pub(crate) fn open_files_max() -> usize {
    match getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) {
        0..256 => 0,
        256..262_144 => 16,
        _ => 256,
    }
}

/// Runs `operation`. If it lacks space or descriptors, closes the deleted files of all nodes in
/// this process and runs it once more.
pub(crate) fn retry_after_freeing_files<T>(
    mut operation: impl FnMut() -> io::Result<T>,
) -> io::Result<T> {
    let result = operation();
    let Some(Errno::NOSPC | Errno::DQUOT | Errno::MFILE | Errno::NFILE) =
        result.as_ref().err().and_then(Errno::from_io_error)
    else {
        return result;
    };
    let queues = lock(&DELETION_QUEUES).clone();
    for queue in queues.iter().filter_map(|(_, queue)| queue.upgrade()) {
        queue.close_all();
    }
    // Retry even if the queues were empty, because another thread may just have emptied them.
    operation()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
