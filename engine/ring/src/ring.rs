//! The ring: operations go in by value, completions hand everything back.
//!
//! Pushing an operation only queues it. [`Ring::turn`] starts all that was pushed, waits as told,
//! and collects what ended. Which [`Engine`] does it shows in nothing but speed: operations,
//! completions, ownership of buffers and what a flush promises are the same.

use crate::buffer::AlignedBuf;
use crate::completion::{Completion, Counters, Wait};
use crate::op::Op;
use crate::parts::Parts;
use crate::setup::{ENTRIES_MIN, Engine, RingConfig, RingError, explain};
use crate::threads::Threads;
use crate::uring::Uring;
use crate::waker::Waker;
use bytes::Bytes;
use std::io;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::Arc;

/// The longest quiet send: what it holds until its caller hears of it is not missed.
const QUIET_BYTES_MAX: usize = 4 * 1024;

/// A loop's I/O and everything its operations own. Belongs to the thread that opened it (an
/// io_uring has a single issuer), hence not `Send`.
///
/// Dropping it cancels what is in flight and waits for the kernel to let go of the buffers; those
/// it still holds after two seconds are leaked.
pub struct Ring {
    backend: Backend,
    _single_issuer: PhantomData<*const ()>,
}

/// The engines, told apart by a branch per call: cheaper than a virtual call, and none per record.
enum Backend {
    Uring(Uring),
    Threads(Threads),
}

impl Ring {
    /// Opens a ring for the calling thread.
    ///
    /// # Errors
    /// See [`RingError`]; its text names cause and remedy.
    pub fn new(config: &RingConfig) -> Result<Ring, RingError> {
        let backend = match config.engine {
            Engine::Uring => Backend::Uring(Uring::new(config)?),
            Engine::Threads => Backend::Threads(Threads::new()?),
        };
        Ok(Ring {
            backend,
            _single_issuer: PhantomData,
        })
    }

    /// Accepts connections until told otherwise: an `Accepted` for each, and `AcceptEnded` when the
    /// kernel stops (an error such as EMFILE, or a full queue). The caller then accepts again.
    pub fn accept(&mut self, listener: &Arc<OwnedFd>, user: u64) {
        self.push(
            Op::Accept {
                listener: listener.clone(),
            },
            user,
            false,
        );
    }

