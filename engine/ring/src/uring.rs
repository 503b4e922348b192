//! The io_uring engine, which submits, waits and collects in one system call where possible.
//!
//! The kernel's queues have a fixed size and `io_uring_enter` can fail, yet no operation may be
//! lost and no buffer freed early. So each operation stays in a slot until its completion is
//! collected, and the queues refer to it by key.
//!
//! ```text
//! push -+-> backlog -+-> submission queue -> kernel -> completion queue -> caller
//!       +------------+
//!            urgent -+
//! ```
//!
//! - `backlog` holds linked chains and operations that did not fit. `urgent` holds internal
//!   operations, which go ahead of the backlog. Callers bound both by limiting their own
//!   operations.
//! - A chain enters the submission queue whole, because the kernel severs links at the end of a
//!   submission.
//! - Disk operations in flight never exceed the completion queue's size. Socket operations may,
//!   since they grow with the connections. The kernel keeps any overflow until an enter with
//!   `GETEVENTS`, which every enter sets.
//! - After a failed enter, entries stay in the submission queue for the next iteration.
//!
//! Every operation except accept yields exactly one completion, and a flush that has run is never
//! retried. The `pool` module handles disk operations that the kernel could not start.

use crate::buffer::AlignedBuf;
use crate::completion::{Completion, Counters};
use crate::op::Op;
use crate::setup::{self, Facility, RingConfig, RingError};
use crate::slots::{Key, Pending, Slots};
use crate::threads::disk::{Disk, DiskOp};
use crate::waker::{WakeState, Waker};
use entry::Entry;
use io_uring::IoUring;
use pool::Offload;
use registered::Registered;
use std::collections::VecDeque;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

mod entry;
mod pool;
mod registered;
mod turn;

/// The io_uring backend, which only its creating thread may use (`IORING_SETUP_SINGLE_ISSUER`).
///
/// Dropping it cancels pending operations and waits for the kernel to release their buffers.
/// Buffers still held after two seconds are leaked.
pub(crate) struct Uring {
    // Dropped first: closes the kernel's ring before anything an operation could own is freed.
    uring: IoUring,
    registered: Registered,
    /// See [`Ring::write_in_workers`](crate::Ring::write_in_workers).
    pub(crate) writes_in_workers: bool,
    without: Option<Facility>,
    /// The thread pool for disk operations, if they bypass io_uring.
    offload: Option<Offload>,
    /// A started pool that has not been needed yet, and so costs an iteration nothing.
    standby_pool: Option<Disk>,
    /// See [`Ring::rerouted`](crate::Ring::rerouted).
    pub(crate) rerouted: u64,
    /// Whether the ring is being dropped, and has cancelled its operations itself.
    is_closing: bool,
    slots: Slots,
    backlog: VecDeque<Pending>,
    /// Length of the incomplete linked chain at the end of `backlog`.
    open_chain: usize,
    urgent: VecDeque<Key>,
    /// Completions produced outside io_uring, returned by the next iteration.
    ready: Vec<Completion>,
    /// Completed quiet sends, held until something else ends the wait.
    quiet_completions: Vec<Completion>,
    /// Sends whose success the kernel does not report, and their lengths.
    unreported_sends: Vec<(Key, i32)>,
    /// Number of small writes in the submission queue.
    short_writes: u32,
    /// Number of sends in the submission queue whose completion must wake the loop.
    waking_sends: usize,
    wake: Arc<WakeState>,
    wake_armed: bool,
    /// Armed timers and their expiry times in monotonic nanoseconds.
    timers: Vec<(Key, u64)>,
    /// Allocations of expired timers, kept for reuse.
    #[allow(clippy::vec_box)] // the kernel has their addresses
    spare_timers: Vec<Box<io_uring::types::Timespec>>,
    /// Number of completed iterations.
    iterations: u64,
    /// Number of operations that have entered the submission queue and not completed.
    in_flight: usize,
    /// Number of disk operations in flight, at most `bounded_max`.
    bounded_in_flight: usize,
    bounded_max: usize,
    counters: Counters,
    #[cfg(test)]
    enter_faults: VecDeque<i32>,
}

