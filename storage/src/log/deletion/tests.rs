//! Tests when deleted files are truncated, and when they are only closed.

use super::*;
use crate::disk::deleted_files::{open_files_max, retry_after_freeing_files};
use crate::{DiskFile, FileDisk, FsKind, OpenMode};
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use std::fs::{self, File};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tempfile::TempDir;

const MIB: u64 = 1 << 20;

/// Serializes the tests, because a failed operation empties all queues of the process.
static SERIAL: Mutex<()> = Mutex::new(());

struct Log {
    dir: TempDir,
    queue: Arc<DeletedFiles>,
    _serial: MutexGuard<'static, ()>,
}

impl Log {
    fn new() -> Self {
        let serial = SERIAL.lock().unwrap_or_else(PoisonError::into_inner);
        let mut dir = TempDir::new().unwrap();
        if !FsKind::detect_for_dir(dir.path())
            .unwrap()
            .has_reliable_file_leases()
        {
            dir = TempDir::new_in("/dev/shm").unwrap();
        }
        let queue = DeletedFiles::register_for_dir(dir.path(), sync_channel(1).0);
        *queue.free_bytes_min.lock().unwrap() = 0;
        Self {
            dir,
            queue,
            _serial: serial,
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Creates a sparse file. Returns a handle that shows its length but does not count as open.
    fn create(&self, name: &str, bytes: u64) -> File {
        let path = self.path(name);
        File::create(&path).unwrap().set_len(bytes).unwrap();
        File::from(rustix::fs::open(path, OFlags::PATH, Mode::empty()).unwrap())
    }

    fn delete(&self, name: &str) {
        delete_files(&FileDisk, self.dir.path(), [self.path(name)]).unwrap();
        assert!(!self.path(name).exists());
    }

    fn drain(&self) {
        assert_ne!(self.queue.backlog_bytes(), 0);
        for _ in 0..100 {
            self.queue.free_next_chunk(0);
        }
        assert_eq!(self.queue.backlog_bytes(), 0);
    }
}

fn length(file: &File) -> u64 {
    file.metadata().unwrap().len()
}

#[test]
fn deleted_file_without_readers_is_truncated_in_aligned_steps() {
    let log = Log::new();
    let file = log.create("old", 2 * MIB + 7);
    log.delete("old");
    for (freed, rest) in [(7, 2 * MIB), (MIB, MIB), (MIB, 0), (0, 0)] {
        assert_eq!(log.queue.free_next_chunk(0), freed);
        assert_eq!((length(&file), log.queue.backlog_bytes()), (rest, rest));
    }
}

#[test]
fn deleted_file_is_not_queued_for_truncation_if_the_directory_flush_fails() {
    let log = Log::new();
    log.create("old", 3 * MIB);
    let missing = log.path("missing");
    fs::create_dir(&missing).unwrap();
    let queue = DeletedFiles::register_for_dir(&missing, sync_channel(1).0);
    *queue.free_bytes_min.lock().unwrap() = 0;
    // The directory disappears after the last unlink.
    let then = std::iter::from_fn(|| {
        fs::remove_dir(&missing).unwrap();
        None
    });
    let paths = [log.path("old")].into_iter().chain(then);
    let error = delete_files(&FileDisk, &missing, paths).unwrap_err();
    assert_eq!(
        (error.operation, queue.backlog_bytes()),
        (Operation::FlushDir, 0)
    );
}

#[test]
fn deleted_file_with_a_hard_link_is_not_truncated() {
    let log = Log::new();
    let file = log.create("old", 3 * MIB);
    fs::hard_link(log.path("old"), log.path("backup")).unwrap();
    log.delete("old");
    log.drain();
    assert_eq!(length(&file), 3 * MIB);
}

#[test]
fn deleted_file_with_a_reader_is_not_truncated_and_delays_no_other_file() {
    let log = Log::new();
    log.create("old", 3 * MIB);
    log.create("other", 3 * MIB);
    let reader = File::open(log.path("old")).unwrap();
    log.delete("old");
    log.delete("other");
    assert_eq!(log.queue.free_next_chunk(0), MIB);
    log.drain();
    assert_eq!(length(&reader), 3 * MIB);
}

#[test]
fn mapped_file_is_not_truncated_after_its_descriptor_is_closed() {
    let log = Log::new();
    let file = log.create("old", 3 * MIB);
    let reader = FileDisk.open(&log.path("old"), OpenMode::Read).unwrap();
    let mapped = reader.map(2 * MIB, 1).unwrap();
    drop(reader);
    log.delete("old");
    log.drain();
    assert_eq!(length(&file), 3 * MIB);
    assert_eq!(*mapped, [0]);
}

#[test]
fn deleted_file_is_truncated_only_after_the_node_finishes_reading_it() {
    let log = Log::new();
    let file = log.create("old", 3 * MIB);
    let read = FileDisk
        .open(&log.path("old"), OpenMode::ReadDirect)
        .unwrap();
    log.delete("old");
    log.queue.free_next_chunk(0);
    assert_eq!(length(&file), 3 * MIB);
    drop(read);
    log.queue.free_next_chunk(0);
    assert_eq!(length(&file), 2 * MIB);
}

#[test]
fn low_disk_space_frees_all_deleted_files_immediately() {
    let log = Log::new();
    log.create("old", 3 * MIB);
    log.create("new", 5 * MIB);
    log.delete("old");
    *log.queue.free_bytes_min.lock().unwrap() = u64::MAX;
    log.delete("new");
    assert_eq!(log.queue.backlog_bytes(), 3 * MIB);
    log.queue.free_next_chunk(0);
    assert_eq!(log.queue.backlog_bytes(), 0);
}

#[test]
fn operation_out_of_space_or_descriptors_succeeds_once_deleted_files_are_freed() {
    let log = Log::new();
    for errno in [Errno::NOSPC, Errno::DQUOT, Errno::MFILE, Errno::IO] {
        log.create("old", 3 * MIB);
        log.delete("old");
        let result = retry_after_freeing_files(|| match log.queue.backlog_bytes() {
            0 => Ok(()),
            _ => Err(errno.into()),
        });
        assert_eq!(result.is_ok(), errno != Errno::IO, "{errno}");
    }
    let full = FileDisk.open(Path::new("/dev/full"), OpenMode::Update);
    full.unwrap().write_at(b"vote", 0).unwrap_err();
    assert_eq!(log.queue.backlog_bytes(), 0);
}

#[test]
fn truncation_steps_grow_with_the_deletion_backlog() {
    let log = Log::new();
    log.create("old", 2048 * MIB);
    log.delete("old");
    assert_eq!(log.queue.free_next_chunk(0), 8 * MIB);
}

#[test]
fn deleted_files_beyond_the_open_file_limit_are_freed_immediately() {
    let log = Log::new();
    let paths = (0..open_files_max() + 3).map(|number| {
        log.create(&number.to_string(), 2 * MIB);
        log.path(&number.to_string())
    });
    delete_files(&FileDisk, log.dir.path(), paths).unwrap();
    assert_eq!(log.queue.backlog_bytes(), open_files_max() as u64 * 2 * MIB);
}

#[test]
fn old_snapshots_are_queued_for_gradual_deletion() {
    let log = Log::new();
    log.create("00000000000000000005-0000000001.checkpoint", 3 * MIB);
    crate::remove_older_snapshots(&FileDisk, log.dir.path(), quorate_raft::Offset(6)).unwrap();
    log.create("damaged", 2 * MIB);
    crate::remove_snapshot(&FileDisk, &log.path("damaged")).unwrap();
    assert_eq!(log.queue.backlog_bytes(), 5 * MIB);
}
