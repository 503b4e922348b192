//! Executes the log writer's write groups on a ring.
//!
//! Each group needs two writes, its data and its mark, and a flush that covers both.
//! [`FlushMethod`] selects the operations. Large groups are pipelined:
//!
//! ```text
//! group n      | write | fdatasync |
//! group n + 1          | write |   | fdatasync |
//! ```
//!
//! Only one group is written at a time, because consecutive groups can share a block. A flush
//! counts only for writes that completed before it started, and groups complete in order. After a
//! short or interrupted write, the whole group is rewritten from memory. A failed flush is fatal.
//!
//! Only a full group is written during the previous group's flush. A smaller group waits and
//! collects more appends, because overlapping all groups makes commits slower (see "Overlapping
//! groups" in `bench/DESIGN.md`).

use crate::disk::file_disk::FileDisk;
use crate::log::events::GroupTimes;
use crate::log::write_group::GroupIo;
use quorate_raft::Instant;
use quorate_ring::{AlignedBuf, CompletionKind, Ring};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::{fmt, io};

/// The maximum number of retries after short or interrupted writes before the disk counts as
/// failed.
const WRITE_RETRIES_MAX: u32 = 16;

/// The write size from which the flush is submitted as a separate step, so that the next write can
/// run during that flush.
const OVERLAPPED_FLUSH_BYTES_MIN: usize = 512 * 1024;

/// The operations used to make a write group durable. The best choice depends on the drive and the
/// CPU load: flushes and synchronous writes can differ thirtyfold in either direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FlushMethod {
    /// Writes the batches and their recovery metadata concurrently, then calls fdatasync. Takes two
    /// submissions.
    #[default]
    Parallel,
    /// An alias for [`Self::Parallel`].
    Linked,
    /// Writes the batches and their recovery metadata concurrently with `RWF_DSYNC`. Takes one
    /// submission and two flushes.
    Dsync,
    /// Writes the batches and their recovery metadata and calls fdatasync on a worker thread, which
    /// then wakes the event loop.
    Thread,
}

impl FlushMethod {
    /// All flush methods, including aliases.
    pub const ALL: [Self; 4] = [Self::Parallel, Self::Linked, Self::Dsync, Self::Thread];

    /// All flush methods, excluding aliases.
    pub const DISTINCT: [Self; 3] = [Self::Parallel, Self::Dsync, Self::Thread];

    /// Returns the method's name in the configuration.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Parallel => "parallel",
            Self::Linked => "linked",
            Self::Dsync => "dsync",
            Self::Thread => "thread",
        }
    }

    /// Parses a method from its configuration name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|method| method.name() == name)
    }

    /// Returns whether disk operations must run on worker threads, regardless of the ring's
    /// backend.
    #[must_use]
    pub fn needs_disk_threads(self) -> bool {
        self == Self::Thread
    }

    fn links_flush_to_writes(self) -> bool {
        self == Self::Thread
    }
}

impl fmt::Display for FlushMethod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The `user_data` tags by which the event loop routes a write group's completions.
#[derive(Clone, Copy, Debug)]
pub struct DiskOps {
    /// The `user_data` tag of the write that carries the batches.
    pub data: u64,
    /// The `user_data` tag of the write that carries the recovery metadata.
    pub mark: u64,
    /// The tag of the flush.
    pub flush: u64,
}

/// The I/O driver for write groups (batches that share one fsync). It can write one group while
/// flushing the previous one.
pub struct GroupExecutor {
    completion_tags: DiskOps,
    flush_method: FlushMethod,
    /// The group of batches being written. A group whose flush was submitted together with its
    /// writes stays in this field until the flush completes.
    writing_group: Option<InFlightWriteGroup>,
    /// The fully written group whose flush is in flight.
    flushing_group: Option<InFlightWriteGroup>,
    /// Whether a write or flush has failed, which stops all further I/O.
    has_failed: bool,
    /// Empty placeholders for a group's buffers while the kernel owns them.
    placeholder_buffers: Vec<AlignedBuf>,
    should_register_files: bool,
}

struct InFlightWriteGroup {
    write_request: GroupIo<FileDisk>,
    file: Arc<OwnedFd>,
    flush_method: FlushMethod,
    /// The number of operations still in flight.
    pending_op_count: u8,
    /// Whether the flush has been submitted.
    is_flush_submitted: bool,
    needs_write_retry: bool,
    write_retry_count: u32,
    /// Whether a linked operation was cancelled because an earlier write in the sequence was short
    /// or failed.
    has_cancelled_op: bool,
    /// The value of [`Counters::severed`](quorate_ring::Counters::severed) when the flush was
    /// submitted as an operation linked to the writes.
    ///
    /// If the counter has changed since, the link may have been broken, and the flush may have run
    /// before the writes.
    partial_submissions_at_flush: Option<u64>,
    error: Option<io::Error>,
    io_timestamps: GroupTimes,
}

