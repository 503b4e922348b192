//! Connects the log writer with its ring and the background threads.
//!
//! `LogWriter` in `storage` forms the groups, and `disk_io.rs` beside it writes and fsyncs them.
//! With `quorate.cores=split` this is a thread of its own, to which the raft loop sends commands.
//! With `fused`, the raft loop drives the same [`LogDriver`] itself.

use crate::crew;
use crate::loops::background::{Background, Done, Mailbox};
use crate::loops::disk_budget::delays::Delays;
use crate::loops::disk_budget::zeros::ZerosChoice;
use crate::loops::raft_loop::WaitKind;
use quorate_observe::clock::Clock;
use quorate_observe::metrics::{Histogram, LogMetrics};
use quorate_raft::Instant;
use quorate_replica::replica::FULL_DISK_RETRY_MS;
use quorate_ring::{AlignedBuf, Completion, CompletionKind, Ring};
use quorate_storage::disk_io::{DiskOps, FlushMethod, GroupExecutor};
use quorate_storage::{
    FileDisk, GroupTimes, Io, JobDone, LogEvent, LogWriter, StorageError, WriterStats, Zeros,
};
pub use quorate_storage::{LogCommand, LogDone, LogReport};
use rustix::process::{Resource, getrlimit};
use std::sync::Arc;

/// The log writer with the ring and the background thread that carry its I/O out.
pub struct LogDriver {
    writer: LogWriter<FileDisk>,
    executor: GroupExecutor,
    background: Background,
    metrics: Arc<LogMetrics>,
    syncs: Arc<Histogram>,
    /// Of a group that is flushed, in a segment whose name is not durable yet.
    unnamed: Option<GroupTimes>,
    /// When to try again what found no room.
    again_at: Option<Instant>,
    /// When to note how far the log is.
    note_at: Option<Instant>,
    notes_end: bool,
    delays: Delays,
    zeros: ZerosChoice,
    /// When zeros that pause or are left out may continue.
    zeros_at: Option<Instant>,
}

/// Between two notes of the log's end while it grows. What a killed node had appended since the
/// last one is not missed if somebody puts an older copy of the last segment in its place.
const NOTE_PAUSE_MS: u64 = 1000;

