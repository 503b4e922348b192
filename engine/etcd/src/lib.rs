//! An etcd-compatible server, built as a replicated state machine on `quorate-engine`.
//!
//! - `api` defines etcd's messages and their gRPC and JSON encodings.
//! - `state` is the state machine: multi-version keys, leases, users, members and watches.
//! - `server` accepts client connections and implements the RPCs. It proposes writes to the Raft
//!   log, and serves reads from the local state.
//! - `start` interprets etcd's flags, prepares the data directory and runs a member.
//! - `transfer` implements the subcommands that migrate data from and to etcd.
//!
//! See docs/etcd.md for the manual.
//!
//! This crate is internal to Quorate, and its API may change in any release.

#![forbid(unsafe_code)]
#![allow(missing_docs)] // the modules of this program are public only for its tests
#![allow(clippy::disallowed_methods)] // this code never runs on the engine's event loops

pub mod api;
mod limit_hits;
mod server;
pub mod start;
pub mod state;
pub mod tls;
pub mod transfer;
pub mod url;
