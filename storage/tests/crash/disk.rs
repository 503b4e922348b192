//! A wrapper around the simulated disk that can inject deliberate bugs, to prove that the crash
//! tests detect them.

use quorate_storage::sim_disk::{SimDisk, SimFile};
use quorate_storage::{BLOCK_BYTES, BlockWrite, Disk, DiskFile, OpenMode};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

/// The bytes with which each sector of a journal begins.
pub const JOURNAL_MAGIC: &[u8] = b"QRJ1";

/// A deliberate bug in the storage code or its I/O driver that the crash tests must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    /// Truncating a file leaves its length unchanged.
    NothingIsCut,
    /// A preallocated segment contains the data of a deleted segment instead of zeros.
    NothingIsZeroed,
    /// Recovery ignores the per-write recovery metadata and truncates at the first bad batch, as
    /// Kafka does.
    MarksAreIgnored,
    /// Directories are never flushed.
    DirectoriesAreNotFlushed,
    /// Recovery accepts the readable records without flushing them.
    RecoveryDoesNotFlush,
    /// The previous write group's data lands last and overwrites the block it shares with the next
    /// group.
    TailIsWrittenTwice,
    /// A write group's fsync runs before its data is written.
    FlushOvertakesWrite,
    /// A write group skips its own fsync if it overlapped with the previous group's.
    EarlierFlushCounts,
    /// A write group counts as durable as soon as a later one is.
    AcknowledgedOutOfOrder,
    /// An entry also overwrites the journal block before it, as if the ring had already wrapped.
    JournalReusedEarly,
    /// A placement is not flushed, so the journal is reused or cut off before its data is durable.
    PlacementIsNotFlushed,
    /// A write's recovery metadata declares the previous write durable while it is still being
    /// flushed.
    MarkVouchesTooEarly,
    /// A flush is acknowledged even though a truncation has since invalidated its records.
    OldGenerationCounts,
}

/// A simulated disk with an optional injected bug. Clones refer to the same disk.
#[derive(Clone)]
pub struct TestDisk {
    pub sim: SimDisk,
    pub mistake: Option<Mistake>,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Default)]
struct Shared {
    is_recovering: bool,
    /// The contents of the most recently deleted or replaced segment file.
    removed: Vec<u8>,
    /// The position and blocks of a write to a segment that a killed process has left in flight.
    late_write: Option<(u64, Vec<u8>)>,
}

#[derive(Debug)]
pub struct TestFile {
    file: SimFile,
    disk: TestDisk,
    is_spare: bool,
    is_log: bool,
}

impl TestDisk {
    pub fn new(mistake: Option<Mistake>) -> Self {
        Self::around(SimDisk::new(), mistake)
    }

    fn around(sim: SimDisk, mistake: Option<Mistake>) -> Self {
        Self {
            sim,
            mistake,
            shared: Arc::default(),
        }
    }

    pub fn duplicate(&self) -> Self {
        Self::around(self.sim.duplicate(), self.mistake)
    }

    pub fn set_recovering(&self, is_recovering: bool) {
        self.shared.lock().unwrap().is_recovering = is_recovering;
    }

    /// Leaves a write to the only segment in flight, until an operation on that file waits for it.
    pub fn leave_in_flight(&self, write: &BlockWrite) {
        self.shared.lock().unwrap().late_write = Some((write.position, write.blocks.to_vec()));
    }

    fn has(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    /// Saves the contents of a file that is about to be deleted or replaced.
    fn keep_removed(&self, path: &Path) {
        if let Some(content) = self.sim.content(path) {
            self.shared.lock().unwrap().removed = content;
        }
    }
}

impl std::fmt::Debug for TestDisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?} {:?}", self.sim, self.mistake)
    }
}

fn is_log(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "log")
}

