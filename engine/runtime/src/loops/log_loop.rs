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
use crate::loops::disk_budget::delays::WriteDelayTracker;
use crate::loops::disk_budget::zeros::ZeroFillSelector;
use crate::loops::flush_tuner::{FlushTuner, GroupSample};
use crate::loops::wait::Waiter;
use crate::thread_group;
use quorate_observe::clock::Clock;
use quorate_observe::metrics::{Histogram, LogMetrics};
use quorate_raft::Instant;
use quorate_replica::replica::FULL_DISK_RETRY_MS;
use quorate_ring::{AlignedBuf, Completion, CompletionKind, Ring};
use quorate_storage::disk_io::{DiskOps, FlushMethod, GroupExecutor};
use quorate_storage::{
    FileDisk, GroupTimes, Io, JOURNAL_SETTLE_INTERVAL_MS, JobDone, LogEvent, LogWriter,
    StampedBatch, StorageError, WriterStats, ZeroFillPolicy,
};
pub use quorate_storage::{LogCommand, LogDone, LogReport};
use quorate_wire::problems::throttle::Throttle;
use rustix::process::{Resource, getrlimit};
use std::sync::Arc;

/// Drives a log writer, running its write groups on a ring and its blocking jobs in the background.
pub struct LogDriver {
    writer: LogWriter<FileDisk>,
    write_group_executor: GroupExecutor,
    flush_tuner: FlushTuner,
    /// The time at which the last write group became durable.
    last_flushed_at: Instant,
    background_jobs: Background,
    metrics: Arc<LogMetrics>,
    sync_latency: Arc<Histogram>,
    /// Timings of a flushed write group whose report is delayed, until earlier writes or its
    /// segment's file name are durable.
    unreported_times: Option<GroupTimes>,
    /// The time at which to next put the batches of the journal in their place.
    next_settle_at: Option<Instant>,
    /// The time of the next retry after the disk was full.
    disk_full_retry_at: Option<Instant>,
    /// The time at which to next checkpoint the log end offset.
    next_log_end_checkpoint_at: Option<Instant>,
    should_checkpoint_log_end: bool,
    write_delays: WriteDelayTracker,
    zero_fill_policy: ZeroFillSelector,
    /// The time at which to reconsider paused or skipped zero-filling.
    next_zero_fill_decision_at: Option<Instant>,
    /// The value of [`Ring::rerouted_disk_op_count`] after the last write group.
    seen_thread_fallbacks: u64,
    fallback_warning_throttle: Throttle,
}

/// Interval between checkpoints of the log end offset. After a crash, the checkpoint reveals a last
/// segment that was replaced by an older copy, unless only appends since the checkpoint are
/// missing.
const LOG_END_CHECKPOINT_INTERVAL_MS: u64 = 1000;

impl LogDriver {
    /// Creates a driver for `writer` that uses `ring` for write groups and `background_jobs` for
    /// blocking jobs.
    #[must_use]
    pub fn new(
        mut writer: LogWriter<FileDisk>,
        ring: &mut Ring,
        ops: DiskOps,
        method: FlushMethod,
        background_jobs: Background,
        metrics: Arc<LogMetrics>,
    ) -> Self {
        if !method.needs_disk_threads() {
            register_buffers(&mut writer, ring);
        }
        Self {
            writer,
            write_group_executor: GroupExecutor::new(ops, method),
            flush_tuner: FlushTuner::with_fixed_method(method),
            last_flushed_at: Instant(0),
            background_jobs,
            metrics,
            sync_latency: Arc::default(),
            unreported_times: None,
            next_settle_at: None,
            disk_full_retry_at: None,
            next_log_end_checkpoint_at: None,
            should_checkpoint_log_end: true,
            write_delays: WriteDelayTracker::default(),
            zero_fill_policy: ZeroFillSelector::default(),
            next_zero_fill_decision_at: None,
            seen_thread_fallbacks: 0,
            fallback_warning_throttle: Throttle::new(1, 600_000),
        }
    }

