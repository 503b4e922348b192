//! A node as a value of a program.

pub(crate) mod backup;
pub(crate) mod config;
mod directory;
mod free_port;
pub(crate) mod node;
pub(crate) mod test_quorum;
mod threads;