impl Disk for TestDisk {
    type File = TestFile;

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.sim.create_dir_all(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.sim.list(dir)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<TestFile> {
        // A log without an identity file is treated as written by Kafka. Such a log has no file
        // that records its end either, so hide both.
        let hidden = ["quorate-log", "quorate-end.tmp"];
        if self.has(Mistake::MarksAreIgnored)
            && mode == OpenMode::Read
            && hidden.iter().any(|name| path.ends_with(name))
        {
            return Err(io::Error::from(io::ErrorKind::NotFound));
        }
        Ok(TestFile {
            file: self.sim.open(path, mode)?,
            disk: self.clone(),
            is_spare: path.ends_with("segment.spare.tmp"),
            is_log: is_log(path),
        })
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        if is_log(to) {
            self.keep_removed(to);
        }
        self.sim.rename(from, to)
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        self.sim.exchange(one, other)
    }

    fn free_bytes(&self, dir: &Path) -> Option<u64> {
        self.sim.free_bytes(dir)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        if is_log(path) {
            self.keep_removed(path);
        }
        self.sim.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        if self.has(Mistake::DirectoriesAreNotFlushed) {
            return Ok(());
        }
        self.sim.sync_dir(dir)
    }

    fn unique_id(&self) -> io::Result<[u8; 16]> {
        self.sim.unique_id()
    }
}

impl TestFile {
    /// Completes the write that a killed process has left, as `ftruncate` and `fallocate` do.
    fn wait_for_late_write(&self) -> io::Result<()> {
        let late = self
            .disk
            .shared
            .lock()
            .unwrap()
            .late_write
            .take_if(|_| self.is_log);
        late.map_or(Ok(()), |(at, blocks)| {
            self.file.write_at(&blocks, at).map(drop)
        })
    }

    /// Makes only `write` durable, as `RWF_DSYNC` may.
    pub fn sync_write(&self, write: &BlockWrite) -> io::Result<()> {
        let start = write.position as usize;
        self.file.sync_range(start..start + write.blocks.len())
    }

    /// Returns whether the injected bug currently suppresses flushes of this file.
    fn is_not_flushed(&self) -> bool {
        self.disk.has(Mistake::RecoveryDoesNotFlush)
            && self.is_log
            && self.disk.shared.lock().unwrap().is_recovering
    }

    /// Returns `buf` with its all-zero blocks replaced by stale data from a deleted segment. That
    /// segment's recovery metadata is not copied.
    fn recycled(&self, buf: &[u8], pos: u64) -> Vec<u8> {
        let mut old = self.disk.shared.lock().unwrap().removed.clone();
        old.resize(pos as usize + buf.len(), 0);
        let mut out = buf.to_vec();
        let (blocks, _) = out.as_chunks_mut::<BLOCK_BYTES>();
        let (old_blocks, _) = old[pos as usize..].as_chunks::<BLOCK_BYTES>();
        for (block, old) in blocks.iter_mut().zip(old_blocks) {
            if block.iter().all(|byte| *byte == 0) && !old.starts_with(JOURNAL_MAGIC) {
                block.copy_from_slice(old);
            }
        }
        out
    }

    /// Zeroes every block of recovery metadata in `buf`, to implement `Mistake::MarksAreIgnored`.
    fn blank_marks(&self, buf: &mut [u8]) {
        for block in buf.as_chunks_mut::<BLOCK_BYTES>().0 {
            if block.starts_with(JOURNAL_MAGIC) {
                block.fill(0);
            }
        }
    }
}

impl DiskFile for TestFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        let count = self.file.read_at(buf, pos)?;
        if self.disk.has(Mistake::MarksAreIgnored) {
            self.blank_marks(&mut buf[..count]);
        }
        Ok(count)
    }

    fn write_at(&self, buf: &[u8], pos: u64) -> io::Result<usize> {
        if self.is_spare && self.disk.has(Mistake::NothingIsZeroed) {
            return self.file.write_at(&self.recycled(buf, pos), pos);
        }
        self.file.write_at(buf, pos)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        if self.disk.has(Mistake::NothingIsCut) {
            return Ok(());
        }
        self.wait_for_late_write()?;
        self.file.set_len(len)
    }

    fn allocate(&self, bytes: u64) -> io::Result<bool> {
        self.reserve_room(bytes)?;
        self.set_len(bytes).map(|()| true)
    }

    fn reserve_room(&self, bytes: u64) -> io::Result<()> {
        self.wait_for_late_write()?;
        self.file.reserve_room(bytes)
    }

    fn sync_data(&self) -> io::Result<()> {
        if self.is_not_flushed() {
            return Ok(());
        }
        self.file.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        if self.is_not_flushed() {
            return Ok(());
        }
        self.file.sync_all()
    }
}
