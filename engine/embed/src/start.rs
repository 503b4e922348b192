//! From a configuration to a running node: `server.rs` has the order of steps.

pub(crate) mod directory;
mod error;
pub mod flush_probe;
mod mending;
mod opened;
mod other_quorum;
mod placement;
mod ports;
mod security;
pub mod server;
mod warnings;
