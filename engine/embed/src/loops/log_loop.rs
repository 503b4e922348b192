//! Executes the log writer's I/O on a ring and on the background threads.
//!
//! `LogWriter` collects appends into write groups and says which I/O it needs. [`LogDriver`]
//! carries that out and feeds the results back:
//!
//! ```text
//! commands -> LogWriter -+-> write group  -> ring: write, then fsync
//!                 ^      +-> blocking job -> files thread: roll, truncate, preallocate
//!                 +----------- results
//! ```
//!
//! I/O starts only after all commands of an iteration have been queued, so that their appends share
//! one group and one fsync. A failed group write or fsync is fatal, while a job that finds the disk
//! full is retried.
//!
//! With `quorate.cores=split`, [`LogLoop`] runs the driver on its own thread and exchanges commands
//! and reports with the raft loop. With `fused`, the raft loop calls the driver directly.

use crate::loops::background::{Background, Done, Mailbox};
use crate::loops::disk_budget::delays::Delays;
use crate::loops::disk_budget::zeros::ZerosChoice;
use crate::loops::flush_tuner::FlushTuner;
use crate::loops::wait::WaitKind;
use crate::thread_group;
use quorate_observe::clock::Clock;
use quorate_observe::metrics::{Histogram, LogMetrics};
use quorate_problems::throttle::Throttle;
use quorate_raft::Instant;
use quorate_replica::replica::FULL_DISK_RETRY_MS;
use quorate_ring::{AlignedBuf, Completion, CompletionKind, Ring};
use quorate_storage::disk_io::{DiskOps, FlushMethod, GroupExecutor};
use quorate_storage::{
    FileDisk, GroupTimes, Io, JobDone, LogEvent, LogWriter, StorageError, WriterStats, ZeroFill,
};
pub use quorate_storage::{LogCommand, LogDone, LogReport};
use rustix::process::{Resource, getrlimit};
use std::sync::Arc;

/// Drives a log writer, running its write groups on a ring and its blocking jobs in the background.
pub struct LogDriver {
    writer: LogWriter<FileDisk>,
    executor: GroupExecutor,
    tuner: Option<FlushTuner>,
    background: Background,
    metrics: Arc<LogMetrics>,
    syncs: Arc<Histogram>,
    /// Timings of a flushed write group whose report is delayed until its segment's file name is
    /// durable.
    awaiting_segment_rename: Option<GroupTimes>,
    /// The time of the next retry after the disk was full.
    retry_at: Option<Instant>,
    /// The time at which to next checkpoint the log end offset.
    end_checkpoint_at: Option<Instant>,
    notes_end: bool,
    delays: Delays,
    zero_fill: ZerosChoice,
    /// The time at which to reconsider paused or skipped zero-filling.
    zero_fill_review_at: Option<Instant>,
    /// The value of [`Ring::rerouted`] after the last write group.
    rerouted: u64,
    limit_warnings: Throttle,
}

/// Interval between checkpoints of the log end offset. After a crash, the checkpoint reveals a last
/// segment that was replaced by an older copy, unless only appends since the checkpoint are
/// missing.
const END_CHECKPOINT_INTERVAL_MS: u64 = 1000;

impl LogDriver {
    /// Creates a driver for `writer` that uses `ring` for write groups and `background` for
    /// blocking jobs.
    #[must_use]
    pub fn new(
        mut writer: LogWriter<FileDisk>,
        ring: &mut Ring,
        ops: DiskOps,
        method: FlushMethod,
        background: Background,
        metrics: Arc<LogMetrics>,
    ) -> Self {
        if !method.needs_disk_threads() {
            register_buffers(&mut writer, ring);
        }
        Self {
            writer,
            executor: GroupExecutor::new(ops, method),
            tuner: None,
            background,
            metrics,
            syncs: Arc::default(),
            awaiting_segment_rename: None,
            retry_at: None,
            end_checkpoint_at: None,
            notes_end: true,
            delays: Delays::default(),
            zero_fill: ZerosChoice::default(),
            zero_fill_review_at: None,
            rerouted: 0,
            limit_warnings: Throttle::new(1, 600_000),
        }
    }

