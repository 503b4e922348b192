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
use crate::slots::{Pending, Slots};
use crate::waker::{WakeState, Waker};
use disk::{Disk, DiskOp};
use sockets::Sockets;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{hint, io};

/// The ring backend that uses epoll and a thread pool.
///
/// Dropping it discards queued operations and waits for running disk operations. Threads still
/// running after two seconds are detached with their buffers.
pub(crate) struct Threads {
    /// Queued operations, and socket operations that are waiting for readiness.
    slots: Slots,
    backlog: VecDeque<Pending>,
    /// Whether the last queued operation is linked to one that has not been queued yet.
    open_chain: bool,
    /// Completions of cancelled operations, returned by the next iteration.
    ready: Vec<Completion>,
    /// Disk operations batched for the pool, to avoid locking its queue for each one.
    disk_ops: Vec<DiskOp>,
    sockets: Sockets,
    disk: Disk,
    wake: Arc<WakeState>,
    counters: Counters,
}

impl Threads {
    /// Creates the epoll instance. Worker threads are spawned on first use.
    ///
    /// # Errors
    /// Fails if descriptors or memory are exhausted.
    pub(crate) fn new() -> io::Result<Threads> {
        let wake = WakeState::new()?;
        Ok(Threads {
            slots: Slots::default(),
            backlog: VecDeque::new(),
            open_chain: false,
            ready: Vec::new(),
            disk_ops: Vec::new(),
            sockets: Sockets::new(&wake)?,
            disk: Disk::new(wake.waker()),
            wake,
            counters: Counters::default(),
        })
    }

    /// Queues an operation for the next iteration. With `link`, the following operation starts only
    /// if this one fully succeeds.
    pub(crate) fn push(&mut self, op: Op, user: u64, link: bool) {
        let key = self.slots.insert(op, user);
        self.backlog.push_back(Pending { key, link });
        self.open_chain = link;
    }

    pub(crate) fn cancel_all_of(&mut self, user: u64) {
        let cancels = |slot: &crate::slots::Slot| slot.user == user && slot.op.is_cancellable();
        for key in self.slots.find(cancels) {
            let slot = self.slots.remove(key);
            if slot.submitted {
                self.sockets.remove_waiting_op(key, &slot.op);
            } else {
                self.backlog.retain(|pending| pending.key != key);
            }
            let kind = sockets::cancelled(slot.op);
            self.ready.push(Completion { user, kind });
        }
    }

    /// See [`Ring::reserve_disk_thread`](crate::Ring::reserve_disk_thread).
    pub(crate) fn reserve_disk_thread(&mut self) -> io::Result<()> {
        self.disk.spawn_first_worker()
    }

    pub(crate) fn waker(&self) -> Waker {
        self.wake.waker()
    }

    pub(crate) fn counters(&self) -> Counters {
        self.counters
    }

    /// See [`Ring::turn`](crate::Ring::turn).
    pub(crate) fn turn(&mut self, wait: Wait, out: &mut Vec<Completion>) -> io::Result<()> {
        assert!(!self.open_chain, "a chain waits for its last operation");
        let before = out.len();
        out.append(&mut self.ready);
        self.sockets.resume_accepts(&mut self.slots, out);
        let quiet = self.start_queued_ops(out);
        self.disk.collect(out);
        let idle = out.len() == before + quiet && !self.sockets.needs_retry();
        match wait {
            Wait::Until { timeout } if idle => self.sleep(timeout)?,
            Wait::Spin { for_, timeout } if idle => self.spin_then_sleep(for_, timeout)?,
            _ => self.poll(Some(Duration::ZERO))?,
        }
        self.sockets.on_events(&mut self.slots, out);
        self.disk.collect(out);
        self.counters.completions += (out.len() - before) as u64;
        Ok(())
    }

    /// Tries socket operations, and hands disk operations to the pool, whole chains together.
    /// Returns the number of quiet sends that have ended.
    fn start_queued_ops(&mut self, out: &mut Vec<Completion>) -> usize {
        let mut quiet = 0;
        self.counters.submissions += self.backlog.len() as u64;
        while let Some(Pending { key, link }) = self.backlog.pop_front() {
            let op = &self.slots.get_mut(key).op;
            if op.socket().is_some() {
                let is_quiet = matches!(op, Op::Send { quiet: true, .. });
                let before = out.len();
                self.sockets.begin(key, &mut self.slots, out);
                if let Some(CompletionKind::Sent {
                    buf,
                    result: Ok(count),
                }) = out.get(before).map(|ended| &ended.kind)
                {
                    quiet += usize::from(is_quiet && *count == buf.len());
                }
            } else {
                let slot = self.slots.remove(key);
                let op = slot.op;
                let user = slot.user;
                self.disk_ops.push(DiskOp { op, user, link });
            }
        }
        self.disk.submit(&mut self.disk_ops, out);
        quiet
    }

    fn sleep(&mut self, timeout: Option<Duration>) -> io::Result<()> {
        let result = if self.wake.prepare_to_sleep() {
            self.poll(timeout)
        } else {
            self.poll(Some(Duration::ZERO))
        };
        self.counters.wakes += u64::from(self.wake.awake());
        result
    }

    /// Busy-polls for socket events and wake-ups for up to `for_`, then sleeps.
    #[allow(clippy::disallowed_methods)] // the spin measures itself
    fn spin_then_sleep(&mut self, for_: Duration, timeout: Option<Duration>) -> io::Result<()> {
        let start = Instant::now();
        while !self.wake.is_notified() && start.elapsed() < for_ {
            self.poll(Some(Duration::ZERO))?;
            if self.sockets.has_events() {
                return Ok(());
            }
            hint::spin_loop();
        }
        self.sleep(timeout)
    }

    fn poll(&mut self, timeout: Option<Duration>) -> io::Result<()> {
        self.counters.enters += 1;
        self.sockets.poll(timeout)
    }
}

#[cfg(test)]
pub(crate) mod tests;