    /// Sets the histogram that records each write group's latency, from first write to completed
    /// flush.
    pub(crate) fn with_latency_histogram(self, sync_latency: Arc<Histogram>) -> Self {
        Self {
            sync_latency,
            ..self
        }
    }

    /// Sets the tuner that chooses how groups are flushed, by measuring them.
    pub(crate) fn with_flush_tuner(self, flush_tuner: FlushTuner) -> Self {
        Self {
            flush_tuner,
            ..self
        }
    }

    /// Disables checkpoints of the log end offset, for logs that are not needed after a crash.
    pub fn stop_noting(&mut self) {
        self.should_checkpoint_log_end = false;
    }

    /// Returns when [`Self::start_io`] must next be called even if no event arrives.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        Instant::earliest([
            self.disk_full_retry_at,
            self.next_settle_at,
            self.next_log_end_checkpoint_at,
            self.next_zero_fill_decision_at,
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

    /// Queues a batch, like [`LogCommand::Append`].
    pub(crate) fn append(&mut self, batch: StampedBatch) {
        self.writer.append(batch);
    }

    /// Starts the writer's pending I/O. Call this once per iteration, after queuing all commands,
    /// so that they share one write group.
    pub fn start_io(&mut self, ring: &mut Ring, now: Instant) {
        self.retry_while_disk_full(now);
        self.checkpoint_log_end(now);
        self.settle_journal(now);
        if self
            .next_zero_fill_decision_at
            .unwrap_or(self.zero_fill_policy.next_decision_at())
            <= now
        {
            self.update_zero_fill_decision(now);
        }
        if self.writer.is_idle() {
            return;
        }
        while let Some(io) = self.writer.poll() {
            match io {
                Io::Group(group) => {
                    if group.batch_bytes() > 0 {
                        self.write_delays
                            .on_write_group_start(self.background_jobs.disk_budget());
                    }
                    self.write_group_executor.start(ring, now, group);
                }
                Io::Job(job) => {
                    self.zero_fill_policy.on_zero_fill(job.zero_fill_bytes());
                    self.background_jobs.run_job(job);
                }
            }
        }
        // Start the timer now, because the group that has just started may be the last input.
        if self.next_settle_at.is_none() {
            self.settle_journal(now);
        }
        // Submit first, so that the disk is not idle during a large copy into the next group.
        if self.writer.waiting_bytes() >= LARGE_COPY_THRESHOLD_BYTES {
            ring.submit();
        }
        self.writer.fill_next_group();
    }

    #[inline(never)]
    fn update_zero_fill_decision(&mut self, now: Instant) {
        if self.zero_fill_policy.next_decision_at() <= now {
            self.zero_fill_policy
                .update_decision(now, self.background_jobs.zero_fill_saving_ns());
        }
        let pause_ms = self
            .background_jobs
            .disk_budget()
            .remaining_pause()
            .as_millis() as u64;
        let (zeros, again_at) = match pause_ms {
            _ if self.zero_fill_policy.should_skip_zero_fill() => (
                ZeroFillPolicy::Skip,
                Some(self.zero_fill_policy.next_decision_at()),
            ),
            0 => (ZeroFillPolicy::Write, None),
            _ => (ZeroFillPolicy::Yield, Some(now.plus_ms(pause_ms))),
        };
        self.writer.set_zero_fill_policy(zeros);
        self.next_zero_fill_decision_at = again_at;
    }

    /// Retries periodically while the disk is full.
    fn retry_while_disk_full(&mut self, now: Instant) {
        if !self.writer.waits_for_room() {
            self.disk_full_retry_at = None;
        } else if self.disk_full_retry_at.is_some_and(|at| at <= now) {
            self.disk_full_retry_at = None;
            self.writer.try_again();
        } else if self.disk_full_retry_at.is_none() {
            self.disk_full_retry_at = Some(now.plus_ms(FULL_DISK_RETRY_MS));
        }
    }