    /// Sets the histogram that records each write group's latency, from first write to completed
    /// flush.
    pub(crate) fn with_latency_histogram(self, syncs: Arc<Histogram>) -> Self {
        Self { syncs, ..self }
    }

    /// Sets the tuner that chooses the flush method by measuring the write groups.
    pub(crate) fn with_flush_tuner(self, tuner: Option<FlushTuner>) -> Self {
        Self { tuner, ..self }
    }

    /// Disables checkpoints of the log end offset, for logs that are not needed after a crash.
    pub fn stop_noting(&mut self) {
        self.notes_end = false;
    }

    /// Returns when [`Self::start_io`] must next be called even if no event arrives.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        Instant::earliest([
            self.retry_at,
            self.end_checkpoint_at,
            self.zero_fill_review_at,
        ])
    }

    /// Returns whether the next segment has been preallocated.
    #[must_use]
    pub fn has_spare(&self) -> bool {
        self.writer.has_spare()
    }

    /// Returns the log writer's statistics.
    #[must_use]
    pub fn stats(&self) -> &WriterStats {
        self.writer.stats()
    }

    /// Queues a command. No I/O starts until [`Self::start_io`].
    pub fn on_command(&mut self, command: LogCommand) {
        self.writer.on_command(command);
    }

    /// Starts the writer's pending I/O. Call this once per iteration, after queuing all commands,
    /// so that they share one write group.
    pub fn start_io(&mut self, ring: &mut Ring, now: Instant) {
        self.retry_while_disk_full(now);
        self.checkpoint_log_end(now);
        if self
            .zero_fill_review_at
            .unwrap_or(self.zero_fill.next_decision_at())
            <= now
        {
            self.choose_zero_fill(now);
        }
        if self.writer.is_idle() {
            return;
        }
        while let Some(io) = self.writer.poll() {
            match io {
                Io::Group(group) => {
                    self.delays.on_start(self.background.budget());
                    self.executor.start(ring, now, group);
                }
                Io::Job(job) => {
                    self.zero_fill.on_zero_fill(job.zero_bytes());
                    self.background.run_job(job);
                }
            }
        }
        // Submit first, so that the disk is not idle during a large copy into the next group.
        if self.writer.waiting_bytes() >= LONG_COPY_BYTES {
            ring.submit();
        }
        self.writer.fill_next_group();
    }

    #[inline(never)]
    fn choose_zero_fill(&mut self, now: Instant) {
        if self.zero_fill.next_decision_at() <= now {
            self.zero_fill
                .decide(now, self.background.zero_fill_saving_ns());
        }
        let pause_ms = self.background.budget().remaining_pause().as_millis() as u64;
        let (zeros, again_at) = match pause_ms {
            _ if self.zero_fill.skips() => {
                (ZeroFill::Skip, Some(self.zero_fill.next_decision_at()))
            }
            0 => (ZeroFill::Write, None),
            _ => (ZeroFill::Yield, Some(now.plus_ms(pause_ms))),
        };
        self.writer.set_zero_fill(zeros);
        self.zero_fill_review_at = again_at;
    }

    /// Retries periodically while the disk is full.
    fn retry_while_disk_full(&mut self, now: Instant) {
        if !self.writer.waits_for_room() {
            self.retry_at = None;
        } else if self.retry_at.is_some_and(|at| at <= now) {
            self.retry_at = None;
            self.writer.try_again();
        } else if self.retry_at.is_none() {
            self.retry_at = Some(now.plus_ms(FULL_DISK_RETRY_MS));
        }
    }

    /// Checkpoints the log end offset periodically, if it has changed.
    fn checkpoint_log_end(&mut self, now: Instant) {
        if !self.notes_end || !self.writer.has_unnoted_end() {
            self.end_checkpoint_at = None;
        } else if self.end_checkpoint_at.is_some_and(|at| at <= now) {
            self.end_checkpoint_at = None;
            self.writer.note_end();
        } else if self.end_checkpoint_at.is_none() {
            self.end_checkpoint_at = Some(now.plus_ms(END_CHECKPOINT_INTERVAL_MS));
        }
    }

    /// Handles the completion of a write or flush, and returns the resulting log event, if any.
    ///
    /// # Errors
    /// Returns disk failures, which are fatal.
    pub fn on_completion(
        &mut self,
        ring: &mut Ring,
        now: Instant,
        user: u64,
        kind: CompletionKind,
    ) -> Result<Option<LogDone>, StorageError> {
        let done = self.executor.on_completion(ring, now, user, kind);
        let Some((group, result, times)) = done else {
            self.notify_written();
            return Ok(None);
        };
        let before = *self.writer.stats();
        let event = self.writer.on_group_done(group, result)?;
        self.notify_written();
        if ring.rerouted() != self.rerouted {
            self.warn_of_limit(ring, now);
        }
        self.metrics.on_group(times, &before, self.writer.stats());
        (self.syncs).record(times.flushed.0.saturating_sub(times.started.0));
        let bytes = self.writer.stats().bytes - before.bytes;
        let group = self.delays.on_end(self.background.budget(), times, bytes);
        self.zero_fill.on_group(group);
        if let Some(tuner) = &mut self.tuner
            && let Some(method) = tuner.on_group(group.time_ns.unsigned_abs())
        {
            self.executor.set_method(ring, method);
        }
        if event.is_none() {
            self.awaiting_segment_rename = Some(times);
        }
        Ok(event.map(|event| LogDone {
            event,
            times: Some(times),
        }))
    }

    /// Handles a finished blocking job, and returns the resulting log event, if any.
    ///
    /// # Errors
    /// Returns disk failures, which are fatal.
    pub fn on_job_done(
        &mut self,
        done: JobDone<FileDisk>,
    ) -> Result<Option<LogDone>, StorageError> {
        let event = self.writer.on_job_done(done)?;
        // The budget may have changed since the last step.
        self.zero_fill_review_at = Some(Instant(0));
        self.log_disk_space(event);
        let times = match event {
            Some(LogEvent::Flushed(_)) => self.awaiting_segment_rename.take(),
            _ => None,
        };
        Ok(event.map(|event| LogDone { event, times }))
    }
}

