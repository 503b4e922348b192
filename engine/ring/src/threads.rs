//! The fallback engine, for hosts that forbid io_uring.
//!
//! It provides the same completion-based interface with more system calls and no `unsafe` code.
//! Socket operations are attempted immediately, and again when epoll reports readiness. epoll
//! cannot wait for regular files, so disk operations run on a small thread pool, which wakes the
//! loop through the ring's eventfd.
//!
//! A disk operation completes only after its system call has returned, and is never retried.

pub(crate) mod disk;
mod sockets;

use crate::completion::{Completion, CompletionKind, Counters, Wait};
use crate::op::Op;
use crate::slots::{OpSlab, UnsubmittedOp};
use crate::waker::{WakeState, Waker};
use disk::{DiskOp, DiskThreadPool};
use sockets::Sockets;
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The ring backend that uses epoll and a thread pool.
///
/// Dropping it discards queued operations and waits for running disk operations. Threads still
/// running after two seconds are detached with their buffers.
pub(crate) struct ThreadsBackend {
    /// Queued operations, and socket operations that are waiting for readiness.
    op_slab: OpSlab,
    unsubmitted_ops: VecDeque<UnsubmittedOp>,
    /// Whether the last queued operation is linked to one that has not been queued yet.
    has_unfinished_link_chain: bool,
    /// Disk operations batched for the pool, to avoid locking its queue for each one.
    disk_ops: Vec<DiskOp>,
    sockets: Sockets,
    disk_pool: DiskThreadPool,
    wake_state: Arc<WakeState>,
    counters: Counters,
}

impl ThreadsBackend {
    /// Creates the epoll instance. Worker threads are spawned on first use.
    ///
    /// # Errors
    /// Fails if descriptors or memory are exhausted.
    pub(crate) fn new() -> io::Result<ThreadsBackend> {
        let wake_state = WakeState::new()?;
        Ok(ThreadsBackend {
            op_slab: OpSlab::default(),
            unsubmitted_ops: VecDeque::new(),
            has_unfinished_link_chain: false,
            disk_ops: Vec::new(),
            sockets: Sockets::new(&wake_state)?,
            disk_pool: DiskThreadPool::new(wake_state.waker()),
            wake_state,
            counters: Counters::default(),
        })
    }

    /// Queues an operation for the next iteration. With `is_linked_to_next`, the following
    /// operation starts only if this one fully succeeds.
    pub(crate) fn queue_op(&mut self, op: Op, user: u64, is_linked_to_next: bool) {
        let key = self.op_slab.insert(op, user);
        self.unsubmitted_ops.push_back(UnsubmittedOp {
            key,
            is_linked_to_next,
        });
        self.has_unfinished_link_chain = is_linked_to_next;
    }

    /// See [`Ring::prestart_disk_thread`](crate::Ring::prestart_disk_thread).
    pub(crate) fn prestart_disk_thread(&mut self) -> io::Result<()> {
        self.disk_pool.spawn_first_worker()
    }

    pub(crate) fn waker(&self) -> Waker {
        self.wake_state.waker()
    }

    pub(crate) fn counters(&self) -> Counters {
        self.counters
    }

    /// See [`Ring::turn`](crate::Ring::turn).
    pub(crate) fn submit_and_wait(
        &mut self,
        wait: Wait,
        out: &mut Vec<Completion>,
    ) -> io::Result<()> {
        assert!(
            !self.has_unfinished_link_chain,
            "a chain waits for its last operation"
        );
        let before = out.len();
        self.sockets.resume_accepts(&mut self.op_slab, out);
        let quiet = self.start_queued_ops(out);
        self.disk_pool.collect_completions(out);
        let idle = out.len() == before + quiet && !self.sockets.has_listeners_to_resume();
        match wait {
            Wait::Until { timeout } if idle => self.sleep(timeout)?,
            Wait::Spin { for_, timeout } if idle => self.spin_then_sleep(for_, timeout)?,
            _ => self.poll(Some(Duration::ZERO))?,
        }
        self.sockets.on_events(&mut self.op_slab, out);
        self.disk_pool.collect_completions(out);
        self.counters.completions += (out.len() - before) as u64;
        Ok(())
    }

    /// Tries socket operations, and hands disk operations to the pool, whole chains together.
    /// Returns the number of quiet sends that have ended.
    fn start_queued_ops(&mut self, out: &mut Vec<Completion>) -> usize {
        let mut quiet = 0;
        self.counters.submissions += self.unsubmitted_ops.len() as u64;
        while let Some(UnsubmittedOp {
            key,
            is_linked_to_next,
        }) = self.unsubmitted_ops.pop_front()
        {
            let op = &self.op_slab.get_mut(key).op;
            if op.socket().is_some() {
                let is_quiet = matches!(op, Op::Send { quiet: true, .. });
                let before = out.len();
                self.sockets.start_op(key, &mut self.op_slab, out);
                if let Some(CompletionKind::Sent {
                    buf,
                    result: Ok(count),
                }) = out.get(before).map(|ended| &ended.kind)
                {
                    quiet += usize::from(is_quiet && *count == buf.len());
                }
            } else {
                let slot = self.op_slab.remove(key);
                let op = slot.op;
                let user_data = slot.user_data;
                self.disk_ops.push(DiskOp {
                    op,
                    user_data,
                    is_linked_to_next,
                });
            }
        }
        self.disk_pool.submit(&mut self.disk_ops, out);
        quiet
    }

    fn sleep(&mut self, timeout: Option<Duration>) -> io::Result<()> {
        let result = if self.wake_state.prepare_to_sleep() {
            self.poll(timeout)
        } else {
            self.poll(Some(Duration::ZERO))
        };
        self.counters.wakes += u64::from(self.wake_state.mark_awake());
        result
    }

    /// Busy-polls for socket events and wake-ups for up to `for_`, then sleeps.
    #[allow(clippy::disallowed_methods)] // the spin measures itself
    fn spin_then_sleep(&mut self, for_: Duration, timeout: Option<Duration>) -> io::Result<()> {
        let start = Instant::now();
        let for_ = timeout.map_or(for_, |timeout| timeout.min(for_));
        while !self.wake_state.is_notified() && start.elapsed() < for_ {
            self.poll(Some(Duration::ZERO))?;
            if self.sockets.has_events() {
                return Ok(());
            }
            std::thread::yield_now();
        }
        self.sleep(timeout.map(|timeout| timeout.saturating_sub(start.elapsed())))
    }

    fn poll(&mut self, timeout: Option<Duration>) -> io::Result<()> {
        self.counters.enters += 1;
        self.sockets.poll(timeout)
    }
}

#[cfg(test)]
pub(crate) mod tests;
