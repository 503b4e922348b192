//! A `Disk` for snapshots and lagging replicas that issues one small request at a time, so that
//! commits never queue behind a large one.
//!
//! A busy disk divides its bandwidth by bytes in flight. A job that is far behind the log therefore
//! reads ahead, and leaves its writes to the next fsync.

use super::share::JobPacer;
use quorate_ring::write_back_page_cache;
use quorate_storage::{Disk, DiskFile, FileDisk, LogFile, OpenMode};
use rustix::fs::{Advice, fadvise};
use std::io;
use std::num::NonZero;
use std::path::Path;
use std::sync::Arc;

/// Size of one I/O slice. Cloud volumes count up to this size as a single request.
const IO_SLICE_BYTES: usize = 256 << 10;

#[derive(Clone)]
pub(crate) struct ThrottledDisk(pub Arc<JobPacer>);

#[derive(Debug)]
pub(crate) struct ThrottledFile {
    file: LogFile,
    /// The job's progress tracker, or `None` for direct I/O, which is not sliced.
    pacer: Option<Arc<JobPacer>>,
}

impl Disk for ThrottledDisk {
    type File = ThrottledFile;

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<ThrottledFile> {
        let file = FileDisk.open(path, mode)?;
        // The kernel would read several megabytes ahead at once.
        let _ = fadvise(file.fd(), 0, None, Advice::Random);
        Ok(ThrottledFile {
            file,
            pacer: (!mode.is_direct()).then(|| Arc::clone(&self.0)),
        })
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        FileDisk.create_dir_all(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        FileDisk.list(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        FileDisk.rename(from, to)
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        FileDisk.exchange(one, other)
    }

    fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        FileDisk.hard_link(from, to)
    }

    fn free_bytes(&self, dir: &Path) -> Option<u64> {
        FileDisk.free_bytes(dir)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        FileDisk.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        FileDisk.sync_dir(dir)
    }

    fn unique_id(&self) -> io::Result<[u8; 16]> {
        FileDisk.unique_id()
    }
}

impl ThrottledFile {
    fn extra_in_flight_bytes(&self) -> u64 {
        self.pacer
            .as_deref()
            .map_or(0, JobPacer::extra_in_flight_bytes)
    }
}

impl DiskFile for ThrottledFile {
    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        // Ramp read-ahead up per file, because the disk may not be the cause of the lag.
        let ahead = self.extra_in_flight_bytes().min(4 * pos);
        // The kernel shortens a longer hint.
        for start in (pos..pos + ahead).step_by(IO_SLICE_BYTES) {
            let bytes = NonZero::new(IO_SLICE_BYTES as u64);
            let _ = fadvise(self.file.fd(), start, bytes, Advice::WillNeed);
        }
        self.file.read_at(buf, pos)
    }

    fn write_at(&self, buf: &[u8], pos: u64) -> io::Result<usize> {
        if self.pacer.is_none() || self.extra_in_flight_bytes() > 0 {
            return self.file.write_at(buf, pos);
        }
        // Up to the end of a slice, so that no page is written twice.
        let before = (pos % IO_SLICE_BYTES as u64) as usize;
        let room = IO_SLICE_BYTES - before;
        let written = self.file.write_at(&buf[..buf.len().min(room)], pos)?;
        if written == room {
            write_back_page_cache(self.file.fd(), pos - before as u64, IO_SLICE_BYTES as u64)?;
        }
        Ok(written)
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn reserve_room(&self, bytes: u64) -> io::Result<()> {
        self.file.reserve_room(bytes)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.file.sync_all()
    }
}
