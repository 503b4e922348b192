//! Executes the log writer's writes to the active segment on a ring.
//!
//! Each request has one or two writes, which a flush or `RWF_DSYNC` makes durable. [`FlushMethod`]
//! selects the operations. Requests run independently and finish in any order, because the writer
//! never starts two that share a block, and reports their groups in order.
//!
//! A flush counts only for the request that submitted it, after its writes completed. After a short
//! or interrupted write, the whole request is rewritten from memory. A failed flush is fatal.
//!
//! Without direct I/O, a flush also writes the pages of other requests, and Linux reports a failure
//! to only one of the flushes that run together. So all flushes of such a file take turns.
//!
//! Large groups are pipelined, and their flushes take turns:
//!
//! ```text
//! group n      | write | fdatasync |
//! group n + 1          | write |   | fdatasync |
//! ```

use crate::disk::file_disk::FileDisk;
use crate::log::events::GroupTimes;
use crate::log::write_group::{BlockWrite, GROUP_IOS_MAX, GroupIo};
use quorate_raft::Instant;
use quorate_ring::{AlignedBuf, CompletionKind, Ring};
use rustix::fs::{OFlags, fcntl_getfl};
use std::os::fd::OwnedFd;
use std::sync::{Arc, Weak};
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
    /// Writes, then calls fdatasync. Takes two submissions.
    #[default]
    Parallel,
    /// An alias for [`Self::Parallel`].
    Linked,
    /// Writes with `RWF_DSYNC`. Takes one submission, and a flush for each write.
    Dsync,
    /// Writes and calls fdatasync on a worker thread, which then wakes the event loop.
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

/// The `user_data` tags by which the event loop routes the executor's completions.
#[derive(Clone, Copy, Debug)]
pub struct DiskOps {
    /// The first of [`Self::COUNT`] consecutive tags, which are all the executor's.
    pub first: u64,
}

/// The operations of one request. The writes also index its buffers.
const DATA_WRITE: usize = 0;
const ENTRY_WRITE: usize = 1;
const FLUSH: usize = 2;
const OPS_PER_REQUEST: usize = 3;

impl DiskOps {
    /// The number of tags, which is also the most operations that can be in flight.
    pub const COUNT: u64 = (GROUP_IOS_MAX * OPS_PER_REQUEST) as u64;
}

/// The I/O driver for the log writer's requests to the active segment.
pub struct GroupExecutor {
    completion_tags: DiskOps,
    flush_method: FlushMethod,
    /// Whether requests with two writes use [`FlushMethod::Parallel`] instead of `flush_method`.
    is_method_for_single_writes: bool,
    /// The requests in flight. The index determines their tags.
    requests: [Option<InFlightRequest>; GROUP_IOS_MAX],
    /// Whether a write or flush has failed, which stops all further I/O.
    has_failed: bool,
    should_register_files: bool,
    /// The file of the latest request.
    segment_file: Weak<OwnedFd>,
    is_direct_io: bool,
}

