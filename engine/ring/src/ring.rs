//! The engine-independent ring API.
//!
//! Methods such as `send` and `write` take a buffer by value and only queue the operation.
//! [`Ring::turn`] submits the queue, waits and collects completions, which return the buffers. Each
//! operation carries a `user` tag by which the caller recognizes its completion.
//!
//! Both engines provide the same operations, ownership rules and durability.

use crate::buffer::AlignedBuf;
use crate::completion::{Completion, Counters, Wait};
use crate::op::Op;
use crate::parts::VectoredSend;
use crate::setup::{Engine, RingConfig, RingError, SUBMISSION_ENTRIES_MIN, diagnose_syscall_error};
use crate::threads::ThreadsBackend;
use crate::uring::Uring;
use crate::waker::Waker;
use bytes::Bytes;
use std::io;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::Arc;

/// Maximum size of a quiet send. Its buffer is returned late, so it must not tie up much memory.
const NO_WAKEUP_SEND_BYTES_MAX: usize = 4 * 1024;

/// An event loop's I/O queue, which owns all operations in flight. It is not `Send`, because only
/// the thread that created an io_uring may submit to it.
///
/// Dropping it cancels pending operations and waits for the kernel to release their buffers.
/// Buffers still held after two seconds are leaked.
pub struct Ring {
    backend: Backend,
    _single_issuer: PhantomData<*const ()>,
}

/// The I/O engine behind a ring. Enum dispatch is cheaper than a virtual call.
enum Backend {
    Uring(Uring),
    Threads(ThreadsBackend),
}

impl Ring {
    /// Opens a ring for the calling thread.
    ///
    /// # Errors
    /// Returns a [`RingError`] that explains the cause and the remedy.
    pub fn new(config: &RingConfig) -> Result<Ring, RingError> {
        let backend = match config.engine {
            Engine::Uring => Backend::Uring(Uring::new(config)?),
            Engine::Threads => Backend::Threads(ThreadsBackend::new()?),
        };
        Ok(Ring {
            backend,
            _single_issuer: PhantomData,
        })
    }

    /// Starts accepting connections, yielding `Accepted` for each. An error such as
    /// `EMFILE` yields `AcceptEnded`, after which the caller may accept again.
    pub fn accept(&mut self, listener: &Arc<OwnedFd>, user: u64) {
        self.queue_op(
            Op::Accept {
                listener: listener.clone(),
            },
            user,
            false,
        );
    }

    /// Connects `socket`, which must be of the address's family.
    pub fn connect(&mut self, socket: &Arc<OwnedFd>, address: SocketAddr, user: u64) {
        self.queue_op(
            Op::Connect {
                socket: socket.clone(),
                address,
                raw: None,
                begun: false,
            },
            user,
            false,
        );
    }

    /// Receives into the spare capacity of `buf`.
    ///
    /// # Panics
    /// Panics if `buf` is full, because the result would be indistinguishable from end of stream.
    pub fn recv(&mut self, socket: &Arc<OwnedFd>, buf: Vec<u8>, user: u64) {
        assert!(buf.capacity() > buf.len(), "no room to receive into");
        self.queue_op(
            Op::Recv {
                socket: socket.clone(),
                buf,
            },
            user,
            false,
        );
    }

    /// Sends up to 64 KiB of `buf[from..]`. The caller sends any remainder after the completion,
    /// which lets other work interleave. Never raises SIGPIPE.
    ///
    /// # Panics
    /// Panics if `from` is beyond the end of `buf`.
    pub fn send(&mut self, socket: &Arc<OwnedFd>, buf: Vec<u8>, from: usize, user: u64) {
        assert!(from <= buf.len(), "send from {from} of {}", buf.len());
        self.queue_send(socket, buf, from, user, false);
    }

    /// Sends `buf` without waking the loop if the send is short and succeeds immediately. The
    /// completion is then delivered with the next event, or when the wait ends.
    ///
    /// Most messages to peers succeed immediately, so this saves a loop iteration for each.
    pub fn send_quietly(&mut self, socket: &Arc<OwnedFd>, buf: Vec<u8>, user: u64) {
        let quiet = buf.len() <= NO_WAKEUP_SEND_BYTES_MAX;
        self.queue_send(socket, buf, 0, user, quiet);
    }

