//! A minimal ring that only writes and flushes buffers. It is the baseline for the log benchmarks,
//! with no checksums, copies or bookkeeping.

use crate::measure::Outcome;
use quorate_ring::{AlignedBuf, Completion, CompletionKind, Ring, Wait};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

/// The completion tag of a data write.
pub(crate) const DATA: u64 = 1;
/// The completion tag of a write of a mark (the checksum block of a write group).
pub(crate) const MARK: u64 = 2;
/// The completion tag of a flush.
pub(crate) const FLUSH: u64 = 3;

/// An I/O ring with the data and mark buffers of one write group. A buffer is `None` while its
/// write is in flight.
pub(crate) struct BareRing {
    pub(crate) ring: Ring,
    data: Option<AlignedBuf>,
    mark: Option<AlignedBuf>,
    done: Vec<Completion>,
}

impl BareRing {
    pub(crate) fn new(ring: Ring, data: AlignedBuf, mark: AlignedBuf) -> BareRing {
        BareRing {
            ring,
            data: Some(data),
            mark: Some(mark),
            done: Vec::new(),
        }
    }

    /// Takes the data buffer. `wait_for` puts it back when its write completes.
    pub(crate) fn take_data(&mut self) -> AlignedBuf {
        self.data.take().expect("no data is being written")
    }

    /// Takes the mark buffer. `wait_for` puts it back when its write completes.
    pub(crate) fn take_mark(&mut self) -> AlignedBuf {
        self.mark.take().expect("no mark is being written")
    }

    /// Blocks until at least `count` operations have completed.
    pub(crate) fn wait_for(&mut self, count: usize) -> Outcome<()> {
        let mut ended = 0;
        while ended < count {
            let Self { ring, done, .. } = self;
            ring.turn(Wait::Until { timeout: None }, done)?;
            for Completion { user, kind } in done.drain(..) {
                ended += 1;
                match kind {
                    CompletionKind::Wrote { buf, result } => {
                        if result? != buf.len() {
                            return Err("a short write".into());
                        }
                        let place = if user == DATA {
                            &mut self.data
                        } else {
                            &mut self.mark
                        };
                        *place = Some(buf);
                    }
                    CompletionKind::Flushed(result) => result?,
                    other => return Err(format!("never asked for: {other:?}").into()),
                }
            }
        }
        Ok(())
    }
}

/// Creates a zero-filled file for direct I/O and unlinks it, so that it disappears when closed.
pub(crate) fn zeroed(path: &Path, bytes: u64) -> io::Result<File> {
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
