//! Carries the log writer's groups out on a ring: both writes, then one flush that covers them.
//!
//! Which operations do that is the [`FlushMethod`]. Whatever it is, a short or interrupted write
//! before the flush is written again from memory, all of it, and a failed flush is final.

use crate::disk::file_disk::FileDisk;
use crate::log::events::GroupTimes;
use crate::log::write_group::GroupIo;
use quorate_raft::Instant;
use quorate_ring::{AlignedBuf, CompletionKind, Ring};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::{fmt, io};

/// How often a group may be written again before the disk counts as failed.
const REWRITES_MAX: u32 = 16;

/// A group of this size has a flush of its own, so that the next one can be written meanwhile.
const OVERLAPPED_BYTES: usize = 512 * 1024;

/// By which operations a group becomes durable. None is best everywhere: what a drive makes of a
/// flush and of a forced write differs by a factor of thirty either way, and so does what a busy
/// processor does to each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FlushMethod {
    /// Both writes side by side; when they are complete, fdatasync. Two submissions.
    #[default]
    Parallel,
    /// Another name of [`Self::Parallel`].
    Linked,
    /// Both writes side by side, each durable by itself (RWF_DSYNC): one submission, two flushes.
    Dsync,
    /// A thread that waits in pwrite, pwrite and fdatasync; the ring is only woken.
    Thread,
}

impl FlushMethod {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Parallel, Self::Linked, Self::Dsync, Self::Thread];

    /// Those that differ from each other.
    pub const DISTINCT: [Self; 3] = [Self::Parallel, Self::Dsync, Self::Thread];

    /// Its name in the configuration.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Parallel => "parallel",
            Self::Linked => "linked",
            Self::Dsync => "dsync",
            Self::Thread => "thread",
        }
    }

    /// The method of that name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|method| method.name() == name)
    }

    /// Whether disk operations are to run on threads, whatever the ring stands on.
    #[must_use]
    pub fn needs_disk_threads(self) -> bool {
        self == Self::Thread
    }

    fn is_chain(self) -> bool {
        self == Self::Thread
    }
}

impl fmt::Display for FlushMethod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// User data of the three operations of a group; the loop routes completions by it.
#[derive(Clone, Copy, Debug)]
pub struct DiskOps {
    /// Write of the records.
    pub data: u64,
    /// Write of the mark.
    pub mark: u64,
    /// The flush.
    pub flush: u64,
}

/// Groups on their way to the disk: one that is written, and one that is flushed meanwhile.
pub struct GroupExecutor {
    ops: DiskOps,
    method: FlushMethod,
    /// The one that is written; with a method that flushes in the same submission, until it is
    /// flushed.
    group: Option<InFlight>,
    /// The one before, which was written as a whole before its flush was submitted.
    flushing: Option<InFlight>,
    /// A group failed: nothing is written or flushed any more.
    has_failed: bool,
    /// Stand in a group for its buffers while the kernel has those.
    stand_ins: Vec<AlignedBuf>,
    registers_files: bool,
}

struct InFlight {
    io: GroupIo<FileDisk>,
    file: Arc<OwnedFd>,
    method: FlushMethod,
    /// Operations that have not ended.
    pending: u8,
    /// Both writes were complete and the flush is on its way, or over.
    flushing: bool,
    rewrite: bool,
    rewrites: u32,
    /// An operation did not start, since one before it in the chain had not done all.
    cancelled: bool,
    /// The flush was submitted in a chain with the writes, and
    /// [`Counters::severed`](quorate_ring::Counters::severed) was this before.
    chained: Option<u64>,
    failed: Option<io::Error>,
    times: GroupTimes,
}

impl GroupExecutor {
    /// An idle executor.
    #[must_use]
    pub fn new(ops: DiskOps, method: FlushMethod) -> Self {
        Self {
            ops,
            method,
            group: None,
            flushing: None,
            has_failed: false,
            stand_ins: vec![AlignedBuf::zeroed(0), AlignedBuf::zeroed(0)],
            registers_files: true,
        }
    }

    /// Starts a group, at `now`.
    ///
    /// # Panics
    /// If one is being written: two that share the tail block must never be in flight together.
    pub fn start(&mut self, ring: &mut Ring, now: Instant, io: GroupIo<FileDisk>) {
        assert!(self.group.is_none(), "one group is written at a time");
        let file = Arc::clone(io.file.fd());
        self.register(ring, &file);
        // Groups must end in their order, so one behind such a flush has its own too.
        let overlaps = io.data.len() >= OVERLAPPED_BYTES || self.flushing.is_some();
        let group = self.group.insert(InFlight {
            method: if overlaps {
                FlushMethod::Parallel
            } else {
                self.method
            },
            io,
            file,
            pending: 0,
            flushing: false,
            rewrite: false,
            rewrites: 0,
            cancelled: false,
            chained: None,
            failed: None,
            times: GroupTimes {
                started: now,
                written: now,
                flushed: now,
            },
        });
        group.submit(ring, self.ops, &mut self.stand_ins);
    }

    /// Costs nothing unless the segment is a new one.
    fn register(&mut self, ring: &mut Ring, file: &Arc<OwnedFd>) {
        if self.registers_files
            && let Err(error) = ring.register_file(file)
        {
            tracing::debug!(%error, "the ring cannot register the segment's file");
            self.registers_files = false;
        }
    }

