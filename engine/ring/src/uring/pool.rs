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
//! | `ENOMEM` of a read or a plain write | The kernel could not allocate the request. | rerouted |
//! | any other error of a flush or a synchronous write | The flush may have run. | returned |
//! | any other error, or a short count | The caller decides whether to write again. | returned |
//!
//! An operation is rerouted at most once, and the result of the pool's system call is final.

use super::Uring;
use crate::completion::Completion;
use crate::op::Op;
use crate::threads::disk::{Disk, DiskOp};
use std::io;

/// The number of chains that go straight to the pool after a rerouted operation. The kernel can
/// take tens of milliseconds to give up on a worker, which only a few commits should wait for.
const BYPASSING_CHAINS: u32 = 10_000;

/// A disk thread pool and the operations to submit to it in the next iteration.
pub(super) struct Offload {
    disk: Disk,
    pub(super) steps: Vec<DiskOp>,
    /// Whether the caller wants new disk operations to go to the pool.
    is_on: bool,
    /// The number of chains that still go to the pool regardless of `is_on`.
    pub(super) bypass_chains_left: u32,
}

impl Offload {
    pub(super) fn new(disk: Disk, is_on: bool) -> Offload {
        Offload {
            disk,
            steps: Vec::new(),
            is_on,
            bypass_chains_left: 0,
        }
    }

    /// Decides whether the next disk operation goes to the pool. A chain is never divided.
    #[inline]
    pub(super) fn should_offload_next(&mut self, link: bool) -> bool {
        if self.bypass_chains_left == 0 {
            return self.is_on;
        }
        self.bypass_chains_left -= u32::from(!link);
        true
    }

    pub(super) fn turn(&mut self, out: &mut Vec<Completion>) {
        self.disk.submit(&mut self.steps, out);
        self.disk.collect(out);
    }
}

/// Returns whether `op`, which is not part of a chain, met a limit of the host and may run again.
pub(super) fn met_host_limit(op: &Op, result: i32) -> bool {
    match -result {
        libc::ECANCELED => op.is_disk_io(),
        libc::ENOMEM => matches!(op, Op::Write { dsync: false, .. } | Op::Read { .. }),
        _ => false,
    }
}

impl Uring {
    /// See [`Ring::reserve_disk_thread`](crate::Ring::reserve_disk_thread).
    pub(crate) fn reserve_disk_thread(&mut self) -> io::Result<()> {
        let waker = self.wake.waker();
        match &mut self.offload {
            Some(offload) => offload.disk.spawn_first_worker(),
            None => self
                .standby_pool
                .get_or_insert_with(|| Disk::new(waker))
                .spawn_first_worker(),
        }
    }

    /// See [`Ring::use_disk_threads`](crate::Ring::use_disk_threads).
    pub(crate) fn use_disk_threads(&mut self, is_on: bool) {
        if is_on || self.offload.is_some() {
            let pool = self.pool();
            pool.is_on = is_on && pool.disk.spawn_first_worker().is_ok();
        }
    }

    /// Submits to the pool an operation that the kernel could not start.
    pub(super) fn reroute(&mut self, op: Op, user: u64, out: &mut Vec<Completion>) {
        self.rerouted += 1;
        let pool = self.pool();
        pool.bypass_chains_left = BYPASSING_CHAINS;
        pool.steps.push(DiskOp {
            op,
            user,
            link: false,
        });
        pool.turn(out);
    }

    fn pool(&mut self) -> &mut Offload {
        self.offload.get_or_insert_with(|| {
            let standby = self.standby_pool.take();
            let disk = standby.unwrap_or_else(|| Disk::new(self.wake.waker()));
            Offload::new(disk, false)
        })
    }
}
