//! The io_uring engine, which submits, waits and collects in one system call where possible.
//!
//! The kernel's queues have a fixed size and `io_uring_enter` can fail, yet no operation may be
//! lost and no buffer freed early. So each operation stays in a slot until its completion is
//! collected, and the queues refer to it by key.
//!
//! ```text
//! push -+-> unsubmitted_ops -+-> submission queue -> kernel -> completion queue -> caller
//!       +--------------------+
//!       queued_internal_ops -+
//! ```
//!
//! - `unsubmitted_ops` is the backlog of linked chains and operations that did not fit.
//!   `queued_internal_ops` holds internal operations, which go ahead of the backlog. Callers bound
//!   both by limiting their own operations.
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
use crate::slots::{OpKey, OpSlab, UnsubmittedOp};
use crate::threads::disk::{DiskOp, DiskThreadPool};
use crate::waker::{WakeState, Waker};
use entry::SubmissionEntry;
use io_uring::IoUring;
use pool::DiskOffload;
use registered::RegisteredResources;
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
    registered_resources: RegisteredResources,
    /// See [`Ring::offload_writes_to_workers`](crate::Ring::offload_writes_to_workers).
    pub(crate) offloads_writes_to_workers: bool,
    disabled_optimization: Option<Facility>,
    /// The thread pool for disk operations, if they bypass io_uring.
    disk_offload: Option<DiskOffload>,
    /// A started pool that has not been needed yet, and so costs an iteration nothing.
    standby_disk_pool: Option<DiskThreadPool>,
    /// See [`Ring::rerouted_disk_op_count`](crate::Ring::rerouted_disk_op_count).
    pub(crate) rerouted_disk_op_count: u64,
    /// Whether the ring is being dropped, and has cancelled its operations itself.
    is_closing: bool,
    op_slab: OpSlab,
    unsubmitted_ops: VecDeque<UnsubmittedOp>,
    /// Length of the incomplete linked chain at the end of `unsubmitted_ops`.
    unfinished_link_chain_len: usize,
    queued_internal_ops: VecDeque<OpKey>,
    /// Completions produced outside io_uring, returned by the next iteration.
    ready_completions: Vec<Completion>,
    /// Completed quiet sends, held until something else ends the wait.
    deferred_send_completions: Vec<Completion>,
    /// Sends whose success the kernel does not report, and their lengths.
    sends_without_success_cqe: Vec<(OpKey, i32)>,
    wake_state: Arc<WakeState>,
    is_wakeup_read_armed: bool,
    /// Armed timers and their expiry times in monotonic nanoseconds.
    timers: Vec<(OpKey, u64)>,
    /// Allocations of expired timers, kept for reuse.
    #[allow(clippy::vec_box)] // the kernel has their addresses
    timespec_pool: Vec<Box<io_uring::types::Timespec>>,
    /// Number of completed iterations.
    iterations: u64,
    /// Number of operations that have entered the submission queue and not completed.
    in_flight_ops: usize,
    /// Number of disk operations in flight, at most `in_flight_disk_ops_max`.
    in_flight_disk_ops: usize,
    in_flight_disk_ops_max: usize,
    counters: Counters,
    #[cfg(test)]
    injected_enter_errors: VecDeque<i32>,
}

