//! Tests of Quorate together with Apache Kafka's raft nodes, controllers and tools.
//!
//! These are long tests, because Maven has to download Kafka. See `../toolchain.rs`.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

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