    /// Checkpoints the log end offset periodically, if it has changed.
    fn checkpoint_log_end(&mut self, now: Instant) {
        if !self.should_checkpoint_log_end || !self.writer.has_unnoted_end() {
            self.next_log_end_checkpoint_at = None;
        } else if self.next_log_end_checkpoint_at.is_some_and(|at| at <= now) {
            self.next_log_end_checkpoint_at = None;
            self.writer.note_end();
        } else if self.next_log_end_checkpoint_at.is_none() {
            self.next_log_end_checkpoint_at = Some(now.plus_ms(LOG_END_CHECKPOINT_INTERVAL_MS));
        }
    }

    /// Puts the batches of the journal in their place periodically, while there are any.
    fn settle_journal(&mut self, now: Instant) {
        if !self.writer.has_unsettled_batches() {
            self.next_settle_at = None;
        } else if self.next_settle_at.is_none_or(|at| at <= now) {
            let next = now.plus_ms(JOURNAL_SETTLE_INTERVAL_MS);
            if self.next_settle_at.replace(next).is_some() {
                self.writer.settle();
            }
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
        let done = self
            .write_group_executor
            .on_completion(ring, now, user, kind);
        let Some((group, result, times)) = done else {
            self.notify_if_group_written();
            return Ok(None);
        };
        let before = *self.writer.stats();
        let is_commit = group.batch_bytes() > 0;
        let is_large = group.data.is_some();
        let event = self.writer.on_group_done(group, result)?;
        self.notify_if_group_written();
        if ring.rerouted_disk_op_count() != self.seen_thread_fallbacks {
            self.warn_of_thread_fallback(ring, now);
        }
        if is_commit {
            let record_count = match event {
                Some(LogEvent::Flushed(flushed)) => {
                    flushed.end_offset.0.abs_diff(flushed.located.base_offset.0)
                }
                // These records count when the earlier group is durable too.
                _ => 0,
            };
            self.measure_write_group(ring, times, is_large, record_count, &before);
            self.unreported_times = Some(times);
        }
        Ok(self.with_times(event))
    }

    /// Attaches the timings of the last flushed group to an event that reports groups.
    fn with_times(&mut self, event: Option<LogEvent>) -> Option<LogDone> {
        let times = match event {
            Some(LogEvent::Flushed(_)) => self.unreported_times.take(),
            _ => None,
        };
        event.map(|event| LogDone {
            event,
            times,
            do_groups_overlap: self.flush_tuner.plan().should_overlap,
        })
    }

    fn measure_write_group(
        &mut self,
        ring: &mut Ring,
        mut times: GroupTimes,
        is_large: bool,
        record_count: u64,
        before: &WriterStats,
    ) {
        self.metrics.on_group(times, before, self.writer.stats());
        (self.sync_latency).record(times.flushed.0.saturating_sub(times.started.0));
        let bytes = self.writer.stats().bytes - before.bytes;
        let last_flushed_at = std::mem::replace(&mut self.last_flushed_at, times.flushed);
        let has_overlapped = times.started < last_flushed_at;
        if is_large && has_overlapped {
            // The flushes of large groups take turns, and the wait is no property of this group.
            times.started = last_flushed_at;
        }
        let group =
            self.write_delays
                .on_write_group_end(self.background_jobs.disk_budget(), times, bytes);
        self.zero_fill_policy.on_write_group(group);
        let sample = GroupSample {
            latency_ns: group.latency_ns.unsigned_abs(),
            batch_count: self.writer.stats().batches - before.batches,
            record_count,
            is_large,
            has_overlapped,
        };
        if let Some(plan) = self.flush_tuner.record(sample) {
            self.write_group_executor
                .set_flush_method(ring, plan.method);
            self.write_group_executor
                .limit_method_to_single_writes(plan.is_for_single_writes);
            self.writer.set_journal_depth(plan.journal_depth());
        }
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
        self.next_zero_fill_decision_at = Some(Instant(0));
        self.report_disk_space_event(event);
        Ok(self.with_times(event))
    }
}

impl LogDriver {
    #[cold]
    fn warn_of_thread_fallback(&mut self, ring: &Ring, now: Instant) {
        self.seen_thread_fallbacks = ring.rerouted_disk_op_count();
        if self.fallback_warning_throttle.admit(now).is_some() {
            tracing::warn!(
                "io_uring lacked a thread or memory to write the log, so the node uses its own \
                 disk thread for a while, which is as durable. Check the limits of threads \
                 (pids.max, TasksMax=, ulimit -u) and of memory"
            );
        }
    }

