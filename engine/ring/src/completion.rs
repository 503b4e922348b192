//! What a turn of a ring is told, and what comes back from it.

use crate::buffer::AlignedBuf;
use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

/// One operation that ended (or, for `Accepted`, one connection).
#[derive(Debug)]
pub struct Completion {
    /// What the caller gave with the operation.
    pub user: u64,
    /// How it ended, with the buffer it owned.
    pub kind: CompletionKind,
}

/// The end of an operation, by the function that started it. Errors are the operation's own
/// (`ECANCELED` after [`cancel_all_of`](crate::Ring::cancel_all_of) or a broken link).
#[derive(Debug)]
#[repr(u8)] // a plain tag is quicker to test
pub enum CompletionKind {
    /// `accept`: a new connection. The accept goes on.
    Accepted {
        /// Close-on-exec, blocking.
        socket: OwnedFd,
    },
    /// `accept`: no more connections come until the caller accepts again.
    AcceptEnded {
        /// None if the kernel stopped for no fault (its completion queue was full).
        error: Option<io::Error>,
    },
    /// `connect`.
    Connected(io::Result<()>),
    /// `recv`: the bytes were appended to `buf`.
    Received {
        /// The buffer given, its length advanced by the count.
        buf: Vec<u8>,
        /// Count of bytes; 0 is the end of the stream.
        result: io::Result<usize>,
    },
    /// `send`.
    Sent {
        /// The buffer given, unchanged.
        buf: Vec<u8>,
        /// Count of bytes taken, from `from` on; fewer than asked only if the connection broke.
        result: io::Result<usize>,
    },
    /// `write` and `write_dsync`.
    Wrote {
        /// The buffer given, unchanged.
        buf: AlignedBuf,
        /// Count of bytes written; a short count breaks a link.
        result: io::Result<usize>,
    },
    /// `fdatasync`.
    Flushed(io::Result<()>),
    /// `read`.
    Read {
        /// The buffer given, filled from its start.
        buf: AlignedBuf,
        /// Count of bytes read; 0 is the end of the file.
        result: io::Result<usize>,
    },
}

/// How a turn waits when nothing has ended yet.
#[derive(Clone, Copy, Debug)]
pub enum Wait {
    /// Not at all.
    No,
    /// Asleep, until something ends, somebody wakes the ring, or `timeout` has passed.
    Until {
        /// None: without limit.
        timeout: Option<Duration>,
    },
    /// Looking at the queues for up to `for_`, then asleep for up to `timeout`. Saves the wake-up
    /// of an idle processor at the cost of a busy one.
    Spin {
        /// Longest time to spin.
        for_: Duration,
        /// Longest sleep after it; None: without limit.
        timeout: Option<Duration>,
    },
}

/// What a ring has done since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// System calls that submit or wait.
    pub enters: u64,
    /// Operations that were begun, the ring's own included.
    pub submissions: u64,
    /// Completions collected, the ring's own included.
    pub completions: u64,
    /// Waits that a [`Waker`](crate::Waker) ended or kept from sleeping.
    pub wakes: u64,
    /// Turns that found completions on the kernel's overflow list: the ring is too small. Always 0
    /// with threads.
    pub overflows: u64,
    /// System calls of which the kernel took only a part: a chain of links may have been cut in
    /// two, and its rest begun too early. Always 0 with threads.
    pub severed: u64,
    /// System calls that failed for a moment (EAGAIN, EBUSY, ENOMEM) and are made again by the next
    /// turn.
    pub retries: u64,
}