struct InFlightRequest {
    /// The request, which lacks each write while the kernel owns its buffer.
    write_request: GroupIo<FileDisk>,
    /// The file positions of the writes.
    positions: [u64; 2],
    first_tag: u64,
    has_two_writes: bool,
    writes_in_place: bool,
    file: Arc<OwnedFd>,
    flush_method: FlushMethod,
    /// The number of operations still in flight.
    pending_op_count: u8,
    /// The number of writes among those operations.
    pending_write_count: u8,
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
            is_method_for_single_writes: false,
            requests: Default::default(),
            has_failed: false,
            should_register_files: true,
            segment_file: Weak::new(),
            is_direct_io: false,
        }
    }

    /// Changes the flush method for the groups that start later.
    pub fn set_flush_method(&mut self, ring: &mut Ring, method: FlushMethod) {
        ring.use_disk_threads(method.needs_disk_threads());
        self.flush_method = method;
    }

    /// Sets whether the flush method applies only to requests with one write. The others then use
    /// [`FlushMethod::Parallel`], which needs one flush for both of their writes.
    pub fn limit_method_to_single_writes(&mut self, is_limited: bool) {
        self.is_method_for_single_writes = is_limited;
    }

    /// Submits the writes of a request, and records `now` as their start time.
    ///
    /// # Panics
    /// Panics if another write in place has not completed. Consecutive ones can share a disk block,
    /// so they must not overlap.
    pub fn start(&mut self, ring: &mut Ring, now: Instant, io: GroupIo<FileDisk>) {
        assert!(
            io.data.is_none() || !self.in_flight().any(InFlightRequest::is_writing_in_place),
            "one write in place at a time"
        );
        let file = Arc::clone(io.file.fd());
        self.register_segment_file(ring, &file);
        if self.segment_file.as_ptr() != Arc::as_ptr(&file) {
            self.segment_file = Arc::downgrade(&file);
            self.is_direct_io =
                fcntl_getfl(&file).is_ok_and(|flags| flags.contains(OFlags::DIRECT));
        }
        let has_two_writes = io.data.is_some() && io.entry.is_some();
        let data_bytes = io.data.as_ref().map_or(0, |data| data.blocks.len());
        let is_pipelined = has_two_writes
            && (data_bytes >= OVERLAPPED_FLUSH_BYTES_MIN
                || self.in_flight().any(|request| request.has_two_writes));
        let needs_separate_flush = is_pipelined
            || has_two_writes && self.is_method_for_single_writes
            || !self.is_direct_io;
        let slot = self.requests.iter().position(Option::is_none);
        let slot = slot.expect("the writer limits its requests");
        let request = self.requests[slot].insert(InFlightRequest {
            flush_method: if needs_separate_flush {
                FlushMethod::Parallel
            } else {
                self.flush_method
            },
            positions: [&io.data, &io.entry]
                .map(|write| write.as_ref().map_or(0, |it| it.position)),
            first_tag: self.completion_tags.first + (slot * OPS_PER_REQUEST) as u64,
            has_two_writes,
            writes_in_place: io.data.is_some(),
            write_request: io,
            file,
            pending_op_count: 0,
            pending_write_count: 0,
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
        request.submit(ring);
    }

    fn in_flight(&self) -> impl Iterator<Item = &InFlightRequest> {
        self.requests.iter().flatten()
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

    /// Returns whether the writes of all groups in flight have completed.
    #[must_use]
    pub fn is_written(&self) -> bool {
        let is_group = |request: &&InFlightRequest| request.write_request.batch_bytes() > 0;
        !self.has_failed
            && !self
                .in_flight()
                .filter(is_group)
                .any(InFlightRequest::is_writing)
    }

    /// Handles a ring completion. Returns the request, its result and its timings once it has
    /// finished.
    pub fn on_completion(
        &mut self,
        ring: &mut Ring,
        now: Instant,
        user: u64,
        kind: CompletionKind,
    ) -> Option<(GroupIo<FileDisk>, io::Result<()>, GroupTimes)> {
        let index = (user - self.completion_tags.first) as usize;
        let place = &mut self.requests[index / OPS_PER_REQUEST];
        let request = place.as_mut().expect("a completion belongs to a request");
        match kind {
            CompletionKind::Wrote { buf, result } => {
                request.on_write(index % OPS_PER_REQUEST, buf, result);
                request.io_timestamps.written = now;
            }
            CompletionKind::Flushed(result) => request.on_flush(result),
            other => panic!("not a disk completion: {other:?}"),
        }
        request.pending_op_count -= 1;
        if request.pending_op_count > 0 || self.has_failed {
            return None;
        }
        match request.next_action(ring.counters().severed) {
            WriteGroupAction::Write => {
                request.submit(ring);
                return None;
            }
            WriteGroupAction::Flush => {
                self.flush_written_requests(ring);
                return None;
            }
            WriteGroupAction::Over => {}
        }
        let mut request = place.take()?;
        self.has_failed = request.error.is_some();
        if !self.has_failed {
            self.flush_written_requests(ring);
        }
        request.io_timestamps.end(now);
        let result = request.error.map_or(Ok(()), Err);
        Some((request.write_request, result, request.io_timestamps))
    }

    /// Submits a flush for each fully written request, unless it must wait for its turn.
    fn flush_written_requests(&mut self, ring: &mut Ring) {
        let is_direct_io = self.is_direct_io;
        let takes_turns = |request: &InFlightRequest| request.has_two_writes || !is_direct_io;
        let mut is_turn_taken = self.in_flight().any(|request| {
            takes_turns(request) && request.is_flush_submitted && request.pending_op_count > 0
        });
        for request in self.requests.iter_mut().flatten() {
            if request.pending_op_count == 0 && !(takes_turns(request) && is_turn_taken) {
                is_turn_taken |= takes_turns(request);
                request.flush(ring);
            }
        }
    }
}

/// The next action for a write group once its pending operations have completed.
enum WriteGroupAction {
    /// Repeat the writes.
    Write,
    /// Flush the completed writes.
    Flush,
    Over,
}

impl InFlightRequest {
    /// Returns whether a write has not completed, or may have to be repeated.
    fn is_writing(&self) -> bool {
        self.pending_write_count > 0 || self.needs_write_retry || self.error.is_some()
    }

    fn is_writing_in_place(&self) -> bool {
        self.writes_in_place && self.is_writing()
    }

    fn submit(&mut self, ring: &mut Ring) {
        let method = self.flush_method;
        self.needs_write_retry = false;
        self.has_cancelled_op = false;
        let writes = [
            (DATA_WRITE, self.write_request.data.take()),
            (ENTRY_WRITE, self.write_request.entry.take()),
        ];
        for (op, write) in writes {
            let Some(BlockWrite { position, blocks }) = write else {
                continue;
            };
            self.pending_op_count += 1;
            self.pending_write_count += 1;
            let user = self.first_tag + op as u64;
            if method == FlushMethod::Dsync {
                ring.write_dsync(&self.file, position, blocks, user, false);
            } else {
                ring.write(
                    &self.file,
                    position,
                    blocks,
                    user,
                    method.links_flush_to_writes(),
                );
            }
        }
        if method.links_flush_to_writes() {
            self.flush(ring);
            self.partial_submissions_at_flush = Some(ring.counters().severed);
        }
    }

    fn flush(&mut self, ring: &mut Ring) {
        self.pending_op_count += 1;
        self.is_flush_submitted = true;
        self.partial_submissions_at_flush = None;
        ring.fdatasync(&self.file, self.first_tag + FLUSH as u64);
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

    fn on_write(&mut self, op: usize, blocks: AlignedBuf, result: io::Result<usize>) {
        self.pending_write_count -= 1;
        let expected = blocks.len();
        let place = match op {
            DATA_WRITE => &mut self.write_request.data,
            _ => &mut self.write_request.entry,
        };
        let position = self.positions[op];
        *place = Some(BlockWrite { position, blocks });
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
