//! The client of a Quorate quorum, for Rust programs.
//!
//! [`Client`] finds the leader and follows it through failovers. It appends record batches, and
//! reads committed records:
//!
//! ```no_run
#![doc = include_str!("../examples/append_and_read.rs")]
//! ```
//!
//! An [`Appender`] is faster if one task has many records to append.
//!
//! # Keys
//!
//! [`Client::get`], [`Client::write`], [`Client::list`] and [`Client::follow`] use the log as a
//! key-value store. [`Write::only_if`] provides compare-and-set and fencing, and [`Client::lock`]
//! elects one owner. The quorum must have the setting `conditions=on`.
//!
//! # TLS and authentication
//!
//! Load a Kafka client properties file with [`ClientSecurity::from_file`], and pass the result to
//! [`ClientBuilder::security`].
//!
//! # Runtimes
//!
//! The client works on any tokio runtime with I/O and timers enabled, and on tokio-uring. It is
//! `Send`, so it can be used in spawned tasks. Applications without a runtime can use [`run()`].
//!
//! # Failures
//!
//! Calls are retried, on other nodes if necessary, until [`ClientOptions::deadline`]. Retries never
//! duplicate an append. Every call can be cancelled, but an append that is cancelled or times out
//! may still commit. The client reports reconnects as `tracing` events.
#![forbid(unsafe_code)]

#[cfg(feature = "access")]
#[doc(hidden)]
pub mod access;
mod append_results;
mod appender;
#[doc(hidden)]
pub mod blocking_client;
mod bootstrap;
mod client;
mod connector;
mod cursor;
mod discovery;
mod entries;
mod error;
mod fetcher;
mod key_error;
mod leader;
mod lease;
mod lock;
mod lookup;
mod options;
#[doc(hidden)]
pub mod outbound;
mod outcomes;
mod pipeline;
mod pool;
mod producer;
mod quorum_info;
mod records;
mod released;
mod resumable;
mod retry;
mod run;
mod search;
mod session;
mod stream;
mod successor;
mod task;
#[cfg(test)]
mod tests;
mod transport;

pub use append_results::{AppendError, Committed};
pub use appender::{Appender, Compression};
pub use bytes::Bytes;
#[doc(hidden)]
pub use client::access::access_storage_request;
pub use client::follow::FollowedKeys;
#[doc(hidden)]
pub use client::reassignment::{ReassignmentTracker, format_node_ids};
pub use client::records::{LogRecord, Records, Start};
pub use client::watch::{Changes, Watch};
pub use client::{Client, ClientBuilder, connect};
pub use entries::{Change, Condition, Entry, Listing, Lookup, Write};
pub use error::{Address, ClientError};
pub use key_error::KeyError;
pub use lock::{Lock, LockOwner, LockOwners};
pub use options::ClientOptions;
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

/// Kafka protocol types that appear in the client's results and errors.
pub mod protocol {
    pub use quorate_format::Codec;
    pub use quorate_wire::apis::ServedApi;
    pub use quorate_wire::describe_groups::{DescribedGroup, DescribedMember};
    pub use quorate_wire::frame::FrameError;
    pub use quorate_wire::offset_fetch::OffsetFetchPartitionResponse;
    pub use quorate_wire::{DecodeError, EncodeError, LeaderEndpoint, Reader, Writer};
}

/// Lower-level types that appear in the methods of [`ClientSecurity`].
pub mod security {
    pub use quorate_security::{Channel, ClientLogin, Lookup, Speaker};
}

/// Compiles the README's examples as doc tests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadmeDoctests;
