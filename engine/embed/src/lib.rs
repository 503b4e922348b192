//! A replicated, durable state inside a Rust program.
//!
//! Implement [`StateMachine`], and start a [`Node`] in each of three processes. A proposal on any
//! of them is applied once on all of them. docs/embedding.md leads through the steps, and
//! `examples` has three whole programs. [`TestQuorum`] runs a quorum inside a test.
//!
//! A node takes no signal, panic hook, logger or limit of the process. It logs through `tracing`.

#![forbid(unsafe_code)]

mod crew;
mod embedded;
mod link;
#[doc(hidden)]
pub mod loops;
#[doc(hidden)]
pub mod machine;
mod process;
mod released;
#[doc(hidden)]
pub mod start;

pub use embedded::backup::write_backup;
pub use embedded::config::Config;
pub use embedded::node::Node;
#[doc(hidden)]
pub use embedded::recovery::accepts_connections;
pub use embedded::test_quorum::TestQuorum;
pub use machine::file_system::FileSystem;
#[doc(hidden)]
pub use process::{Controls, Process, StopRequest};
#[doc(inline)]
pub use quorate_ring::use_built_in_resolver;
#[doc(inline)]
pub use quorate_security::CertificateRules;
#[doc(inline)]
pub use quorate_state::{
    Applied, Committed, Error, Fault, Health, Peer, Pending, Proposal, Record, Save, Snapshot,
    StateMachine, Status,
};
