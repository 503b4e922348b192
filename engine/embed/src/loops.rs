//! The threads of a running node. `raft_loop.rs` is the one that decides; the others serve it.

pub mod background;
pub mod client_loop;
mod disk_budget;
pub(crate) mod history_writer;
pub mod log_loop;
pub mod lone_log;
mod mailbox;
pub mod raft_loop;
pub mod raft_service;
pub(crate) mod repair;
pub(crate) mod wait;
