//! KIP-595, the Raft protocol of Kafka's metadata quorum, as a pure state machine.
//!
//! A function of (state, input, now): no clock, no I/O, no randomness but a seeded generator. Feed
//! [`Raft`] with requests, responses, disk reports and time; carry out the [`Output`]s in order.
//!
//! - The states are `unattached`, `prospective`, `candidate`, `leader`, `follower`, `resigned`;
//!   `transitions` says which may follow which.
//! - `turn` is what follows every input; `vote`, `announcement` and `leader` handle requests,
//!   `responses` responses, `sends` makes the replica's own requests.
//! - `discovery` is how a replica finds the others, `addresses` says where the voters are reached.
//! - `early` is how followers notice a dead leader before its fetch timeout.
//! - `handover` is how a leader hands its leadership to a voter of its choice.
//! - `full_disk` is what a replica without room for its log does differently; `trouble` is how it
//!   compares itself with others.
//! - `leap`, `save_time` and `arrival` bound what a wrong epoch, a slow disk and a thin link can
//!   do.
//! - `identity` tells the processes apart that use a voter's id, `admission` decides who is heard.
//! - `stamp` keeps out other histories and releases that are too old. `history` gives a log its id,
//!   and `formats` is the gate for a new log version.
//! - `gap` is how the voters of a restore agree on their first offset, which `gap_clock` computes.
//! - `voters` has the voter sets of the log, `membership` is how a leader changes them.
//! - `confirm` is how a leader learns who still follows it, before a read or a change.
//! - `held` keeps back what the disk must know first; `log_view` is the log without its records.
#![no_std]
#![forbid(unsafe_code)]
#![warn(missing_docs, clippy::cast_possible_truncation, clippy::cast_sign_loss)]

extern crate alloc;

mod config;
mod describe;
mod election;
mod error_code;
mod handover;
mod identity;
mod membership;
mod message;
mod mutant;
mod node_map;
mod output;
mod raft;
mod released;
mod replication;
mod requests;
mod responses;
mod restore;
mod rng;
mod roles;
mod sends;
mod turn;
mod types;

pub use config::*;
pub use election::leap::EPOCH_LEAP_MAX;
pub use error_code::*;
pub use handover::HandOver;
pub use handover::slow_disk::SlowDisk;
pub use handover::trouble::{DiskTrouble, OffsetRange};
pub use identity::founding::{Awaited, Founding};
pub use identity::gap::Gap;
pub use identity::gap_clock::{ms_until_after, start_by_clock, start_of_epoch};
pub use identity::history::{FIRST_LEADER_END, HistoryId, HistoryWrite, StoredHistory};
pub use identity::name::{Names, hash_of_name};
pub use identity::stamp::{FirstBatch, Landmarks, Mismatch, Rejected, Stamp};
pub use identity::*;
pub use membership::discovery::is_probe;
pub use membership::formats::{CONDITIONS_IN_LOG, LOG_VERSION_MAX};
pub use membership::voters::{Reassignment, VotersRecord};
pub use membership::{VoterChange, VoterChangeError};
pub use message::*;
#[cfg(feature = "mutants")]
pub use mutant::Mutant;
pub use output::*;
pub use raft::Raft;
pub use replication::arrival::RESPONSE_RATE_MIN;
#[doc(hidden)]
pub use replication::confirm::Round;
pub use replication::pacer::Pacer;
pub use replication::pipeline::FETCH_PIPELINE_DEPTH_MAX;
pub use replication::snapshot::{ANY_EPOCH, StoredSnapshot};
pub use restore::StoredState;
pub use types::*;