    /// Whether all that was started is written, and its flush submitted.
    #[must_use]
    pub fn is_written(&self) -> bool {
        self.group.is_none() && !self.has_failed
    }

    /// Takes a completion of one of its operations; the group, its result and when it was where,
    /// once it is over.
    pub fn on_completion(
        &mut self,
        ring: &mut Ring,
        now: Instant,
        user: u64,
        kind: CompletionKind,
    ) -> Option<(GroupIo<FileDisk>, io::Result<()>, GroupTimes)> {
        let is_flushed = matches!(kind, CompletionKind::Flushed(_));
        let place = match self.flushing {
            Some(_) if is_flushed => &mut self.flushing,
            _ => &mut self.group,
        };
        let group = place.as_mut().expect("a completion belongs to a group");
        match kind {
            CompletionKind::Wrote { buf, result } => {
                group.on_write(user == self.ops.data, buf, result, &mut self.stand_ins);
                group.times.written = now;
            }
            CompletionKind::Flushed(result) => group.on_flush(result),
            other => panic!("not a disk completion: {other:?}"),
        }
        group.pending -= 1;
        if group.pending > 0 || self.has_failed {
            return None;
        }
        match group.next_step(ring.counters().severed) {
            Step::Write => {
                group.submit(ring, self.ops, &mut self.stand_ins);
                return None;
            }
            Step::Flush => {
                self.flush_next(ring);
                return None;
            }
            Step::Over => {}
        }
        let mut group = place.take()?;
        self.has_failed = group.failed.is_some();
        if !self.has_failed {
            self.flush_next(ring);
        }
        group.times.end(now);
        let result = group.failed.map_or(Ok(()), Err);
        Some((group.io, result, group.times))
    }

    /// Flushes the group that is written, unless the one before it is being flushed: a flush counts
    /// for what was written before it was submitted.
    fn flush_next(&mut self, ring: &mut Ring) {
        if self.flushing.is_none()
            && let Some(group) = &mut self.group
            && group.pending == 0
        {
            group.flush(ring, self.ops);
            std::mem::swap(&mut self.group, &mut self.flushing);
        }
    }
}

/// What a group needs, none of whose operations are under way.
enum Step {
    /// To be written, again.
    Write,
    /// To be flushed; all of it is written.
    Flush,
    Over,
}

impl InFlight {
    fn submit(&mut self, ring: &mut Ring, ops: DiskOps, stand_ins: &mut Vec<AlignedBuf>) {
        let method = self.method;
        self.pending = 2;
        self.rewrite = false;
        self.cancelled = false;
        let mut lend = |buf: &mut AlignedBuf| {
            let stand_in = stand_ins.pop().expect("one for each buffer");
            std::mem::replace(buf, stand_in)
        };
        let writes = [
            (self.io.data_position, lend(&mut self.io.data), ops.data),
            (self.io.mark_position, lend(&mut self.io.mark), ops.mark),
        ];
        for (position, buf, user) in writes {
            if method == FlushMethod::Dsync {
                ring.write_dsync(&self.file, position, buf, user, false);
            } else {
                ring.write(&self.file, position, buf, user, method.is_chain());
            }
        }
        if method.is_chain() {
            self.flush(ring, ops);
            self.chained = Some(ring.counters().severed);
        }
    }

    fn flush(&mut self, ring: &mut Ring, ops: DiskOps) {
        self.pending += 1;
        self.flushing = true;
        self.chained = None;
        ring.fdatasync(&self.file, ops.flush);
    }

    /// All that was submitted has ended.
    fn next_step(&mut self, severed: u64) -> Step {
        if self.failed.is_some() {
            return Step::Over;
        }
        if self.rewrite {
            self.flushing = false;
            return Step::Write;
        }
        if self.cancelled {
            // Without a write that fell short nothing may have been cancelled.
            self.failed = Some(io::Error::from_raw_os_error(libc::ECANCELED));
            return Step::Over;
        }
        // In a chain that was cut in two the flush may have come before the writes.
        let is_in_order = self.chained.is_none_or(|before| before == severed);
        if (self.flushing && is_in_order) || self.method == FlushMethod::Dsync {
            return Step::Over;
        }
        Step::Flush
    }

    fn on_write(
        &mut self,
        is_data: bool,
        buf: AlignedBuf,
        result: io::Result<usize>,
        stand_ins: &mut Vec<AlignedBuf>,
    ) {
        let expected = buf.len();
        let place = if is_data {
            &mut self.io.data
        } else {
            &mut self.io.mark
        };
        stand_ins.push(std::mem::replace(place, buf));
        match result {
            Ok(written) if written == expected => {}
            Ok(_) => self.try_again(io::Error::from(io::ErrorKind::WriteZero)),
            Err(error) if is_cancelled(&error) => self.cancelled = true,
            Err(error) => match error.kind() {
                io::ErrorKind::Interrupted | io::ErrorKind::WouldBlock => self.try_again(error),
                _ => self.failed = Some(error),
            },
        }
    }

    fn on_flush(&mut self, result: io::Result<()>) {
        match result {
            Ok(()) => {}
            Err(error) if is_cancelled(&error) => self.cancelled = true,
            Err(error) => self.failed = Some(error),
        }
    }

    fn try_again(&mut self, error: io::Error) {
        self.rewrite = true;
        self.rewrites += 1;
        if self.rewrites > REWRITES_MAX {
            self.failed = Some(error);
        }
    }
}

fn is_cancelled(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::ECANCELED)
}
