//! Completion-based I/O for Quorate's event loops.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! A commit involves sockets, disk writes, an fsync and timers. A [`Ring`] lets one thread start
//! all of these and wait for any of them, usually in one system call. It runs on io_uring, or with
//! the same semantics on epoll and a thread pool where io_uring is forbidden, as in many
//! containers. The engine is chosen for the whole ring rather than for each operation, because
//! tests could not cover every mixture.
//!
//! ```text
//! recv, send, write, ...        turn()
//! loop ------------------> Ring -------> kernel
//!   ^      (buffer in)                     |
//!   +-------- Completion (buffer out) -----+
//! ```
//!
//! # Invariants
//!
//! - An operation owns its buffer and keeps its descriptor open until it completes. This makes the
//!   API safe, and lets the other crates do without `unsafe`.
//! - Every operation yields exactly one completion, even if cancelled. The exception is accept,
//!   which also yields one per connection.
//! - Disk operations may run in any order unless linked. An fsync that has run is never retried,
//!   because a successful fsync after a failed one proves nothing.
//! - A ring belongs to one thread. Other threads interrupt its wait through a [`Waker`].
//!
//! # Example
//!
//! A loop queues operations and calls [`Ring::turn`] repeatedly:
//!
//! ```
//! use quorate_ring::{AlignedBuf, CompletionKind, Ring, RingConfig, Wait};
//! use std::{os::fd::OwnedFd, sync::Arc};
//!
//! let mut ring = Ring::new(&RingConfig::default())?;
//! let file = Arc::new(OwnedFd::from(tempfile::tempfile()?));
//! ring.write(&file, 0, AlignedBuf::zeroed(4096), 1, false);
//! let mut done = Vec::new();
//! while done.is_empty() {
//!     ring.turn(Wait::Until { timeout: None }, &mut done)?;
//! }
//! let CompletionKind::Wrote { result, .. } = &done[0].kind else { panic!() };
//! assert_eq!(*result.as_ref().unwrap(), 4096);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

// Only this crate may use `unsafe`. Each block documents why it is sound.
#![allow(unsafe_code)]

#[cfg(test)]
extern crate self as quorate_ring;
#[cfg(test)]
#[macro_use]
#[path = "../tests/common/harness.rs"]
mod harness;

mod buffer;
pub mod clocks;
mod completion;
mod cpu;
mod lease;
mod map;
mod names;
mod op;
mod open_files;
mod pace;
mod parts;
mod ring;
mod setup;
mod slots;
mod tcp;
mod threads;
mod uring;
mod waker;
mod write_back;

pub use buffer::{AlignedBuf, BUFFER_ALIGNMENT};
pub use completion::{Completion, CompletionKind, Counters, Wait};
pub use cpu::{give_way_to_loops, pin_to_cpu, reserve_cpus, run_only_when_idle};
pub use cpu::{reapply_cpu_reservation, run_as_batch_thread, unpin_thread_callback};
pub use lease::is_open_elsewhere;
pub use map::ReadOnlyMmap;
pub use names::{bind_all, use_built_in_resolver};
pub use open_files::raise_open_files_limit;
pub use pace::{Appended, SnapshotPace};
pub use ring::{Ring, probe};
pub use setup::{Engine, Facility, RingConfig, RingError};
pub use tcp::{Delivered, delivered};
pub use waker::Waker;
pub use write_back::write_back_page_cache;

#[cfg(test)]
fn main() -> std::process::ExitCode {
    harness::run([
        buffer::tests::all(),
        cpu::tests::all(),
        lease::tests::all(),
        map::tests::all(),
        names::tests::all(),
        pace::tests::all(),
        setup::tests::all(),
        slots::tests::all(),
        tcp::tests::all(),
        threads::tests::all(),
        uring::tests::all(),
        waker::tests::all(),
    ])
}
