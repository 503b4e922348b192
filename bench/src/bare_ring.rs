//! A minimal ring that only writes and flushes buffers. It is the baseline for the log benchmarks,
//! with no checksums, copies or bookkeeping.

use quorate_ring::{AlignedBuf, Completion, CompletionKind, Ring, Wait};
use std::error::Error;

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
    pub(crate) fn wait_for(&mut self, count: usize) -> Result<(), Box<dyn Error>> {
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
