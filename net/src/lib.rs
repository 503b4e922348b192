//! The connections of a node: those that it accepts, and its links to other nodes.
//!
//! - [`Connection`] is sans-IO: bytes go in, typed requests come out, and the other way round.
//! - The feature `server`, which is on by default, adds the accepted connections of a loop
//!   ([`connection_set`]), its links to other nodes ([`peers`]), and the wire's form of raft
//!   messages ([`raft_wire`]).
//!
//! Nothing here decides what a request means.
#![forbid(unsafe_code)]

pub mod connection;
#[cfg(feature = "server")]
pub mod connection_set;
#[cfg(feature = "server")]
pub mod peers;
#[cfg(feature = "server")]
pub mod raft_wire;
mod released;

#[doc(hidden)]
pub use connection::LastRequest;
pub use connection::{Connection, ConnectionError, Inbound, Limits, Slot};
pub use released::*;
