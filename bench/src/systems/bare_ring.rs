//! A minimal ring that only writes and flushes buffers. It is the baseline for the log benchmarks,
//! with no checksums, copies or bookkeeping.

use crate::measure::Outcome;
use quorate_ring::{AlignedBuf, Completion, CompletionKind, Ring, Wait};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;

/// The completion tag of a data write.
const DATA_TAG: u64 = 1;
/// The completion tag of a write of a mark (the checksum block of a write group).
const MARK_TAG: u64 = 2;
/// The completion tag of a flush.
const FLUSH_TAG: u64 = 3;

pub(crate) const BLOCK_BYTES: u64 = 4096;

/// The way in which a write relates to its flush.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum WriteMode {
    Plain,
    /// The next operation starts only after this write.
    Linked,
    /// The write flushes itself, with `RWF_DSYNC`.
    Dsync,
}

/// A ring and a file, with the data and mark buffers of one write group. A buffer is `None` while
/// its write is in flight.
pub(crate) struct BareRing {
    ring: Ring,
    file: Arc<OwnedFd>,
    pub(crate) is_flushing: bool,
    data: Option<AlignedBuf>,
    checksum_block: Option<AlignedBuf>,
    completions: Vec<Completion>,
}

impl BareRing {
    /// Creates a zero-filled file of `file_bytes` at `path`.
    pub(crate) fn open(
        ring: Ring,
        path: &Path,
        file_bytes: u64,
        data: AlignedBuf,
    ) -> Outcome<Self> {
        Ok(Self {
            ring,
            file: Arc::new(create_zeroed_file(path, file_bytes)?.into()),
            is_flushing: false,
            data: Some(data),
            checksum_block: Some(AlignedBuf::zeroed(BLOCK_BYTES as usize)),
            completions: Vec::new(),
        })
    }

    /// Registers the file and the data buffer with the ring, as the storage engine does.
    pub(crate) fn with_registered_io(mut self) -> Outcome<Self> {
        self.ring.register_file(&self.file)?;
        let data = self.data.as_mut().expect("no data is being written");
        self.ring.register_buffers(&mut [data])?;
        Ok(self)
    }

    pub(crate) fn data_mut(&mut self) -> &mut AlignedBuf {
        self.data.as_mut().expect("no data is being written")
    }

    /// Queues a write of the data buffer, and one of the mark if it has a position.
    pub(crate) fn queue_writes(&mut self, data_at: u64, mark_at: Option<u64>, mode: WriteMode) {
        let Self { ring, file, .. } = self;
        let data = (DATA_TAG, data_at, &mut self.data);
        let mark = mark_at.map(|at| (MARK_TAG, at, &mut self.checksum_block));
        for (tag, at, buffer) in [data].into_iter().chain(mark) {
            let buffer = buffer.take().expect("the previous write has completed");
            match mode {
                WriteMode::Dsync => ring.write_dsync(file, at, buffer, tag, false),
                _ => ring.write(file, at, buffer, tag, mode == WriteMode::Linked),
            }
        }
    }

    pub(crate) fn queue_flush(&mut self) {
        self.ring.fdatasync(&self.file, FLUSH_TAG);
        self.is_flushing = true;
    }

    pub(crate) fn is_writing(&self) -> bool {
        self.data.is_none() || self.checksum_block.is_none()
    }

    /// Works like [`Self::queue_writes`], and blocks until the writes are durable.
    pub(crate) fn write_durably(
        &mut self,
        data_at: u64,
        mark_at: Option<u64>,
        mode: WriteMode,
    ) -> Outcome<()> {
        self.queue_writes(data_at, mark_at, mode);
        while mode == WriteMode::Plain && self.is_writing() {
            self.wait_for_completions()?;
        }
        if mode != WriteMode::Dsync {
            self.queue_flush();
        }
        while self.is_writing() || self.is_flushing {
            self.wait_for_completions()?;
        }
        Ok(())
    }

    /// Submits the queued operations, and blocks until any operation has completed.
    pub(crate) fn wait_for_completions(&mut self) -> Outcome<()> {
        let Self {
            ring, completions, ..
        } = self;
        ring.turn(Wait::Until { timeout: None }, completions)?;
        for Completion { user, kind } in completions.drain(..) {
            match kind {
                CompletionKind::Wrote { buf, result } => {
                    if result? != buf.len() {
                        return Err("a short write".into());
                    }
                    match user {
                        DATA_TAG => self.data = Some(buf),
                        _ => self.checksum_block = Some(buf),
                    }
                }
                CompletionKind::Flushed(result) => {
                    result?;
                    self.is_flushing = false;
                }
                other => return Err(format!("never asked for: {other:?}").into()),
            }
        }
        Ok(())
    }
}

/// Creates a zero-filled file for direct I/O and unlinks it, so that it disappears when closed.
pub(crate) fn create_zeroed_file(path: &Path, bytes: u64) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create_new(true);
    let file = options.custom_flags(libc::O_DIRECT).open(path)?;
    std::fs::remove_file(path)?;
    let zeros = AlignedBuf::zeroed(1 << 20);
    let mut at = 0;
    while at < bytes {
        let count = (bytes - at).min(zeros.len() as u64) as usize;
        file.write_all_at(&zeros[..count], at)?;
        at += count as u64;
    }
    file.sync_all()?;
    Ok(file)
}
