//! A harness that runs real Quorate nodes on one machine and injects faults into them.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! Tests, benchmarks and the simulator's checks of real processes all start their nodes through
//! [`Cluster`]. [`Voters`] is a cluster of `quorate` processes. A [`Network`] between them delays
//! and cuts connections. [`MachineLock`] and [`PortBlock`] let many clusters share the machine,
//! also across test binaries.
//!
//! The harness only controls the nodes, and leaves all checks of their behavior to its caller. Its
//! calls block, and it starts threads of its own.
#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods)] // the harness waits for real processes

mod builder;
mod cluster;
mod conversation;
pub mod http;
mod journal;
pub mod loop_device;
mod machine;
mod model_disk;
mod network;
mod program;
pub mod releases;
mod s3;
mod settings;
mod timeouts;
mod voters;
mod wait;

pub use builder::{CLUSTER_ID, Layout, VotersBuilder};
pub use cluster::Cluster;
pub use cluster::{
    barrier::{has_finished_bootstrap, wait_for_queued_log_lines},
    logs::capture_embedded_logs,
    process::Process,
};
pub use conversation::Witness;
pub use journal::wait_for_placement;
pub use machine::{MachineLock, PortBlock, needs_file_system_override};
pub use model_disk::{DiskIoCounts, DiskModel, DiskSpeed, FileSystem, ModelDisk};
pub use network::{Network, Way};
pub use program::own_quorate;
pub use s3::{Fate, Minio, Quirk, QuirkyStore, S3Endpoint, S3Proxy, SeaweedFs};
pub use timeouts::{FailureDetection, SKIP_BOOTSTRAP_WAIT};
pub use voters::{ServerSetup, TOPIC, Voters};
pub use wait::{WAIT_TIMEOUT, poll_until, wait_for};

/// Unwraps a result of the harness. `unwrap` would escape the line breaks in the log tails.
#[track_caller]
pub fn or_panic<T>(result: Result<T, impl std::fmt::Display>) -> T {
    match result {
        Ok(value) => value,
        Err(error) => panic!("{error}"),
    }
}
