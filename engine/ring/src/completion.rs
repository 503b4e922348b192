//! The wait modes, completions and counters of a ring.

use crate::buffer::AlignedBuf;
use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

/// The result of a finished operation, or one accepted connection.
#[derive(Debug)]
pub struct Completion {
    /// The caller's tag for the operation.
    pub user: u64,
    /// The operation's result, and its buffer if it had one.
    pub kind: CompletionKind,
}

/// An operation's result, by operation type. The error is `ECANCELED` if an earlier linked
/// operation failed.
#[derive(Debug)]
#[repr(u8)] // a plain tag is quicker to test
pub enum CompletionKind {
    /// A connection was accepted. The accept operation remains active.
    Accepted {
        /// The new socket, which is blocking and close-on-exec.
        socket: OwnedFd,
    },
    /// The accept operation has stopped, and must be restarted to get more connections.
    AcceptEnded {
        /// The error that stopped the accept operation, if any.
        error: Option<io::Error>,
    },
    /// A `connect` finished.
    Connected(io::Result<()>),
    /// A `recv` finished.
    Received {
        /// The caller's buffer, with the received bytes appended.
        buf: Vec<u8>,
        /// The number of bytes received, where 0 means end of stream.
        result: io::Result<usize>,
    },
    /// A send finished.
    Sent {
        /// The caller's buffer, unchanged.
        buf: Vec<u8>,
        /// The number of bytes sent. The caller must send any remainder.
        result: io::Result<usize>,
    },
    /// A `write` or `write_dsync` finished.
    Wrote {
        /// The caller's buffer, unchanged.
        buf: AlignedBuf,
        /// The number of bytes written. A short write cancels the operations linked after it.
        result: io::Result<usize>,
    },
    /// An `fdatasync` finished.
    Flushed(io::Result<()>),
}

/// How `Ring::turn` waits when no completion is ready.
#[derive(Clone, Copy, Debug)]
pub enum Wait {
    /// Returns immediately.
    No,
    /// Sleeps until a completion, a wake-up or the timeout.
    Until {
        /// Maximum sleep time, or `None` for no limit.
        timeout: Option<Duration>,
    },
    /// Polls before sleeping, which spends CPU time to avoid wake-up latency. It yields the CPU
    /// between polls.
    Spin {
        /// Longest time to spin.
        for_: Duration,
        /// Timeout for the spin and the sleep together, or `None` for no limit.
        timeout: Option<Duration>,
    },
}

/// Cumulative activity counters of a ring.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// System calls that submit or wait.
    pub enters: u64,
    /// Number of operations submitted, including internal ones.
    pub submissions: u64,
    /// Number of completions collected, including internal ones.
    pub completions: u64,
    /// Number of waits that a [`Waker`](crate::Waker) interrupted or prevented.
    pub wakes: u64,
    /// Number of times the completion queue was found overflowed, which means that the ring is too
    /// small. Always 0 for the thread engine.
    pub overflows: u64,
    /// Number of partial submissions. Each may have split a linked chain, letting its remainder
    /// start too early. Always 0 for the thread engine.
    pub severed: u64,
    /// Number of system calls that failed transiently (`EAGAIN`, `EBUSY`, `ENOMEM`) and had to be
    /// retried.
    pub retries: u64,
}