impl GroupExecutor {
    /// Creates an idle executor.
    #[must_use]
    pub fn new(completion_tags: DiskOps, flush_method: FlushMethod) -> Self {
        Self {
            completion_tags,
            flush_method,
            writing_group: None,
            flushing_group: None,
            has_failed: false,
            placeholder_buffers: vec![AlignedBuf::zeroed(0), AlignedBuf::zeroed(0)],
            should_register_files: true,
        }
    }

    /// Changes the flush method for the groups that start later.
    pub fn set_flush_method(&mut self, ring: &mut Ring, method: FlushMethod) {
        ring.use_disk_threads(method.needs_disk_threads());
        self.flush_method = method;
    }

    /// Submits the writes for a group of batches, and records `now` as their start time.
    ///
    /// # Panics
    /// Panics if another group is still being written. Consecutive groups can share a disk block,
    /// so their writes must not overlap.
    pub fn start(&mut self, ring: &mut Ring, now: Instant, io: GroupIo<FileDisk>) {
        assert!(
            self.writing_group.is_none(),
            "one group is written at a time"
        );
        let file = Arc::clone(io.file.fd());
        self.register_segment_file(ring, &file);
        // Groups must complete in order, so a group that overlaps a flush is also flushed
        // separately.
        let overlaps = io.data.len() >= OVERLAPPED_FLUSH_BYTES_MIN || self.flushing_group.is_some();
        let group = self.writing_group.insert(InFlightWriteGroup {
            flush_method: if overlaps {
                FlushMethod::Parallel
            } else {
                self.flush_method
            },
            write_request: io,
            file,
            pending_op_count: 0,
            is_flush_submitted: false,
            needs_write_retry: false,
            write_retry_count: 0,
            has_cancelled_op: false,
            partial_submissions_at_flush: None,
            error: None,
            io_timestamps: GroupTimes {
                started: now,
                written: now,
                flushed: now,
            },
        });
        group.submit(ring, self.completion_tags, &mut self.placeholder_buffers);
    }

    /// Registers the segment file with the ring. This is free if it is already registered.
    fn register_segment_file(&mut self, ring: &mut Ring, file: &Arc<OwnedFd>) {
        if self.should_register_files
            && let Err(error) = ring.register_file(file)
        {
            tracing::debug!(%error, "the ring cannot register the segment's file");
            self.should_register_files = false;
        }
    }

    /// Returns whether every started group is fully written and has its flush submitted.
    #[must_use]
    pub fn is_written(&self) -> bool {
        self.writing_group.is_none() && !self.has_failed
    }

    /// Handles a ring completion. Returns the group, its result and its timings once it has
    /// finished.
    pub fn on_completion(
        &mut self,
        ring: &mut Ring,
        now: Instant,
        user: u64,
        kind: CompletionKind,
    ) -> Option<(GroupIo<FileDisk>, io::Result<()>, GroupTimes)> {
        let is_flushed = matches!(kind, CompletionKind::Flushed(_));
        let place = match self.flushing_group {
            Some(_) if is_flushed => &mut self.flushing_group,
            _ => &mut self.writing_group,
        };
        let group = place.as_mut().expect("a completion belongs to a group");
        match kind {
            CompletionKind::Wrote { buf, result } => {
                group.on_write(
                    user == self.completion_tags.data,
                    buf,
                    result,
                    &mut self.placeholder_buffers,
                );
                group.io_timestamps.written = now;
            }
            CompletionKind::Flushed(result) => group.on_flush(result),
            other => panic!("not a disk completion: {other:?}"),
        }
        group.pending_op_count -= 1;
        if group.pending_op_count > 0 || self.has_failed {
            return None;
        }
        match group.next_action(ring.counters().severed) {
            WriteGroupAction::Write => {
                group.submit(ring, self.completion_tags, &mut self.placeholder_buffers);
                return None;
            }
            WriteGroupAction::Flush => {
                self.flush_written_group(ring);
                return None;
            }
            WriteGroupAction::Over => {}
        }
        let mut group = place.take()?;
        self.has_failed = group.error.is_some();
        if !self.has_failed {
            self.flush_written_group(ring);
        }
        group.io_timestamps.end(now);
        let result = group.error.map_or(Ok(()), Err);
        Some((group.write_request, result, group.io_timestamps))
    }

