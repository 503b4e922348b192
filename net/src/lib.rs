//! A node's network layer: accepted connections, and outgoing links to other nodes.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! - [`Connection`] is the server side of the Kafka protocol without I/O. It decodes bytes into
//!   requests and encodes responses in order.
//! - The default `server` feature adds the accepted sockets of an event loop ([`connection_set`]),
//!   links to other nodes ([`peers`]), and conversions between Raft messages and their wire format
//!   ([`raft_wire`]).
//!
//! This crate transports requests. Their handlers live in the crates above it.
#![forbid(unsafe_code)]

pub mod connection;
#[cfg(feature = "server")]
pub mod connection_set;
#[cfg(feature = "server")]
pub mod peers;
#[cfg(feature = "server")]
pub mod raft_wire;
mod released;

pub use connection::RequestDecodeCache;
pub use connection::{Connection, ConnectionError, Inbound, Limits, Slot};
pub use released::*;
