//! Fast tests of the Raft core. The replicas run without threads, sockets or real disks.
//!
//! There are two harnesses: `replica` drives a single replica with synthetic messages, and `common`
//! simulates a whole quorum.

mod arrival;
mod cases;
#[path = "../common/mod.rs"]
mod common;
mod conformance;
mod copies;
mod discovery;
mod elections;
mod fastest_leader;
mod fetches;
mod founding;
mod history;
mod hostile;
mod identity;
mod keep_alives;
mod last_resort;
mod pipeline;
mod random;
mod replica;
mod rounds;
mod scenarios;
mod silence;
mod slow_transfers;
mod slow_votes;
mod split_votes;
mod standing;
mod transfers;
