//! A node as a value of a program.

mod admin;
mod apply;
pub(crate) mod backup;
pub(crate) mod config;
mod contact;
mod directory;
mod free_port;
mod inquiry;
mod life;
pub(crate) mod node;
pub(crate) mod recovery;
pub(crate) mod test_quorum;
mod threads;
