//! Apache Kafka's own raft nodes, controllers and tools beside ours.
//!
//! A long test, since Maven brings them. `../toolchain.rs` says how.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

#[path = "../../common/mod.rs"]
mod common;
#[path = "../group.rs"]
mod group;
#[path = "../program.rs"]
mod program;
#[path = "../toolchain.rs"]
mod toolchain;

mod client_tools;
mod connect;
mod differential;
mod metadata;
mod mixed;
mod questions;
mod quorum;
mod raft_log;
mod tools;
mod versions;
mod voters;
mod wiretap;
