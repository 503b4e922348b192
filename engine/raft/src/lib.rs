//! KIP-595, the Raft protocol of Kafka's metadata quorum, as a pure state machine.
//!
//! A function of (state, input, now): no clock, no I/O, no randomness but a seeded generator. Feed
//! [`Raft`] with requests, responses, disk reports and time; carry out the [`Output`]s in order.
//!
//! The files on top drive a replica. `raft` has its inputs, `turn` follows each of them, `sends`
//! makes its requests, and `responses` takes the results. Three folders hold Raft itself:
//!
//! - `roles` has the six states, and `transitions` says which may follow which.
//! - `election` has votes and announcements, and notices a dead or silent leader.
//! - `replication` has the log without its records, the high watermark, pipelined Fetch, snapshots,
//!   and the rounds that confirm a leader.
//!
//! Three more add what a quorum needs in production:
//!
//! - `membership` changes the voters, finds their addresses, and switches to a new log version.
//! - `identity` keeps out wrong processes, disks and quorums. It also founds and restores a quorum.
//! - `handover` moves the leadership, for an operator or because of a slow or full disk.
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
pub use membership::formats::{ACCESS_IN_LOG, CONDITIONS_IN_LOG, LOG_VERSION_MAX};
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
