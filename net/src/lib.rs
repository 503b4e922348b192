//! A node's network layer: accepted connections, and outgoing links to other nodes.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! - [`Connection`] is the server side of the Kafka protocol without I/O. It decodes bytes into
//!   requests and encodes responses in order.
//! - [`connection_set`] has the accepted sockets of an event loop.
//! - [`peers`] has the links to other nodes.
//! - [`raft_wire`] converts between Raft messages and their wire format.
//!
//! This crate transports requests. Their handlers live in the crates above it.
#![forbid(unsafe_code)]

pub mod connection;
pub mod connection_set;
pub mod peers;
pub mod raft_wire;

pub use connection::{Connection, ConnectionError, Inbound, Limits, RequestDecodeCache, Slot};