impl Uring {
    /// Opens an io_uring for the calling thread.
    pub(crate) fn new(config: &RingConfig) -> Result<Uring, RingError> {
        let uring = setup::open_uring(config)?;
        // The kernel's workers do not inherit the affinity. A refusal affects only their placement.
        if let Some(cpus) = crate::cpu::kernel_worker_cpus() {
            let _ = uring.submitter().register_iowq_aff(&cpus);
        }
        // Two completion slots are reserved for the ring's internal operations.
        let wake_state = WakeState::new()?;
        let in_flight_disk_ops_max = uring.params().cq_entries() as usize - 2;
        Ok(Uring {
            uring,
            disk_offload: config
                .disk_threads
                .then(|| DiskOffload::new(DiskThreadPool::new(wake_state.waker()), true)),
            standby_disk_pool: None,
            rerouted_disk_op_count: 0,
            is_closing: false,
            registered_resources: RegisteredResources::default(),
            offloads_writes_to_workers: false,
            disabled_optimization: config.without,
            op_slab: OpSlab::default(),
            unsubmitted_ops: VecDeque::new(),
            unfinished_link_chain_len: 0,
            queued_internal_ops: VecDeque::new(),
            ready_completions: Vec::new(),
            deferred_send_completions: Vec::new(),
            sends_without_success_cqe: Vec::new(),
            wake_state,
            is_wakeup_read_armed: false,
            timers: Vec::new(),
            timespec_pool: Vec::new(),
            iterations: 0,
            in_flight_ops: 0,
            in_flight_disk_ops: 0,
            in_flight_disk_ops_max,
            counters: Counters::default(),
            #[cfg(test)]
            injected_enter_errors: VecDeque::new(),
        })
    }

    /// See [`Ring::register_buffers`](crate::Ring::register_buffers).
    pub(crate) fn register_buffers(&mut self, bufs: &mut [&mut AlignedBuf]) -> io::Result<()> {
        if self.disabled_optimization == Some(Facility::RegisteredBuffers) {
            return Ok(());
        }
        self.registered_resources
            .add_buffers(&self.uring.submitter(), bufs)
    }

    /// See [`Ring::register_file`](crate::Ring::register_file).
    pub(crate) fn register_file(&mut self, file: &Arc<OwnedFd>) -> io::Result<()> {
        if self.disabled_optimization == Some(Facility::RegisteredFile) {
            return Ok(());
        }
        let idle = self.in_flight_disk_ops == 0;
        self.registered_resources
            .set_file(&self.uring.submitter(), file, idle)
    }

    /// Returns a handle with which any thread can interrupt this ring's wait.
    pub(crate) fn waker(&self) -> Waker {
        self.wake_state.waker()
    }

    pub(crate) fn counters(&self) -> Counters {
        self.counters
    }

    /// Queues an operation for the next submission. With `is_linked_to_next`, the following
    /// operation starts only if this one fully succeeds.
    ///
    /// # Panics
    /// Panics if a linked chain is longer than the submission queue.
    #[inline(always)]
    pub(crate) fn queue_op(&mut self, mut op: Op, user_data: u64, is_linked_to_next: bool) {
        if let Some(offload) = &mut self.disk_offload
            && op.is_disk_io()
            && offload.should_offload_next_op(is_linked_to_next)
        {
            offload.queued_ops.push(DiskOp {
                op,
                user_data,
                is_linked_to_next,
            });
            return;
        }
        let may_begin = !is_linked_to_next
            && self.unsubmitted_ops.is_empty()
            && (!op.is_disk_io() || self.in_flight_disk_ops < self.in_flight_disk_ops_max);
        if may_begin && self.free_submission_slot_count() > 0 {
            let entry = SubmissionEntry::from_op(
                &mut op,
                &self.registered_resources,
                self.offloads_writes_to_workers,
            );
            let key = self
                .op_slab
                .insert_submitted(op, user_data, self.iterations);
            return self.submit_entry(key, entry, false);
        }
        self.defer_submission(op, user_data, is_linked_to_next);
    }

    #[inline(never)]
    fn defer_submission(&mut self, op: Op, user: u64, is_linked_to_next: bool) {
        let key = self.op_slab.insert(op, user);
        self.op_slab.get_mut(key).is_in_linked_chain =
            is_linked_to_next || self.unfinished_link_chain_len > 0;
        self.unsubmitted_ops.push_back(UnsubmittedOp {
            key,
            is_linked_to_next,
        });
        self.unfinished_link_chain_len = if is_linked_to_next {
            self.unfinished_link_chain_len + 1
        } else {
            0
        };
        let chain_max = self.uring.params().sq_entries() as usize;
        assert!(
            !is_linked_to_next || self.unfinished_link_chain_len < chain_max,
            "a chain longer than {chain_max} operations"
        );
    }
}

#[cfg(test)]
pub(crate) mod tests;
