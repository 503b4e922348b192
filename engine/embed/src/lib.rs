//! A replicated, durable state machine. Start with [`StateMachine`], [`Node`] and [`Config`], and
//! use [`TestQuorum`] in tests.
//!
#![doc = include_str!("../README.md")]
//!
//! The Cargo feature `internal` serves `quorate-etcd`. What it adds is not supported, and can
//! change in any release.
#![forbid(unsafe_code)]

mod embedded;

pub use embedded::backup::write_backup;
pub use embedded::config::Config;
#[cfg(feature = "internal")]
pub use embedded::internal;
pub use embedded::node::Node;
pub use embedded::test_quorum::TestQuorum;
/// The client library, whose `Client` is returned by [`Node::client`].
pub use quorate_client as client;
#[doc(inline)]
pub use quorate_ring::use_built_in_resolver;
#[doc(inline)]
pub use quorate_runtime::machine::cgroup::memory_limit;
#[doc(inline)]
pub use quorate_runtime::machine::file_system::FileSystem;
#[doc(inline)]
pub use quorate_security::CertificateRules;
#[doc(inline)]
pub use quorate_state::{
    Applied, Committed, Error, Fault, Health, Peer, Pending, Proposal, Record, Save, Snapshot,
    StateMachine, Status,
};