    /// Connects `socket`, which must be of the address's family.
    pub fn connect(&mut self, socket: &Arc<OwnedFd>, address: SocketAddr, user: u64) {
        self.push(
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

    /// Receives into `buf` behind its length, at most up to its capacity.
    ///
    /// # Panics
    /// If `buf` has no spare capacity: the response could not be told from the end of the stream.
    pub fn recv(&mut self, socket: &Arc<OwnedFd>, buf: Vec<u8>, user: u64) {
        assert!(buf.capacity() > buf.len(), "no room to receive into");
        self.push(
            Op::Recv {
                socket: socket.clone(),
                buf,
            },
            user,
            false,
        );
    }

    /// Sends the next bytes of `buf[from..]`: 64 KiB, or all that is left, unless the connection
    /// breaks. The completion says how many; who has more to send goes on from there, so that
    /// others have their turn in between. Never raises SIGPIPE.
    ///
    /// # Panics
    /// If `from` is beyond the end of `buf`.
    pub fn send(&mut self, socket: &Arc<OwnedFd>, buf: Vec<u8>, from: usize, user: u64) {
        assert!(from <= buf.len(), "send from {from} of {}", buf.len());
        self.push_send(socket, buf, from, user, false);
    }

    /// Sends `buf` as [`Self::send`] does, for callers who do not wait for the end of it. The end
    /// of a short send that the kernel takes at once does not end a wait: it comes with the next
    /// completion of anything else, or when the wait is over.
    ///
    /// A message to a peer is mostly taken by the kernel at once, and a turn of the loop for
    /// nothing but this news costs as much as one that does something.
    pub fn send_quietly(&mut self, socket: &Arc<OwnedFd>, buf: Vec<u8>, user: u64) {
        let quiet = buf.len() <= QUIET_BYTES_MAX;
        self.push_send(socket, buf, 0, user, quiet);
    }

    /// Sends as much of `parts` as the socket takes, and waits only if it takes nothing. The
    /// completion has the count, and an empty buffer.
    #[doc(hidden)]
    pub fn send_parts(&mut self, socket: &Arc<OwnedFd>, parts: Vec<Bytes>, user: u64) {
        let (socket, parts) = (socket.clone(), Parts::new(parts));
        self.push(Op::SendParts { socket, parts }, user, false);
    }

    fn push_send(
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
        self.push(send, user, false);
    }

    /// Writes all of `buf` at byte `position`. With `link`, the next operation pushed starts only
    /// when this one has written everything, and ends with ECANCELED otherwise.
    ///
    /// # Panics
    /// If a chain of links grows longer than the submission queue.
    pub fn write(
        &mut self,
        file: &Arc<OwnedFd>,
        position: u64,
        buf: AlignedBuf,
        user: u64,
        link: bool,
    ) {
        self.push(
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

    /// Like [`Ring::write`], durable when it completes (RWF_DSYNC).
    pub fn write_dsync(
        &mut self,
        file: &Arc<OwnedFd>,
        position: u64,
        buf: AlignedBuf,
        user: u64,
        link: bool,
    ) {
        self.push(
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

    /// Makes durable what was written to `file` by operations that completed before this one was
    /// submitted, or that are linked before it. Ends a chain.
    pub fn fdatasync(&mut self, file: &Arc<OwnedFd>, user: u64) {
        self.push(Op::Flush { file: file.clone() }, user, false);
    }

    /// Tells the kernel of buffers that will be written from again and again, so that it need not
    /// look up their pages each time. They are locked in memory (RLIMIT_MEMLOCK counts them) until
    /// the ring is gone. To be called once at most. Nothing else changes, and without io_uring
    /// nothing at all.
    ///
    /// # Errors
    /// Mostly ENOMEM, when the limit is too low. The buffers work all the same.
    /// # Panics
    /// If it is called a second time.
    pub fn register_buffers(&mut self, bufs: &mut [&mut AlignedBuf]) -> io::Result<()> {
        match &mut self.backend {
            Backend::Uring(uring) => uring.register_buffers(bufs),
            Backend::Threads(_) => Ok(()),
        }
    }

    /// Has the kernel's workers begin all writes to files. Otherwise the submitting call begins
    /// them, which is quicker, but waits wherever the file system does.
    #[doc(hidden)]
    pub fn write_in_workers(&mut self) {
        if let Backend::Uring(uring) = &mut self.backend {
            uring.writes_in_workers = true;
        }
    }

    /// Tells the kernel of the file that most disk operations will work on, in place of the last
    /// one told of. That one stays open until then. Nothing else changes, and while disk operations
    /// are under way nothing at all.
    ///
    /// # Errors
    /// What the kernel says. The file works all the same.
    pub fn register_file(&mut self, file: &Arc<OwnedFd>) -> io::Result<()> {
        match &mut self.backend {
            Backend::Uring(uring) => uring.register_file(file),
            Backend::Threads(_) => Ok(()),
        }
    }

    /// Reads into `buf` from byte `position`, up to all of it.
    pub fn read(&mut self, file: &Arc<OwnedFd>, position: u64, buf: AlignedBuf, user: u64) {
        self.push(
            Op::Read {
                file: file.clone(),
                position,
                buf,
            },
            user,
            false,
        );
    }

    /// Cancels the socket operations of `user`. Each still completes exactly once: with ECANCELED,
    /// or with its result if it was faster. Disk operations run to their end: half a group of them
    /// is of no use.
    pub fn cancel_all_of(&mut self, user: u64) {
        match &mut self.backend {
            Backend::Uring(uring) => uring.cancel_all_of(user),
            Backend::Threads(threads) => threads.cancel_all_of(user),
        }
    }

    /// Submits all that was pushed, waits as `wait` says unless something ended already, and
    /// appends what ended to `out`. May return early with nothing, and does so after a signal or a
    /// wake-up: whatever was handed over before [`Waker::wake`] is visible after a waiting turn.
    ///
    /// # Errors
    /// The kernel refuses the ring itself (EBADF, EPERM, ...): no operation is lost by that, but
    /// nothing more can be expected of this ring. Passing failures are retried by the next turn.
    /// # Panics
    /// If the last operation pushed was linked to a next one that never came.
    pub fn turn(&mut self, wait: Wait, out: &mut Vec<Completion>) -> io::Result<()> {
        match &mut self.backend {
            Backend::Uring(uring) => uring.turn(wait, out),
            Backend::Threads(threads) => threads.turn(wait, out),
        }
    }

    /// Submits what was pushed, ahead of the next turn, for a loop that has something long to do
    /// before it. As much as the submission queue takes; if the kernel takes none the next turn
    /// tries again. Nothing is waited for, and with threads nothing is done.
    pub fn submit(&mut self) {
        if let Backend::Uring(uring) = &mut self.backend {
            uring.submit();
        }
    }

    /// A handle by which any thread ends this ring's waits.
    pub fn waker(&self) -> Waker {
        match &self.backend {
            Backend::Uring(uring) => uring.waker(),
            Backend::Threads(threads) => threads.waker(),
        }
    }

    /// What was done so far.
    pub fn counters(&self) -> Counters {
        match &self.backend {
            Backend::Uring(uring) => uring.counters(),
            Backend::Threads(threads) => threads.counters(),
        }
    }

    /// Which engine it stands on.
    pub fn engine(&self) -> Engine {
        match &self.backend {
            Backend::Uring(_) => Engine::Uring,
            Backend::Threads(_) => Engine::Threads,
        }
    }

    #[inline(always)]
    fn push(&mut self, op: Op, user: u64, link: bool) {
        match &mut self.backend {
            Backend::Uring(uring) => uring.push(op, user, link),
            Backend::Threads(threads) => threads.push(op, user, link),
        }
    }
}

/// Finds out whether an io_uring can be opened and used, and closes it again. For start-up checks,
/// before anything on disk is touched.
///
/// # Errors
/// What [`Ring::new`] returns, and what the first system call on the ring returns.
pub fn probe() -> Result<(), RingError> {
    let mut ring = Ring::new(&RingConfig {
        engine: Engine::Uring,
        entries: ENTRIES_MIN,
        ..RingConfig::default()
    })?;
    // The first turn submits the read that wakers complete, so it does enter the kernel.
    ring.turn(Wait::No, &mut Vec::new())
        .map_err(|error| explain("io_uring_enter", error))
}

impl RingConfig {
    /// The default, but on threads where io_uring is forbidden: for tests that need any ring.
    #[doc(hidden)]
    #[must_use]
    pub fn available() -> Self {
        Self {
            engine: probe().map_or(Engine::Threads, |()| Engine::Uring),
            ..Self::default()
        }
    }
}