impl LogDriver {
    #[cold]
    fn warn_of_limit(&mut self, ring: &Ring, now: Instant) {
        self.rerouted = ring.rerouted();
        if self.limit_warnings.admit(now).is_some() {
            tracing::warn!(
                "io_uring lacked a thread or memory to write the log, so the node uses its own \
                 disk thread for a while, which is as durable. Check the limits of threads \
                 (pids.max, TasksMax=, ulimit -u) and of memory"
            );
        }
    }

    fn notify_written(&mut self) {
        if self.executor.is_written() {
            self.writer.on_group_written();
        }
    }

    fn log_disk_space(&self, event: Option<LogEvent>) {
        match (event, self.writer.why_full()) {
            (Some(LogEvent::DiskFull), Some(why)) => tracing::error!(
                error = %why,
                "the disk is full: a leader rejects client appends and tries to transfer \
                 leadership. Free disk space; the node recovers within seconds, without a restart"
            ),
            (Some(LogEvent::DiskHasRoom), _) => tracing::info!("the disk has free space again"),
            _ => {}
        }
    }
}

/// The number of bytes that take about as long to copy as a system call takes.
const LONG_COPY_BYTES: usize = 32 * 1024;

/// Minimum `RLIMIT_MEMLOCK` at which write buffers are registered. The rings of all the user's
/// nodes count against the same limit and take precedence.
const MEMLOCK_BYTES_MIN: u64 = 64 << 20;

fn register_buffers(writer: &mut LogWriter<FileDisk>, ring: &mut Ring) {
    let limit = getrlimit(Resource::Memlock).current;
    if let Some(limit) = limit.filter(|limit| *limit < MEMLOCK_BYTES_MIN) {
        if ring.engine() == quorate_ring::Engine::Uring {
            tracing::info!(
                limit,
                "the log's write buffers are not locked in memory, so large writes are slower. \
                 Raise the limit of locked memory to 64 MiB (ulimit -l, LimitMEMLOCK=)"
            );
        }
        return;
    }
    let mut buffers: Vec<&mut AlignedBuf> = writer.group_buffers().collect();
    if let Err(error) = ring.register_buffers(&mut buffers) {
        tracing::warn!(
            %error,
            "the kernel cannot lock the log's write buffers in memory, so large writes are slower. \
             Raise the limit of locked memory (ulimit -l, LimitMEMLOCK=)"
        );
    }
}