impl LogDriver {
    /// Drives `writer` on `ring`; its blocking jobs go to `background`.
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
            background,
            metrics,
            syncs: Arc::default(),
            unnamed: None,
            again_at: None,
            note_at: None,
            notes_end: true,
            delays: Delays::default(),
            zeros: ZerosChoice::default(),
            zeros_at: None,
        }
    }

    /// `syncs` gets the time of each group, from its first write to the end of its flush.
    pub(crate) fn timed_in(self, syncs: Arc<Histogram>) -> Self {
        Self { syncs, ..self }
    }

    /// Notes no more how far the log is: for logs that nobody needs after a kill.
    pub fn stop_noting(&mut self) {
        self.notes_end = false;
    }

    /// When [`Self::start_io`] has something to do that nothing announces.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        Instant::earliest([self.again_at, self.note_at, self.zeros_at])
    }

    /// Whether the segment after the active one is prepared.
    #[must_use]
    pub fn has_spare(&self) -> bool {
        self.writer.has_spare()
    }

    /// What the writer counts.
    #[must_use]
    pub fn stats(&self) -> &WriterStats {
        self.writer.stats()
    }

    /// Takes a command. Nothing is started before [`Self::start_io`].
    pub fn on_command(&mut self, command: LogCommand) {
        self.writer.on_command(command);
    }

    /// Starts what the writer wants to be done next. Called once per turn, after its commands, so
    /// that all of them share one group.
    pub fn start_io(&mut self, ring: &mut Ring, now: Instant) {
        self.wait_for_room(now);
        self.note_end(now);
        if self.zeros_at.unwrap_or(self.zeros.due()) <= now {
            self.choose_zeros(now);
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
                    self.zeros.on_zeros(job.zero_bytes());
                    self.background.run_job(job);
                }
            }
        }
        // The disk should not wait while much is copied for the next group.
        if self.writer.waiting_bytes() >= LONG_COPY_BYTES {
            ring.submit();
        }
        self.writer.fill_next_group();
    }

    #[inline(never)]
    fn choose_zeros(&mut self, now: Instant) {
        if self.zeros.due() <= now {
            self.zeros.decide(now, self.background.zeros_saving_ns());
        }
        let pause_ms = self.background.budget().pause().as_millis() as u64;
        let (zeros, again_at) = match pause_ms {
            _ if self.zeros.skips() => (Zeros::Skip, Some(self.zeros.due())),
            0 => (Zeros::Write, None),
            _ => (Zeros::Yield, Some(now.plus_ms(pause_ms))),
        };
        self.writer.set_zeros(zeros);
        self.zeros_at = again_at;
    }

    /// Tries again now and then as long as the disk is full.
    fn wait_for_room(&mut self, now: Instant) {
        if !self.writer.waits_for_room() {
            self.again_at = None;
        } else if self.again_at.is_some_and(|at| at <= now) {
            self.again_at = None;
            self.writer.try_again();
        } else if self.again_at.is_none() {
            self.again_at = Some(now.plus_ms(FULL_DISK_RETRY_MS));
        }
    }

    /// Has the end noted, once in a while and only if there is anything new.
    fn note_end(&mut self, now: Instant) {
        if !self.notes_end || !self.writer.has_unnoted_end() {
            self.note_at = None;
        } else if self.note_at.is_some_and(|at| at <= now) {
            self.note_at = None;
            self.writer.note_end();
        } else if self.note_at.is_none() {
            self.note_at = Some(now.plus_ms(NOTE_PAUSE_MS));
        }
    }

    /// A write or flush of the group in flight completed.
    ///
    /// # Errors
    /// If the disk failed: final.
    pub fn on_completion(
        &mut self,
        ring: &mut Ring,
        now: Instant,
        user: u64,
        kind: CompletionKind,
    ) -> Result<Option<LogDone>, StorageError> {
        let done = self.executor.on_completion(ring, now, user, kind);
        let Some((group, result, times)) = done else {
            self.tell_of_written();
            return Ok(None);
        };
        let before = *self.writer.stats();
        let event = self.writer.on_group_done(group, result)?;
        self.tell_of_written();
        self.metrics.on_group(times, &before, self.writer.stats());
        (self.syncs).record(times.flushed.0.saturating_sub(times.started.0));
        let bytes = self.writer.stats().bytes - before.bytes;
        let group = self.delays.on_end(self.background.budget(), times, bytes);
        self.zeros.on_group(group);
        if event.is_none() {
            self.unnamed = Some(times);
        }
        Ok(event.map(|event| LogDone {
            event,
            times: Some(times),
        }))
    }

    /// A blocking job ended.
    ///
    /// # Errors
    /// If the disk failed: final.
    pub fn on_job_done(
        &mut self,
        done: JobDone<FileDisk>,
    ) -> Result<Option<LogDone>, StorageError> {
        let event = self.writer.on_job_done(done)?;
        // The budget may have changed since the last step.
        self.zeros_at = Some(Instant(0));
        self.tell_of_room(event);
        let times = match event {
            Some(LogEvent::Flushed(_)) => self.unnamed.take(),
            _ => None,
        };
        Ok(event.map(|event| LogDone { event, times }))
    }
}

impl LogDriver {
    fn tell_of_written(&mut self) {
        if self.executor.is_written() {
            self.writer.on_group_written();
        }
    }

    fn tell_of_room(&self, event: Option<LogEvent>) {
        match (event, self.writer.why_full()) {
            (Some(LogEvent::DiskFull), Some(why)) => tracing::error!(
                error = %why,
                "the disk is full: a leader rejects client appends and tries to hand over \
                 leadership. Free disk space; the node recovers within seconds, without a restart"
            ),
            (Some(LogEvent::DiskHasRoom), _) => tracing::info!("the disk has free space again"),
            _ => {}
        }
    }
}

/// Copying as much takes about as long as a system call.
const LONG_COPY_BYTES: usize = 32 * 1024;

/// Locked memory that a user must be allowed for buffers to be registered. Rings count against the
/// same limit, of all nodes of the user together, and no node starts without those.
const LOCKED_BYTES_ENOUGH: u64 = 64 << 20;

fn register_buffers(writer: &mut LogWriter<FileDisk>, ring: &mut Ring) {
    let limit = getrlimit(Resource::Memlock).current;
    if let Some(limit) = limit.filter(|limit| *limit < LOCKED_BYTES_ENOUGH) {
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

/// Commands that may wait for the log writer.
pub const COMMANDS_MAX: usize = 4096;
/// Reports that may wait for the raft loop.
pub const REPORTS_MAX: usize = 4096;

/// The log writer's own loop.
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
    /// As [`LogDriver::timed_in`].
    pub(crate) fn timed_in(mut self, syncs: Arc<Histogram>) -> Self {
        self.driver.syncs = syncs;
        self
    }

    /// Two writes and a flush are in flight at most, and the ring's own wake-up read.
    pub const RING_ENTRIES: u32 = 16;

    /// The loop around `writer`, between the two mailboxes.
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
        while !crew::is_over() {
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
                panic!("the ring of the log writer failed: {error}");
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

    /// Passes an outcome on; whether it was the last.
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
