//! The client-facing gRPC and HTTP server.
//!
//! ```text
//! listener -> http1 / http2 -> routes -> admission -> RPC handler -> member -> engine
//! ```
//!
//! `listener` accepts a connection, and `http1` or `http2` reads its requests. `routes` looks up
//! each request's handler in `table`, and `admission` authenticates the caller. The handler reads
//! messages from a `source`, writes responses to a `sink`, and reaches the quorum through `member`.
//! Clients are untrusted, so `budget` limits the calls and memory that they can tie up.

mod admission;
mod auth;
mod authority;
pub mod background;
mod backups;
mod budget;
mod call;
mod call_metrics;
mod certificate_days;
mod dry_run;
mod effects;
pub mod handshake;
mod health;
mod http1;
mod http2;
mod kv;
pub mod lease_ages;
mod leases;
pub mod listener;
mod locks;
mod maintenance;
pub mod member;
pub mod members;
mod memory;
mod metrics;
mod outlet;
mod pages;
pub mod passwords;
mod peer_admission;
pub mod peer_port;
mod peer_probe;
pub mod port;
mod probes;
mod reachability;
pub mod registration;
mod renewals;
mod round_trips;
mod routes;
mod sink;
mod socket;
mod source;
mod table;
pub mod tokens;
mod voters;
pub mod waiting;
mod watch;