    /// Sends as much of `parts` as the socket accepts, waiting only if it accepts nothing. The
    /// completion has the byte count and an empty buffer.
    pub fn send_vectored(&mut self, socket: &Arc<OwnedFd>, parts: Vec<Bytes>, user: u64) {
        let socket = socket.clone();
        let parts = VectoredSend::new(parts);
        self.queue_op(Op::SendParts { socket, parts }, user, false);
    }

    fn queue_send(
        &mut self,
        socket: &Arc<OwnedFd>,
        buf: Vec<u8>,
        from: usize,
        user: u64,
        quiet: bool,
    ) {
        let send = Op::Send {
            socket: socket.clone(),
            buf,
            from,
            sent: 0,
            quiet,
        };
        self.queue_op(send, user, false);
    }

    /// Writes `buf` at byte `position`. With `link`, the next queued operation starts only after
    /// this one fully succeeds, and otherwise fails with `ECANCELED`.
    ///
    /// # Panics
    /// Panics if a linked chain is longer than the submission queue.
    pub fn write(
        &mut self,
        file: &Arc<OwnedFd>,
        position: u64,
        buf: AlignedBuf,
        user: u64,
        link: bool,
    ) {
        self.queue_op(
            Op::Write {
                file: file.clone(),
                position,
                buf,
                dsync: false,
            },
            user,
            link,
        );
    }

    /// Writes like [`Ring::write`], but the data is durable on completion (`RWF_DSYNC`).
    pub fn write_dsync(
        &mut self,
        file: &Arc<OwnedFd>,
        position: u64,
        buf: AlignedBuf,
        user: u64,
        link: bool,
    ) {
        self.queue_op(
            Op::Write {
                file: file.clone(),
                position,
                buf,
                dsync: true,
            },
            user,
            link,
        );
    }

    /// Flushes `file` to disk. This covers writes that completed before submission or are linked
    /// before it. A flush always ends a linked chain.
    pub fn fdatasync(&mut self, file: &Arc<OwnedFd>, user: u64) {
        self.queue_op(Op::Flush { file: file.clone() }, user, false);
    }

    /// Registers frequently written buffers with io_uring, so that the kernel need not look up
    /// their pages for each write. They count against `RLIMIT_MEMLOCK` until the ring is dropped.
    /// Does nothing on the thread engine.
    ///
    /// # Errors
    /// Typically `ENOMEM` if the limit is too low. The buffers remain usable.
    ///
    /// # Panics
    /// Panics if buffers are already registered.
    pub fn register_buffers(&mut self, bufs: &mut [&mut AlignedBuf]) -> io::Result<()> {
        match &mut self.backend {
            Backend::Uring(uring) => uring.register_buffers(bufs),
            Backend::Threads(_) => Ok(()),
        }
    }

    /// Offloads all file writes to kernel worker threads. Starting them inline is faster, but
    /// blocks the loop whenever the file system blocks.
    pub fn offload_writes_to_workers(&mut self) {
        if let Backend::Uring(uring) = &mut self.backend {
            uring.offloads_writes_to_workers = true;
        }
    }

    /// Changes [`RingConfig::disk_threads`] for later operations. They stay on io_uring if no
    /// thread can be started. Do not call this between the operations of a linked chain.
    pub fn use_disk_threads(&mut self, is_on: bool) {
        if let Backend::Uring(uring) = &mut self.backend {
            uring.use_disk_threads(is_on);
        }
    }

    /// Starts a disk thread in advance, so that disk operations still run when the host allows no
    /// more threads.
    ///
    /// # Errors
    /// Fails if the thread cannot be started.
    pub fn prestart_disk_thread(&mut self) -> io::Result<()> {
        match &mut self.backend {
            Backend::Uring(uring) => uring.prestart_disk_thread(),
            Backend::Threads(threads) => threads.prestart_disk_thread(),
        }
    }

