//! Runs an io_uring's disk operations on a thread pool, by choice or at a limit of the host.
//!
//! The kernel runs each fsync, and each write that would block, on a worker thread that it creates
//! on demand. At a thread limit, it cancels the operation without starting it. The disk has not
//! failed then, so the ring gives the operation to a thread that it has started in advance.
//!
//! | result of a disk operation | cause | handling |
//! |---|---|---|
//! | `ECANCELED` | The kernel has no worker. Block devices never report this error. | rerouted |
//! | `ECANCELED` in a chain | An earlier operation may have failed. | returned |
//! | `ENOMEM` of a plain write | The kernel could not allocate the request. | rerouted |
//! | any other error of a flush or a synchronous write | The flush may have run. | returned |
//! | any other error, or a short count | The caller decides whether to write again. | returned |
//!
//! An operation is rerouted at most once, and the result of the pool's system call is final.

use super::Uring;
use crate::completion::Completion;
use crate::op::Op;
use crate::threads::disk::{DiskOp, DiskThreadPool};
use std::io;

/// The number of chains that go straight to the pool after a rerouted operation. The kernel can
/// take tens of milliseconds to give up on a worker, which only a few commits should wait for.
const POOL_CHAINS_AFTER_REROUTE: u32 = 10_000;

/// A disk thread pool and the operations to submit to it in the next iteration.
pub(super) struct DiskOffload {
    disk_pool: DiskThreadPool,
    pub(super) queued_ops: Vec<DiskOp>,
    /// Whether the caller wants new disk operations to go to the pool.
    is_enabled: bool,
    /// The number of chains that still go to the pool regardless of `is_enabled`.
    pub(super) forced_offloads_left: u32,
}

impl DiskOffload {
    pub(super) fn new(disk_pool: DiskThreadPool, is_enabled: bool) -> DiskOffload {
        DiskOffload {
            disk_pool,
            queued_ops: Vec::new(),
            is_enabled,
            forced_offloads_left: 0,
        }
    }

    /// Decides whether the next disk operation goes to the pool. A chain is never divided.
    #[inline]
    pub(super) fn should_offload_next_op(&mut self, link: bool) -> bool {
        if self.forced_offloads_left == 0 {
            return self.is_enabled;
        }
        self.forced_offloads_left -= u32::from(!link);
        true
    }

    pub(super) fn submit_and_collect(&mut self, out: &mut Vec<Completion>) {
        self.disk_pool.submit(&mut self.queued_ops, out);
        self.disk_pool.collect_completions(out);
    }
}

/// Returns whether `op`, which is not part of a chain, met a limit of the host and may run again.
pub(super) fn hit_host_resource_limit(op: &Op, result: i32) -> bool {
    match -result {
        libc::ECANCELED => op.is_disk_io(),
        libc::ENOMEM => matches!(op, Op::Write { dsync: false, .. }),
        _ => false,
    }
}

impl Uring {
    /// See [`Ring::prestart_disk_thread`](crate::Ring::prestart_disk_thread).
    pub(crate) fn prestart_disk_thread(&mut self) -> io::Result<()> {
        let waker = self.wake_state.waker();
        match &mut self.disk_offload {
            Some(offload) => offload.disk_pool.spawn_first_worker(),
            None => self
                .standby_disk_pool
                .get_or_insert_with(|| DiskThreadPool::new(waker))
                .spawn_first_worker(),
        }
    }

    /// See [`Ring::use_disk_threads`](crate::Ring::use_disk_threads).
    pub(crate) fn use_disk_threads(&mut self, is_on: bool) {
        if is_on || self.disk_offload.is_some() {
            let pool = self.ensure_disk_offload();
            pool.is_enabled = is_on && pool.disk_pool.spawn_first_worker().is_ok();
        }
    }

    /// Submits to the pool an operation that the kernel could not start.
    pub(super) fn reroute_to_disk_pool(
        &mut self,
        op: Op,
        user_data: u64,
        out: &mut Vec<Completion>,
    ) {
        self.rerouted_disk_op_count += 1;
        let pool = self.ensure_disk_offload();
        pool.forced_offloads_left = POOL_CHAINS_AFTER_REROUTE;
        pool.queued_ops.push(DiskOp {
            op,
            user_data,
            is_linked_to_next: false,
        });
        pool.submit_and_collect(out);
    }

    fn ensure_disk_offload(&mut self) -> &mut DiskOffload {
        self.disk_offload.get_or_insert_with(|| {
            let standby = self.standby_disk_pool.take();
            let disk = standby.unwrap_or_else(|| DiskThreadPool::new(self.wake_state.waker()));
            DiskOffload::new(disk, false)
        })
    }
}
