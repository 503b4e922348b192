//! One member of a Quorate quorum, as a state machine without I/O.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! A driver (the node's raft loop, the simulator or the fuzzer) feeds in messages, disk completions
//! and the current time, and executes the work that the member emits. The member itself starts no
//! threads, opens no files or sockets, and reads no clock, so all drivers exercise the same code.
//!
//! - [`replica`] connects the Raft core, which sees only offsets and epochs, to the records in the
//!   log.
//! - [`client_service`] answers Kafka client requests from the replica.
//! - [`member`] combines the two, and adds graceful shutdown.
#![forbid(unsafe_code)]

pub mod bulk;
pub mod client_service;
pub mod groups;
mod key_index;
pub mod member;
mod now;
pub mod problems;
pub mod replica;
pub mod ttl;
mod work;

pub use now::Now;
pub use work::{Emitted, Work};
