//! The client of a Quorate quorum, for Rust programs.
//!
//! A quorum stores one replicated log, which also serves as a key-value store. [`connect`] returns
//! a [`Client`], which finds the leader and follows it through failovers. Create one for each
//! process, and clone it for your tasks. `quorate dev` starts a local quorum for these examples.
//!
//! ```no_run
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let client = quorate_client::connect("127.0.0.1:9092").await?;
//!     client.put("config/color", "blue").await?;
//!     println!("{:?}", client.get("config/color").await?.entry);
//!     Ok(())
//! }
//! ```
//!
//! Each of these calls has an example of its own:
//!
//! | task | calls |
//! |---|---|
//! | append to the log | [`Client::append`], [`Client::appender`] |
//! | read the log | [`Client::records`] |
//! | change keys | [`Client::put`], [`Client::delete`], [`Client::delete_prefix`] |
//! | change several keys atomically, or compare and set | [`Client::write`] |
//! | let keys expire | [`Write::with_ttl`], [`Client::renew`] |
//! | read keys | [`Client::get`], [`Client::list`], [`Client::list_with`] |
//! | keep a local copy of keys | [`Client::follow`], [`FollowedKeys::share`] |
//! | react to each change | [`Client::watch`] |
//! | elect a leader | [`Client::lock`], [`Client::try_lock`], [`Client::follow_lock_owner`] |
//! | write only while leading | [`Lock::fence`], [`Appender::fenced_by`] |
//! | find the live processes | [`Client::register`], [`Client::follow_members`] |
//! | exit without holding up the others | [`Client::shutdown`] |
//!
//! Everything but the first two rows needs a quorum with the setting `conditions=on`, which is the
//! default of `quorate start`.
//!
//! # Keys and offsets
//!
//! Each record of the log has an [`Offset`]. A key's value is that of its newest record, and the
//! record's offset is the key's version. [`Write::only_if`] stores a write only if a key still has
//! the version that you have read.
//!
//! # A service
//!
//! Several copies of this program can run at once. Each one is registered and follows the
//! configuration, and one of them leads. On SIGTERM, the next copy takes over at once.
//!
//! ```no_run
#![doc = include_str!("../examples/service.rs")]
//! ```
//!
//! # TLS and authentication
//!
//! Load a Kafka client properties file with [`ClientSecurity::from_file`], and pass the result to
//! [`ClientBuilder::security`].
//!
//! # Many readers
//!
//! With [`ClientBuilder::read_from_replicas`], followers and observers serve the client's streams,
//! watches and lists, so that a large number of readers does not slow down the leader.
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
//! may still commit. A [`KeyError`] says whether anything was stored, and whether a retry can help.
//! The client reports reconnects as `tracing` events.
//!
//! # Compatibility
//!
//! The client supports nodes of release 0.8.0 and later, so upgrade the nodes first.
//!
//! The modules [`describe_cluster`], [`describe_quorum`] and [`protocol`], and [`ApiKey`], mirror
//! the wire protocol and grow with it, so use `..` and `_` when you match their types. The Cargo
//! feature `internal` serves Quorate's own programs. What it adds is not supported, and can change
//! in any release.
#![forbid(unsafe_code)]

mod append_results;
mod appender;
mod bootstrap;
mod client;
mod clock;
mod connector;
mod consistency;
mod continuity;
mod cursor;
mod discovery;
mod entries;
mod error;
mod failed_condition;
mod fetched_batch;
mod fetcher;
mod key_error;
mod leader;
mod lease;
mod lock;
mod lookup;
mod options;
mod outcomes;
mod pipeline;
mod pool;
mod producer;
mod quorum_info;
mod records;
mod renewal;
mod replica_set;
mod replicas;
mod resumable;
mod retry;
mod run;
mod search;
mod sentence;
mod session;
mod stream;
mod successor;
mod task;
#[cfg(test)]
mod tests;
mod transfer;
mod transport;

pub use append_results::{AppendError, Committed};
pub use appender::{Appender, Compression};
pub use bytes::Bytes;
pub use client::follow::FollowedKeys;
#[cfg(feature = "internal")]
pub use client::internal;
pub use client::key_view::KeyView;
pub use client::list::ListOptions;
pub use client::live_members::{LiveMembers, Member};
pub use client::records::{LogRecord, Records, Start};
pub use client::shared_keys::SharedKeys;
pub use client::shutdown::ShutdownError;
pub use client::watch::{Changes, Watch};
pub use client::{Client, ClientBuilder, connect};
pub use entries::{Change, Condition, Entry, Listing, Lookup, Write};
pub use error::{Address, ClientError};
pub use failed_condition::FailedCondition;
pub use key_error::KeyError;
pub use lock::{Lock, LockOwner, LockOwners, Registration};
pub use options::ClientOptions;
pub use outcomes::{FetchResult, OffsetSpec, ProduceAck};
pub use quorate_format::{BatchBuilder, BatchError, Header, Headers, NewRecord, Record};
pub use quorate_net::outbound::{OutboundError, UnsupportedVersion};
pub use quorate_security::{ClientSecurity, Files, SecurityError};
pub use quorate_types::{DirectoryId, Epoch, ErrorCode, NodeId, Offset};
pub use quorate_wire::{ApiKey, ListenerKind, describe_cluster, describe_quorum};
pub use quorum_info::{QuorumInfo, ReplicaInfo, TargetInfo, TargetWait};
pub use records::{batch, read_records};
pub use renewal::Renewal;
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
