//! A standalone log for benchmarks and tests.
//!
//! It uses the same log writer, ring and background threads as a node, but is driven by the calling
//! thread. There is no replication and no tracking of idempotent producers.

use crate::loops::background::{Background, BackgroundCounts, Done};
use crate::loops::log_loop::{LogCommand, LogDriver};
use crate::machine::cpu_usage::SharedCpuUsage;
use bytes::Bytes;
use quorate_format::{BatchHeader, stamp};
use quorate_observe::clock::Clock;
use quorate_raft::{Epoch, Offset};
use quorate_ring::{Completion, Counters, Engine, Ring, RingConfig, RingError, Wait};
use quorate_storage::disk_io::{DiskOps, FlushMethod};
use quorate_storage::{
    DerivedState, FileDisk, LogConfig, LogEvent, RecoveryError, StampedBatch, StorageError,
    WriterStats, open_log,
};
use std::io;
use std::sync::Arc;
use thiserror::Error;

/// The epoch of everything that is appended.
const FIXED_EPOCH: Epoch = Epoch(1);

const DISK_OP_TAGS: DiskOps = DiskOps { first: 1 };

/// An error from opening or writing a standalone log.
#[derive(Debug, Error)]
pub enum LoneLogError {
    /// The log could not be opened.
    #[error(transparent)]
    Recovery(#[from] RecoveryError),
    /// The disk failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The ring can't be opened.
    #[error(transparent)]
    Ring(#[from] RingError),
    /// The ring or a thread failed.
    #[error("the I/O engine of the log failed: {0}")]
    Os(#[from] io::Error),
}

/// A standalone, unreplicated log that the calling thread drives.
pub struct LoneLog {
    ring: Ring,
    clock: Clock,
    driver: LogDriver,
    background_jobs: Background,
    completions: Vec<Completion>,
    appended_end: Offset,
    flushed_end: Offset,
    is_closed: bool,
    producer_state: DerivedState,
}

impl LoneLog {
    /// Opens or creates a log that uses the given I/O engine and flush method.
    ///
    /// # Errors
    /// See [`LoneLogError`].
    pub fn open(
        config: LogConfig,
        engine: Engine,
        method: FlushMethod,
    ) -> Result<Self, LoneLogError> {
        let mut ring = Ring::new(&RingConfig {
            engine,
            entries: 32,
            disk_threads: method.needs_disk_threads(),
            ..RingConfig::default()
        })?;
        let counts = Arc::new(BackgroundCounts::default());
        let dir = config.dir.clone();
        let opened = open_log(FileDisk, config, FIXED_EPOCH)?;
        let background_jobs = Background::spawn(
            dir,
            Vec::new(),
            counts,
            ring.waker(),
            None,
            &SharedCpuUsage::default(),
            || (),
        )?;
        let mut driver = LogDriver::new(
            opened.writer,
            &mut ring,
            DISK_OP_TAGS,
            method,
            background_jobs.clone(),
            Arc::default(),
        );
        driver.stop_noting();
        Ok(Self {
            ring,
            clock: Clock::new(),
            driver,
            background_jobs,
            completions: Vec::new(),
            appended_end: opened.log_end,
            flushed_end: opened.log_end,
            is_closed: false,
            producer_state: opened.producers,
        })
    }

    /// Stamps `batch` with the next offset and appends it.
    ///
    /// # Panics
    /// Panics if the batch is incomplete.
    pub fn append(&mut self, mut batch: Vec<u8>) {
        stamp(&mut batch, self.appended_end, FIXED_EPOCH);
        self.append_stamped(batch.into());
    }

    /// Appends a batch that is already stamped with the next offset and epoch 1.
    ///
    /// # Panics
    /// Panics if the batch is not stamped that way.
    pub fn append_stamped(&mut self, bytes: Bytes) {
        let header = BatchHeader::parse(&bytes).expect("a whole batch");
        let batch = StampedBatch {
            bytes,
            base_offset: header.base_offset,
            end_offset: header.end_offset(),
            epoch: header.epoch,
        };
        self.appended_end = batch.end_offset;
        self.driver.on_command(LogCommand::Append(batch));
    }

    /// Runs one iteration: starts pending I/O, waits and handles completions.
    ///
    /// # Errors
    /// Returns disk and ring failures, which are fatal.
    pub fn turn(&mut self, wait: Wait) -> Result<(), LoneLogError> {
        self.driver.start_io(&mut self.ring, self.clock.instant());
        let mut completions = std::mem::take(&mut self.completions);
        self.ring.turn(wait, &mut completions)?;
        let now = self.clock.instant();
        for Completion { user, kind } in completions.drain(..) {
            let done = self.driver.on_completion(&mut self.ring, now, user, kind)?;
            self.on_log_event(done.map(|done| done.event));
        }
        self.completions = completions;
        while let Some(Done::Storage(done)) = self.background_jobs.next_result() {
            let done = self.driver.on_job_done(done)?;
            self.on_log_event(done.map(|done| done.event));
        }
        Ok(())
    }

    fn on_log_event(&mut self, event: Option<LogEvent>) {
        match event {
            Some(LogEvent::Flushed(flushed)) => self.flushed_end = flushed.end_offset,
            Some(LogEvent::Closed) => self.is_closed = true,
            _ => {}
        }
    }

    /// Blocks until the next segment is preallocated.
    ///
    /// # Errors
    /// See [`Self::turn`].
    pub fn prepare(&mut self) -> Result<(), LoneLogError> {
        while !self.driver.has_spare() {
            // Zero-filling may be paused, and then no completion would end the wait.
            let timeout = Some(std::time::Duration::from_millis(10));
            self.turn(Wait::Until { timeout })?;
        }
        Ok(())
    }

    /// Blocks until all appended records are durable.
    ///
    /// # Errors
    /// See [`Self::turn`].
    pub fn flush(&mut self) -> Result<(), LoneLogError> {
        while self.flushed_end < self.appended_end {
            self.turn(Wait::Until { timeout: None })?;
        }
        Ok(())
    }

    /// Flushes and seals the log, and records a clean shutdown.
    ///
    /// # Errors
    /// See [`Self::turn`].
    pub fn close(mut self) -> Result<(), LoneLogError> {
        let producers = self.producer_state.snapshot(self.appended_end);
        self.driver.on_command(LogCommand::Close(Some(producers)));
        while !self.is_closed {
            self.turn(Wait::Until { timeout: None })?;
        }
        Ok(())
    }

    /// Returns the log writer's statistics.
    #[must_use]
    pub fn stats(&self) -> &WriterStats {
        self.driver.stats()
    }

    /// Returns the exclusive end offset of the appended records.
    #[must_use]
    pub fn appended_end(&self) -> Offset {
        self.appended_end
    }

    /// Returns the exclusive end offset of the durable records.
    #[must_use]
    pub fn flushed_end(&self) -> Offset {
        self.flushed_end
    }

    /// Returns the ring's activity counters.
    #[must_use]
    pub fn counters(&self) -> Counters {
        self.ring.counters()
    }
}
