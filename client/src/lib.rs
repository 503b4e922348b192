//! The client of a Quorate quorum, for Rust programs.
//!
//! [`Client`] finds the leader and follows it through failovers. It appends record batches, and
//! reads committed records:
//!
//! ```no_run
#![doc = include_str!("../examples/append_and_read.rs")]
//! ```
//!
//! # Keys
//!
//! [`Client::get`], [`Client::write`], [`Client::list`] and [`Client::watch`] keep a state by key.
//! [`Write::only_if`] gives compare-and-set and fencing. The quorum needs `conditions=on`.
//!
//! # Encryption and logins
//!
//! Give [`ClientSecurity::from_file`] the settings of a Kafka client, and pass the result to
//! [`ClientBuilder::security`].
//!
//! # Loops
//!
//! A client runs on every tokio loop with I/O and time enabled, and on tokio-uring. It is `Send`:
//! it may be spawned, and may move between threads. A program without a loop takes [`run`].
//!
//! # Failures
//!
//! A call tries again, also with other nodes, until [`ClientOptions::deadline`]. The log stores an
//! append once, however often it is sent. An append that reaches its deadline may be committed or
//! not. Every call may be cancelled. A cancelled append may still be committed.
#![forbid(unsafe_code)]

#[cfg(feature = "access")]
#[doc(hidden)]
pub mod access;
#[doc(hidden)]
pub mod blocking_client;
mod client;
mod entries;
mod error;
mod key_error;
mod leader;
mod lookup;
#[doc(hidden)]
pub mod outbound;
mod outcomes;
mod producer;
mod quorum_info;
mod records;
mod released;
mod run;
mod search;
mod session;
mod stream;
mod successor;
mod transport;
mod tries;

pub use bytes::Bytes;
#[doc(hidden)]
pub use client::access::status_request;
#[doc(hidden)]
pub use client::reassignment::{ReassignmentWatch, listed};
pub use client::watch::Watch;
pub use client::{Client, ClientBuilder, ClientOptions};
pub use entries::{Change, Condition, Entry, Listing, Lookup, Write};
pub use error::{Address, ClientError};
pub use key_error::KeyError;
pub use outbound::{OutboundError, UnsupportedVersion};
pub use outcomes::{FetchResult, OffsetSpec, ProduceAck};
pub use quorate_format::{BatchBuilder, BatchError, FailedCondition, Header, NewRecord, Record};
pub use quorate_raft::{DirectoryId, Epoch, ErrorCode, NodeId, Offset};
pub use quorate_security::{ClientSecurity, Files, SecurityError};
pub use quorate_wire::{ApiKey, ListenerKind, describe_cluster, describe_quorum};
pub use quorum_info::{QuorumInfo, ReplicaInfo, TargetInfo, TargetWait};
pub use records::{batch, read_records};
#[doc(hidden)]
pub use released::describe_client;
pub use run::run;
pub use search::Search;

/// The Rust programs of the README compile.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