impl Uring {
    /// Opens an io_uring for the calling thread.
    pub(crate) fn new(config: &RingConfig) -> Result<Uring, RingError> {
        let uring = setup::open(config)?;
        // The kernel's workers do not inherit the affinity. A refusal affects only their placement.
        if let Some(cpus) = crate::cpu::worker_cpus() {
            let _ = uring.submitter().register_iowq_aff(&cpus);
        }
        // Two completion slots are reserved, for the wake-up read and a cancellation.
        let wake = WakeState::new()?;
        let bounded_max = uring.params().cq_entries() as usize - 2;
        Ok(Uring {
            uring,
            offload: config
                .disk_threads
                .then(|| Offload::new(Disk::new(wake.waker()), true)),
            standby_pool: None,
            rerouted: 0,
            is_closing: false,
            registered: Registered::default(),
            writes_in_workers: false,
            without: config.without,
            slots: Slots::default(),
            backlog: VecDeque::new(),
            open_chain: 0,
            urgent: VecDeque::new(),
            ready: Vec::new(),
            quiet_completions: Vec::new(),
            unreported_sends: Vec::new(),
            short_writes: 0,
            waking_sends: 0,
            wake,
            wake_armed: false,
            timers: Vec::new(),
            spare_timers: Vec::new(),
            iterations: 0,
            in_flight: 0,
            bounded_in_flight: 0,
            bounded_max,
            counters: Counters::default(),
            #[cfg(test)]
            enter_faults: VecDeque::new(),
        })
    }

    /// Cancels the socket operations tagged `user`. Each still completes once, with `ECANCELED` or
    /// its real result.
    pub(crate) fn cancel_all_of(&mut self, user: u64) {
        let found = self
            .slots
            .find(|slot| slot.user == user && slot.op.is_cancellable());
        for key in found {
            if self.slots.get_mut(key).submitted {
                let op = Op::Cancel {
                    key: key.to_user_data(),
                };
                let cancel = self.slots.insert(op, 0);
                self.urgent.push_back(cancel);
            } else {
                self.backlog.retain(|pending| pending.key != key);
                let slot = self.slots.remove(key);
                let kind = slot
                    .op
                    .finish(-libc::ECANCELED)
                    .expect("not an internal operation");
                self.ready.push(Completion { user, kind });
            }
        }
    }

    /// See [`Ring::register_buffers`](crate::Ring::register_buffers).
    pub(crate) fn register_buffers(&mut self, bufs: &mut [&mut AlignedBuf]) -> io::Result<()> {
        if self.without == Some(Facility::RegisteredBuffers) {
            return Ok(());
        }
        self.registered.add_buffers(&self.uring.submitter(), bufs)
    }

    /// See [`Ring::register_file`](crate::Ring::register_file).
    pub(crate) fn register_file(&mut self, file: &Arc<OwnedFd>) -> io::Result<()> {
        if self.without == Some(Facility::RegisteredFile) {
            return Ok(());
        }
        let idle = self.bounded_in_flight == 0;
        self.registered
            .set_file(&self.uring.submitter(), file, idle)
    }

    /// Returns a handle with which any thread can interrupt this ring's wait.
    pub(crate) fn waker(&self) -> Waker {
        self.wake.waker()
    }

    pub(crate) fn counters(&self) -> Counters {
        self.counters
    }

    /// Queues an operation for the next submission. With `link`, the following operation starts
    /// only if this one fully succeeds.
    ///
    /// # Panics
    /// Panics if a linked chain is longer than the submission queue.
    #[inline(always)]
    pub(crate) fn push(&mut self, mut op: Op, user: u64, link: bool) {
        if let Some(offload) = &mut self.offload
            && op.is_disk_io()
            && offload.should_offload_next(link)
        {
            offload.steps.push(DiskOp { op, user, link });
            return;
        }
        let may_begin = !link
            && self.backlog.is_empty()
            && (!op.is_disk_io() || self.bounded_in_flight < self.bounded_max);
        if may_begin && self.free_submission_slots() > 0 {
            let entry = Entry::of(&mut op, &self.registered, self.writes_in_workers);
            let key = self.slots.insert_submitted(op, user, self.iterations);
            return self.submit_entry(key, entry, false);
        }
        self.defer(op, user, link);
    }

    #[inline(never)]
    fn defer(&mut self, op: Op, user: u64, link: bool) {
        let key = self.slots.insert(op, user);
        self.slots.get_mut(key).is_chained = link || self.open_chain > 0;
        self.backlog.push_back(Pending { key, link });
        self.open_chain = if link { self.open_chain + 1 } else { 0 };
        let chain_max = self.uring.params().sq_entries() as usize;
        assert!(
            !link || self.open_chain < chain_max,
            "a chain longer than {chain_max} operations"
        );
    }
}

#[cfg(test)]
pub(crate) mod tests;
