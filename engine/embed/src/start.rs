//! From a configuration to a running node: `server.rs` has the order of steps.

mod error;
pub mod flush_probe;
mod mending;
mod opened;
mod placement;
mod ports;
mod security;
pub mod server;
mod warnings;
