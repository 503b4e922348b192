//! I/O for Quorate's loops: rings, the buffers they own, timers, wake-ups from other threads. They
//! stand on io_uring, or on epoll and threads where that is forbidden.
//!
//! This package is the only home of `unsafe`. What it offers is safe by ownership: a buffer belongs
//! to the kernel from the moment its operation is pushed until its completion hands it back.
//! It decides nothing: no retries of disk operations, no protocol, no policy.
//!
//! A loop opens a [`Ring`], pushes operations, and calls [`Ring::turn`] again and again:
//!
//! ```
//! use quorate_ring::{AlignedBuf, CompletionKind, Ring, RingConfig, Wait};
//! use std::{fs::File, os::fd::OwnedFd, sync::Arc};
//!
//! let mut ring = Ring::new(&RingConfig::default())?;
//! let file = Arc::new(OwnedFd::from(File::open("/proc/self/exe")?));
//! ring.read(&file, 0, AlignedBuf::zeroed(4096), 1);
//! let mut done = Vec::new();
//! while done.is_empty() {
//!     ring.turn(Wait::Until { timeout: None }, &mut done)?;
//! }
//! let CompletionKind::Read { buf, result } = &done[0].kind else { panic!() };
//! assert_eq!(*result.as_ref().unwrap(), 4096);
//! assert_eq!(&buf[1..4], b"ELF");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

// The one package that may: each block states the guarantee it stands on.
#![allow(unsafe_code)]

#[cfg(test)]
extern crate self as quorate_ring;
#[cfg(test)]
#[macro_use]
#[path = "../tests/common/harness.rs"]
mod harness;

mod buffer;
#[doc(hidden)]
pub mod clocks;
mod completion;
mod cpu;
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
#[doc(hidden)]
pub use map::Mapped;
pub use names::{bind_all, use_built_in_resolver};
pub use open_files::raise_open_files_limit;
pub use pace::{Appended, SnapshotPace};
pub use ring::{Ring, probe};
pub use setup::{Engine, Facility, RingConfig, RingError};
pub use tcp::{Delivered, delivered};
pub use waker::Waker;
#[doc(hidden)]
pub use write_back::write_back;

#[cfg(test)]
fn main() -> std::process::ExitCode {
    harness::run([
        buffer::tests::all(),
        cpu::tests::all(),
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