    fn notify_if_group_written(&mut self) {
        if self.write_group_executor.is_written() {
            self.writer.on_group_written();
        }
    }

    fn report_disk_space_event(&self, event: Option<LogEvent>) {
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
const LARGE_COPY_THRESHOLD_BYTES: usize = 32 * 1024;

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
    background_jobs: Background,
    command_mailbox: Arc<Mailbox<Vec<LogCommand>>>,
    report_mailbox: Arc<Mailbox<LogReport>>,
    waiter: Waiter,
}

const DISK_OP_TAGS: DiskOps = DiskOps { first: 1 };

impl LogLoop {
    /// Sets the histogram that records write group latency.
    pub(crate) fn with_latency_histogram(mut self, syncs: Arc<Histogram>) -> Self {
        self.driver.sync_latency = syncs;
        self
    }

    /// Sets the tuner that chooses how groups are flushed, by measuring them.
    pub(crate) fn with_flush_tuner(self, tuner: FlushTuner) -> Self {
        let driver = self.driver.with_flush_tuner(tuner);
        Self { driver, ..self }
    }

    /// Ring size of the log loop, which has at most [`DiskOps::COUNT`] operations in flight besides
    /// the ring's internal ones.
    pub const RING_ENTRIES: u32 = 32;

    /// Creates a loop that feeds `command_mailbox` to `writer` and sends results to
    /// `report_mailbox`.
    #[must_use]
    pub fn new(
        mut ring: Ring,
        clock: Clock,
        writer: LogWriter<FileDisk>,
        method: FlushMethod,
        background_jobs: Background,
        metrics: Arc<LogMetrics>,
        command_mailbox: Arc<Mailbox<Vec<LogCommand>>>,
        report_mailbox: Arc<Mailbox<LogReport>>,
        waiter: Waiter,
    ) -> Self {
        let driver = LogDriver::new(
            writer,
            &mut ring,
            DISK_OP_TAGS,
            method,
            background_jobs.clone(),
            metrics,
        );
        Self {
            ring,
            clock,
            driver,
            background_jobs,
            command_mailbox,
            report_mailbox,
            waiter,
        }
    }

    /// Runs until the log is closed or the disk fails.
    pub fn run(mut self) {
        let mut completions: Vec<Completion> = Vec::new();
        let mut now = self.clock.instant();
        while !thread_group::is_stopping() {
            while let Some(mut commands) = self.command_mailbox.receive() {
                commands
                    .drain(..)
                    .for_each(|command| self.driver.on_command(command));
                self.command_mailbox.recycle(commands);
            }
            while let Some(Done::Storage(done)) = self.background_jobs.next_result() {
                let outcome = self.driver.on_job_done(done);
                if self.report_to_raft_loop(outcome) {
                    return;
                }
            }
            self.driver.start_io(&mut self.ring, now);
            let wait = self.waiter.until(now, self.driver.next_deadline());
            if let Err(error) = self.ring.turn(wait, &mut completions) {
                panic!("the I/O engine of the log writer failed: {error}");
            }
            now = self.clock.instant();
            for Completion { user, kind } in completions.drain(..) {
                let outcome = self.driver.on_completion(&mut self.ring, now, user, kind);
                if self.report_to_raft_loop(outcome) {
                    return;
                }
            }
        }
    }

    /// Sends an outcome to the raft loop. Returns `true` if the log has closed or failed.
    fn report_to_raft_loop(&mut self, outcome: Result<Option<LogDone>, StorageError>) -> bool {
        let Some(report) = outcome.transpose() else {
            return false;
        };
        let last = match &report {
            Ok(done) => done.event == LogEvent::Closed,
            Err(_) => true,
        };
        assert!(
            self.report_mailbox.send(report).is_ok(),
            "{REPORTS_MAX} log reports are unread"
        );
        last
    }
}