    /// Submits the flush for a fully written group, unless another flush is in flight. The earlier
    /// flush does not cover writes made after its submission.
    fn flush_written_group(&mut self, ring: &mut Ring) {
        if self.flushing_group.is_none()
            && let Some(group) = &mut self.writing_group
            && group.pending_op_count == 0
        {
            group.flush(ring, self.completion_tags);
            std::mem::swap(&mut self.writing_group, &mut self.flushing_group);
        }
    }
}

/// The next action for a write group once its pending operations have completed.
enum WriteGroupAction {
    /// Write the batches and their recovery metadata again.
    Write,
    /// Flush the completed writes.
    Flush,
    Over,
}

impl InFlightWriteGroup {
    fn submit(&mut self, ring: &mut Ring, ops: DiskOps, placeholders: &mut Vec<AlignedBuf>) {
        let method = self.flush_method;
        self.pending_op_count = 2;
        self.needs_write_retry = false;
        self.has_cancelled_op = false;
        let mut lend = |buf: &mut AlignedBuf| {
            let placeholder = placeholders.pop().expect("one for each buffer");
            std::mem::replace(buf, placeholder)
        };
        let writes = [
            (
                self.write_request.data_position,
                lend(&mut self.write_request.data),
                ops.data,
            ),
            (
                self.write_request.mark_position,
                lend(&mut self.write_request.mark),
                ops.mark,
            ),
        ];
        for (position, buf, user) in writes {
            if method == FlushMethod::Dsync {
                ring.write_dsync(&self.file, position, buf, user, false);
            } else {
                ring.write(
                    &self.file,
                    position,
                    buf,
                    user,
                    method.links_flush_to_writes(),
                );
            }
        }
        if method.links_flush_to_writes() {
            self.flush(ring, ops);
            self.partial_submissions_at_flush = Some(ring.counters().severed);
        }
    }

    fn flush(&mut self, ring: &mut Ring, ops: DiskOps) {
        self.pending_op_count += 1;
        self.is_flush_submitted = true;
        self.partial_submissions_at_flush = None;
        ring.fdatasync(&self.file, ops.flush);
    }

    /// Chooses the next action after all submitted operations have completed.
    fn next_action(&mut self, severed: u64) -> WriteGroupAction {
        if self.error.is_some() {
            return WriteGroupAction::Over;
        }
        if self.needs_write_retry {
            self.is_flush_submitted = false;
            return WriteGroupAction::Write;
        }
        if self.has_cancelled_op {
            // A cancellation is expected only after a short write.
            self.error = Some(io::Error::from_raw_os_error(libc::ECANCELED));
            return WriteGroupAction::Over;
        }
        // In a chain that was cut in two the flush may have come before the writes.
        let is_in_order = self
            .partial_submissions_at_flush
            .is_none_or(|before| before == severed);
        if (self.is_flush_submitted && is_in_order) || self.flush_method == FlushMethod::Dsync {
            return WriteGroupAction::Over;
        }
        WriteGroupAction::Flush
    }

    fn on_write(
        &mut self,
        is_data: bool,
        buf: AlignedBuf,
        result: io::Result<usize>,
        placeholders: &mut Vec<AlignedBuf>,
    ) {
        let expected = buf.len();
        let place = if is_data {
            &mut self.write_request.data
        } else {
            &mut self.write_request.mark
        };
        placeholders.push(std::mem::replace(place, buf));
        match result {
            Ok(written) if written == expected => {}
            Ok(_) => self.schedule_write_retry(io::Error::from(io::ErrorKind::WriteZero)),
            Err(error) if is_cancelled(&error) => self.has_cancelled_op = true,
            Err(error) => match error.kind() {
                io::ErrorKind::Interrupted | io::ErrorKind::WouldBlock => {
                    self.schedule_write_retry(error)
                }
                _ => self.error = Some(error),
            },
        }
    }

    fn on_flush(&mut self, result: io::Result<()>) {
        match result {
            Ok(()) => {}
            Err(error) if is_cancelled(&error) => self.has_cancelled_op = true,
            Err(error) => self.error = Some(error),
        }
    }

    fn schedule_write_retry(&mut self, error: io::Error) {
        self.needs_write_retry = true;
        self.write_retry_count += 1;
        if self.write_retry_count > WRITE_RETRIES_MAX {
            self.error = Some(error);
        }
    }
}

fn is_cancelled(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::ECANCELED)
}
