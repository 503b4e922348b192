//! A replicated, durable state machine. Start with [`StateMachine`], [`Node`] and [`Config`], and
//! use [`TestQuorum`] in tests.
//!
#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod embedded;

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
#[doc(hidden)]
pub use quorate_runtime::durable::DurableProgress;
#[doc(inline)]
pub use quorate_runtime::machine::cgroup::memory_limit;
#[doc(inline)]
pub use quorate_runtime::machine::file_system::FileSystem;
#[doc(hidden)]
pub use quorate_runtime::own_problem::LocalProblemReporter;
#[doc(hidden)]
pub use quorate_runtime::start::restore::{BackupWriter, is_restore_abandoned};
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
