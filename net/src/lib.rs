//! The network layer: both sides of a connection, and a node's links to other nodes.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! - [`Connection`] is the server side of the Kafka protocol without I/O. It decodes bytes into
//!   requests and encodes responses in order.
//! - [`outbound`] is the client side without I/O, and [`blocking_client`] drives it over a socket.
//! - [`access`] changes the users and ACL files of a node through such a client.
//! - [`connection_set`] has the accepted sockets of an event loop.
//! - [`peers`] has the links to other nodes.
//! - [`raft_wire`] converts between Raft messages and their wire format.
//!
//! This crate transports requests. Their handlers live in the crates above it.
#![forbid(unsafe_code)]

#[cfg(feature = "node")]
pub mod access;
#[cfg(feature = "node")]
pub mod blocking_client;
#[cfg(feature = "node")]
pub mod connection;
#[cfg(feature = "node")]
pub mod connection_set;
pub mod outbound;
#[cfg(feature = "node")]
pub mod peers;
#[cfg(feature = "node")]
pub mod raft_wire;

#[cfg(feature = "node")]
pub use connection::{Connection, ConnectionError, Inbound, Limits, RequestDecodeCache, Slot};
