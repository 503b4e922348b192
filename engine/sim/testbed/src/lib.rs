//! Real voters on this machine: processes of their own that can be killed, stopped, cut off from
//! each other, and made well again.
//!
//! For programs that look at a quorum from outside: the tests of the node, the load generator, and
//! the simulator's checkers. Nothing here judges what the voters do. It blocks, and it has threads
//! of its own.
#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods)] // it waits for processes

mod builder;
mod conversation;
mod machine;
mod model_disk;
mod network;
mod program;
mod settings;
mod voters;

pub use builder::{CLUSTER_ID, Layout, VotersBuilder};
pub use conversation::Witness;
pub use machine::{MachineLock, PortBlock, free_base_port, needs_any_file_system};
#[doc(hidden)]
pub use model_disk::{DiskCounts, DiskModel, DiskSpeed, FileSystem, ModelDisk};
pub use network::{Network, Way};
pub use program::own_quorate;
pub use voters::{TOPIC, Voters};