    /// Returns the number of disk operations that went to a disk thread because io_uring lacked a
    /// worker or memory.
    #[must_use]
    pub fn rerouted_disk_op_count(&self) -> u64 {
        match &self.backend {
            Backend::Uring(uring) => uring.rerouted_disk_op_count,
            Backend::Threads(_) => 0,
        }
    }

    /// Registers the most frequently used file with io_uring, replacing the previous one. A
    /// registered file stays open until replaced. Registration is skipped while disk operations are
    /// in flight.
    ///
    /// # Errors
    /// Returns the kernel's error. The file remains usable.
    pub fn register_file(&mut self, file: &Arc<OwnedFd>) -> io::Result<()> {
        match &mut self.backend {
            Backend::Uring(uring) => uring.register_file(file),
            Backend::Threads(_) => Ok(()),
        }
    }

    /// Submits queued operations, waits according to `wait` if none has completed, and appends
    /// completions to `out`.
    ///
    /// May return without completions, for example after a signal or wake-up. Data published before
    /// [`Waker::wake`] is visible after the wait.
    ///
    /// # Errors
    /// Fails if the kernel rejects the ring itself (`EBADF`, `EPERM`, ...). Operations are
    /// retained, but the ring should be considered dead. Transient failures are retried by the next
    /// call.
    ///
    /// # Panics
    /// Panics if the last queued operation has `link` set.
    pub fn turn(&mut self, wait: Wait, out: &mut Vec<Completion>) -> io::Result<()> {
        match &mut self.backend {
            Backend::Uring(uring) => uring.submit_and_wait(wait, out),
            Backend::Threads(threads) => threads.submit_and_wait(wait, out),
        }
    }

    /// Submits queued operations early, without waiting, so that they overlap with a long
    /// computation. Anything left over is submitted by the next [`Ring::turn`]. Does nothing on the
    /// thread engine.
    pub fn submit(&mut self) {
        if let Backend::Uring(uring) = &mut self.backend {
            uring.submit();
        }
    }

    /// Returns a handle with which any thread can interrupt this ring's wait.
    pub fn waker(&self) -> Waker {
        match &self.backend {
            Backend::Uring(uring) => uring.waker(),
            Backend::Threads(threads) => threads.waker(),
        }
    }

    /// Returns the ring's activity counters.
    pub fn counters(&self) -> Counters {
        match &self.backend {
            Backend::Uring(uring) => uring.counters(),
            Backend::Threads(threads) => threads.counters(),
        }
    }

    /// Returns the I/O engine in use.
    pub fn engine(&self) -> Engine {
        match &self.backend {
            Backend::Uring(_) => Engine::Uring,
            Backend::Threads(_) => Engine::Threads,
        }
    }

    #[inline(always)]
    fn queue_op(&mut self, op: Op, user: u64, link: bool) {
        match &mut self.backend {
            Backend::Uring(uring) => uring.queue_op(op, user, link),
            Backend::Threads(threads) => threads.queue_op(op, user, link),
        }
    }
}

/// Checks that io_uring is usable by opening a temporary ring. Intended for startup checks.
///
/// # Errors
/// Returns the error from [`Ring::new`] or from the ring's first system call.
pub fn probe() -> Result<(), RingError> {
    let mut ring = Ring::new(&RingConfig {
        engine: Engine::Uring,
        entries: SUBMISSION_ENTRIES_MIN,
        ..RingConfig::default()
    })?;
    // The first call submits the wake-up read, so it really enters the kernel.
    ring.turn(Wait::No, &mut Vec::new())
        .map_err(|error| diagnose_syscall_error("io_uring_enter", error))
}

impl RingConfig {
    /// Returns the default configuration, falling back to the thread engine if io_uring is
    /// unavailable. Intended for tests.
    #[must_use]
    pub fn available() -> Self {
        Self {
            engine: probe().map_or(Engine::Threads, |()| Engine::Uring),
            ..Self::default()
        }
    }
}
