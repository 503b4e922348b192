//! A running node: the event [`loops`], their [`start`], and the checks of the [`machine`].
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! This crate connects a `Member` to sockets, disks and clocks, for the `quorate` server and for
//! `quorate-engine`. It leaves signal handlers and other process-wide state alone, because the
//! process may belong to an application that embeds a node.
#![forbid(unsafe_code)]

mod clone_marker;
pub mod durable;
pub mod link;
pub mod loops;
pub mod machine;
pub mod own_problem;
pub mod process;
pub mod start;
pub mod thread_group;