/// Capacity of the log loop's command mailbox.
pub const COMMANDS_MAX: usize = 4096;
/// Capacity of the mailbox for log reports to the raft loop.
pub const REPORTS_MAX: usize = 4096;

/// The event loop that runs the log writer on a dedicated thread.
pub struct LogLoop {
    ring: Ring,
    clock: Clock,
    driver: LogDriver,
    background: Background,
    commands: Arc<Mailbox<Vec<LogCommand>>>,
    reports: Arc<Mailbox<LogReport>>,
    wait: WaitKind,
}

const DATA: u64 = 1;
const MARK: u64 = 2;
const FLUSH: u64 = 3;

impl LogLoop {
    /// Sets the histogram that records write group latency.
    pub(crate) fn with_latency_histogram(mut self, syncs: Arc<Histogram>) -> Self {
        self.driver.syncs = syncs;
        self
    }

    /// Sets the tuner that chooses the flush method by measuring the write groups.
    pub(crate) fn with_flush_tuner(self, tuner: Option<FlushTuner>) -> Self {
        let driver = self.driver.with_flush_tuner(tuner);
        Self { driver, ..self }
    }

    /// Ring size of the log loop, which has at most two writes and a flush in flight besides the
    /// ring's internal operations.
    pub const RING_ENTRIES: u32 = 16;

    /// Creates a loop that feeds `commands` to `writer` and sends results to `reports`.
    #[must_use]
    pub fn new(
        mut ring: Ring,
        clock: Clock,
        writer: LogWriter<FileDisk>,
        method: FlushMethod,
        background: Background,
        metrics: Arc<LogMetrics>,
        commands: Arc<Mailbox<Vec<LogCommand>>>,
        reports: Arc<Mailbox<LogReport>>,
        wait: WaitKind,
    ) -> Self {
        let ops = DiskOps {
            data: DATA,
            mark: MARK,
            flush: FLUSH,
        };
        let driver = LogDriver::new(writer, &mut ring, ops, method, background.clone(), metrics);
        Self {
            ring,
            clock,
            driver,
            background,
            commands,
            reports,
            wait,
        }
    }

    /// Runs until the log is closed or the disk fails.
    pub fn run(mut self) {
        let mut completions: Vec<Completion> = Vec::new();
        let mut now = self.clock.instant();
        while !thread_group::is_stopping() {
            while let Some(mut commands) = self.commands.receive() {
                commands
                    .drain(..)
                    .for_each(|command| self.driver.on_command(command));
                self.commands.recycle(commands);
            }
            while let Some(Done::Storage(done)) = self.background.next_result() {
                let outcome = self.driver.on_job_done(done);
                if self.report(outcome) {
                    return;
                }
            }
            self.driver.start_io(&mut self.ring, now);
            let timeout = self.driver.next_deadline().map(|at| at.since(now));
            if let Err(error) = self.ring.turn(self.wait.until(timeout), &mut completions) {
                panic!("the I/O engine of the log writer failed: {error}");
            }
            now = self.clock.instant();
            for Completion { user, kind } in completions.drain(..) {
                let outcome = self.driver.on_completion(&mut self.ring, now, user, kind);
                if self.report(outcome) {
                    return;
                }
            }
        }
    }

    /// Sends an outcome to the raft loop. Returns `true` if the log has closed or failed.
    fn report(&mut self, outcome: Result<Option<LogDone>, StorageError>) -> bool {
        let Some(report) = outcome.transpose() else {
            return false;
        };
        let last = match &report {
            Ok(done) => done.event == LogEvent::Closed,
            Err(_) => true,
        };
        assert!(
            self.reports.send(report).is_ok(),
            "{REPORTS_MAX} log reports are unread"
        );
        last
    }
}
