//! The event loops and worker threads of a running node.
//!
//! A commit should cost one durable write and one network round trip, so the commit path avoids
//! locks, blocking calls and thread hand-offs. The raft loop owns the replica and makes every
//! protocol decision. All other threads do work on its behalf.
//!
//! ```text
//!                                peers
//!                                  |
//! clients <-> client loops <-> raft loop <-> log loop <-> disk
//!              (optional)       |     |     (optional)
//!                               |     |         |
//!                    apply thread     background threads
//! ```
//!
//! Each loop is one thread with one ring. In each iteration it handles completions and messages,
//! queues new I/O, and then submits and waits. Batching follows from this: the appends that arrive
//! during one write share the next write group and its fsync.
//!
//! Without the optional loops, the raft loop serves clients and drives the log writer on its own
//! ring. That saves wake-ups, which dominate commit latency on machines with few cores.
//!
//! Loops communicate through bounded mailboxes and never wait for each other. Blocking file
//! operations go to the background threads, which pause when they delay commits (`disk_budget`).

pub mod background;
pub mod client_loop;
pub mod cpu_share;
mod disk_budget;
pub(crate) mod flush_tuner;
pub(crate) mod history_writer;
pub mod log_loop;
pub mod lone_log;
mod mailbox;
pub mod raft_loop;
pub mod raft_service;
pub(crate) mod repair;
pub(crate) mod wait;
