//! A plain writer that runs beside a system, to show whether a stall is the machine's.
//!
//! It overwrites one block of its own file and flushes it, at a low fixed rate. It allocates no
//! blocks and shares nothing with the nodes except the disk and the CPUs. If it stalls together
//! with the commits, then the disk or the CPUs have stalled.

use super::Outcome;
use quorate_ring::AlignedBuf;
use rustix::fs::{OFlags, fcntl_setfl};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The latency from which a commit counts as a stall.
pub(crate) const STALL_US: f64 = 100_000.0;

/// The pause between two writes. A stall is underestimated by up to this time.
const WRITE_PAUSE: Duration = Duration::from_millis(20);
const BLOCK_BYTES: usize = 4096;

/// One writing thread for each disk of a system.
pub(crate) struct ControlWriter {
    slowest_write_us: Arc<AtomicU64>,
    /// The threads, each of which ends when its sender is dropped.
    threads: Vec<(Sender<()>, JoinHandle<io::Result<()>>)>,
}

impl ControlWriter {
    /// Starts to write an unnamed file in each of `dirs`.
    pub(crate) fn start(dirs: &[impl AsRef<Path>]) -> Outcome<Self> {
        let slowest_write_us = Arc::new(AtomicU64::new(0));
        let mut threads = Vec::new();
        for dir in dirs {
            let file = tempfile::tempfile_in(dir)?;
            fcntl_setfl(&file, OFlags::DIRECT)?;
            let block = AlignedBuf::zeroed(BLOCK_BYTES);
            file.write_all_at(&block, 0)?;
            file.sync_all()?;
            let (running, stopped) = channel();
            let slowest = Arc::clone(&slowest_write_us);
            let write = move || write_until_stopped(&file, &block, &stopped, &slowest);
            threads.push((running, thread::spawn(write)));
        }
        Ok(Self {
            slowest_write_us,
            threads,
        })
    }

    /// Returns the latency of the slowest write that has ended since the last call.
    pub(crate) fn take_slowest_us(&self) -> f64 {
        self.slowest_write_us.swap(0, Ordering::Relaxed) as f64
    }

    /// Waits for the writes in flight, and then works like [`Self::take_slowest_us`].
    pub(crate) fn stop(mut self) -> Outcome<f64> {
        for (running, thread) in self.threads.drain(..) {
            drop(running);
            thread.join().map_err(|_| "the control writer panicked")??;
        }
        Ok(self.take_slowest_us())
    }
}

fn write_until_stopped(
    file: &File,
    block: &[u8],
    stopped: &Receiver<()>,
    slowest_us: &AtomicU64,
) -> io::Result<()> {
    loop {
        // Latency counts from the planned start, so that it includes a wait for a CPU.
        let due = Instant::now() + WRITE_PAUSE;
        let is_last = stopped.recv_timeout(WRITE_PAUSE) != Err(RecvTimeoutError::Timeout);
        let start = due.min(Instant::now());
        file.write_all_at(block, 0)?;
        file.sync_data()?;
        slowest_us.fetch_max(start.elapsed().as_micros() as u64, Ordering::Relaxed);
        if is_last {
            return Ok(());
        }
    }
}
