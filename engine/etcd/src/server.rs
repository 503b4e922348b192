//! Serves clients. `listener` takes a connection, and `http1` or `http2` its requests. `routes`
//! finds the function of each in `table`, and `admission` checks its caller. That function reads
//! from a `source` and writes to a `sink`. All of them reach the quorum through `member`.

mod admission;
mod auth;
mod authority;
mod backups;
mod budget;
mod call;
pub mod chores;
mod effects;
pub mod handshake;
mod health;
mod http1;
mod http2;
mod kv;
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
pub mod port;
mod presence;
mod probes;
mod rehearsal;
mod renewals;
mod round_trips;
mod routes;
mod sink;
mod socket;
mod source;
mod table;
mod tally;
pub mod tokens;
mod voters;
mod watch;
