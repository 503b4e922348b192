//! A replicated, durable state machine. Start with [`StateMachine`], [`Node`] and [`Config`], and
//! use [`TestQuorum`] in tests.
//!
#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod clone_marker;
mod durable;
mod embedded;
mod link;
#[doc(hidden)]
pub mod loops;
#[doc(hidden)]
pub mod machine;
mod own_problem;
mod process;
#[doc(hidden)]
pub mod start;
mod thread_group;

#[doc(hidden)]
pub use durable::DurableProgress;
pub use embedded::backup::write_backup;
pub use embedded::config::Config;
pub use embedded::node::Node;
#[doc(hidden)]
pub use embedded::peer_exchange::PeerExchange;
#[doc(hidden)]
pub use embedded::peer_probe::accepts_connections;
#[doc(hidden)]
pub use embedded::recovery::inspect_copied_log;
#[doc(hidden)]
pub use embedded::start_error::{StartError, StartErrorCause};
pub use embedded::test_quorum::TestQuorum;
pub use machine::cgroup::memory_limit;
pub use machine::file_system::FileSystem;
#[doc(hidden)]
pub use own_problem::LocalProblemReporter;
#[doc(hidden)]
pub use process::{Controls, Process, StopRequest};
/// The client library, whose `Client` is returned by [`Node::client`].
pub use quorate_client as client;
#[doc(hidden)]
pub use quorate_observe::admin::exposition;
#[doc(hidden)]
pub use quorate_observe::version::BUILD_KIND_SUFFIX;
#[doc(hidden)]
pub use quorate_ring::run_as_batch_thread;
#[doc(inline)]
pub use quorate_ring::use_built_in_resolver;
#[doc(inline)]
pub use quorate_security::CertificateRules;
#[doc(hidden)]
pub use quorate_security::tls_parts;
#[doc(hidden)]
pub use quorate_state::driver::replay_backup;
#[doc(inline)]
pub use quorate_state::{
    Applied, Committed, Error, Fault, Health, Peer, Pending, Proposal, Record, Save, Snapshot,
    StateMachine, Status,
};
#[doc(hidden)]
pub use quorate_storage::{DurablePosition, trim_live_copy};
#[doc(hidden)]
pub use start::restore::{BackupWriter, is_restore_abandoned};
