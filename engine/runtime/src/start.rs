//! Node startup. `server.rs` runs the steps in order.

pub mod directory;
pub mod error;
pub mod flush_method;
mod next_start;
mod old_address;
mod opened;
mod other_quorum;
pub mod peer_probe;
mod placement;
mod ports;
mod repair;
pub mod restore;
mod security;
pub mod server;
mod warnings;
