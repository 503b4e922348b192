//! One member of the quorum without I/O: a loop tells it what happened, and carries out what it
//! wants.
//!
//! [`replica`] ties the raft core to the log's bytes; [`client_service`] responds to clients from
//! it; [`member`] combines both with the shutdown. The node, the simulator and the fuzzer drive the
//! same code. Nothing here starts a thread, opens a file or a socket, or reads a clock.
#![forbid(unsafe_code)]

pub mod client_service;
pub mod member;
mod now;
mod released;
pub mod replica;
mod work;

pub use now::Now;
#[doc(hidden)]
pub use released::{directory, tail};
pub use work::{Emitted, Work};
