//! The public API for running a node inside an application.

mod admin;
mod apply;
mod ask_leader;
pub(crate) mod backup;
mod call_runner;
pub(crate) mod config;
mod directory;
mod free_port;
#[cfg(feature = "internal")]
pub mod internal;
mod lifecycle;
pub(crate) mod node;
pub(crate) mod recovery;
pub(crate) mod start_error;
pub(crate) mod test_quorum;
mod threads;
