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

mod addresses;
mod admission;
mod announcement;
mod arrival;
mod candidate;
mod change_check;
mod cleanup;
mod config;
mod confirm;
mod describe;
mod discovery;
mod early;
mod error_code;
mod follower;
mod formats;
mod founding;
mod full_disk;
mod gap;
mod gap_clock;
mod handover;
mod held;
mod history;
mod identity;
mod leader;
mod leap;
mod log_view;
mod membership;
mod message;
mod mutant;
mod name;
mod node_map;
mod output;
mod pacer;
mod pipeline;
mod progress;
mod prospective;
mod quorum;
mod raft;
mod released;
mod requests;
mod resigned;
mod responses;
mod restore;
mod rng;
mod save_time;
mod sends;
mod silence;
mod slow_disk;
mod snapshot;
mod stamp;
mod transitions;
mod trouble;
mod turn;
mod types;
mod unattached;
mod upgrade;
mod vote;
mod voters;

pub use arrival::RESPONSE_RATE_MIN;
pub use config::*;
#[doc(hidden)]
pub use confirm::Round;
pub use discovery::is_probe;
pub use error_code::*;
pub use formats::{CONDITIONS_IN_LOG, LOG_VERSION_MAX};
pub use founding::{Awaited, Founding};
pub use gap::Gap;
pub use gap_clock::{ms_until_after, start_by_clock, start_of_epoch};
pub use handover::HandOver;
pub use history::{FIRST_LEADER_END, HistoryId, HistoryWrite, StoredHistory};
pub use identity::*;
pub use leap::EPOCH_LEAP_MAX;
pub use membership::{VoterChange, VoterChangeError};
pub use message::*;
#[cfg(feature = "mutants")]
pub use mutant::Mutant;
pub use name::{Names, hash_of_name};
pub use output::*;
pub use pacer::Pacer;
pub use pipeline::FETCH_PIPELINE_DEPTH_MAX;
pub use raft::Raft;
pub use restore::StoredState;
pub use slow_disk::SlowDisk;
pub use snapshot::{ANY_EPOCH, StoredSnapshot};
pub use stamp::{FirstBatch, Landmarks, Mismatch, Rejected, Stamp};
pub use trouble::{DiskTrouble, OffsetRange};
pub use types::*;
pub use voters::{Reassignment, VotersRecord};
