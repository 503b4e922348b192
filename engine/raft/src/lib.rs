//! KIP-595, the Raft protocol of Kafka's metadata quorum, as a pure state machine.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! The crate reads no clock, performs no I/O and takes its randomness from a seeded generator, so
//! every run can be replayed. The caller, called the *driver*, feeds [`Raft`] with inputs and
//! executes the resulting [`Output`]s in order. Record data never passes through the crate.
//!
//! Each disk completion carries a *generation*, which counts the log's truncations and replacements
//! by a snapshot. Completions from an earlier generation are ignored, because a late one could
//! otherwise acknowledge records that have been truncated in the meantime.
//!
//! ```text
//! requests, responses --> +------+ --> send, respond
//! disk completions    --> | Raft | --> append, truncate, persist
//! current time        --> +------+ --> commit, role change
//! ```
//!
//! `raft` defines the state and the inputs, `settle` runs after each input, `sends` builds
//! requests, and `responses` handles their results. Three modules implement Raft itself:
//!
//! - `roles` has the six roles and the legal transitions between them.
//! - `election` has voting, leader announcements and failure detection.
//! - `replication` has log metadata, the high watermark, pipelined Fetch, snapshots and leadership
//!   confirmation.
//!
//! Three more add what a quorum needs in production:
//!
//! - `membership` changes the voters, discovers their addresses and upgrades the log version.
//! - `identity` rejects wrong processes, disks and quorums. It also bootstraps and restores a
//!   quorum.
//! - `transfer` moves the leadership, on request or because a part of the leader is slow or full.
//!   `speed` measures for it which voter would commit fastest.
//!
//! # Terms
//!
//! These terms are not Raft's or Kafka's. Each is defined here once, and the comments link to it.
//!
//! ## Clock-derived epoch
//!
//! After a restore from a backup, the log's first epoch and offset are derived from the wall clock,
//! with one epoch per second. `identity::gap_clock` has the mapping.
//!
//! ## Confirmation round
//!
//! An exchange in which the leader sends BeginQuorumEpoch requests to check that the replicas still
//! follow it. Linearizable reads and voter changes wait for one. See `replication::confirm`.
//!
//! ## Early pre-vote
//!
//! A pre-vote that a follower starts before its fetch timeout, because the leader appears dead. See
//! `election::early`.
//!
//! ## History files
//!
//! The files in the data directory that store the log's identity, its committed offset and the
//! bootstrap state. `StoredHistory` is their contents.
//!
//! ## History id
//!
//! A random id that all replicas of one log share, and that distinguishes it from unrelated logs.
//! `identity::history` explains who generates it.
//!
//! ## Log version
//!
//! The version of the log's format, which determines the releases that can read it.
//! `membership::formats` explains how it is raised.
//!
//! ## Marker files
//!
//! Files in the data directory that record its progress in creating or joining a quorum. See
//! `identity::bootstrap`.
//!
//! ## Offset gap
//!
//! The range of offsets that a log skips after it is restored from a backup, so that the offsets of
//! lost records are never reused. `identity::gap` explains how the voters agree on it.
//!
//! ## Parked Fetch
//!
//! A Fetch that the leader holds until it has new records or a new high watermark, or until the
//! wait expires. See `roles::leader`.
//!
//! ## Start id
//!
//! An id that identifies one run of a process, and changes with each restart. `identity` uses it to
//! tell a restart from a copy of the process.
//!
//! ## Unanimous bootstrap
//!
//! A bootstrap that creates a new quorum only if all configured voters agree. See
//! `identity::bootstrap`.
//!
//! ## Write group
//!
//! A set of appends that are flushed to disk together.
#![no_std]
#![forbid(unsafe_code)]
#![warn(missing_docs, clippy::cast_possible_truncation, clippy::cast_sign_loss)]

extern crate alloc;

mod config;
mod describe;
mod election;
mod identity;
mod membership;
mod message;
mod mutant;
mod node_map;
mod output;
mod raft;
mod replication;
mod requests;
mod responses;
mod rng;
mod roles;
mod sends;
mod settle;
mod speed;
mod startup;
mod transfer;

pub use config::*;
pub use election::epoch_bound::EPOCH_LEAP_MAX;
pub use identity::bootstrap::{BootstrapBlocker, BootstrapPolicy};
pub use identity::gap::RestoreGapState;
pub use identity::gap_clock::{
    ms_until_clock_passes_epoch, restore_position_from_clock, restore_position_from_epoch,
};
pub use identity::history::{BOOTSTRAP_RECORDS_END_MAX, HistoryWrite, StoredHistory};
pub use identity::name::{QuorumNameHashes, hash_quorum_name};
pub use identity::rollback::{CommittedEpoch, EPOCH_CHECKSUMS_AT_STARTUP, EpochChecksum};
pub use identity::stamp::{
    FirstBatchFingerprint, LogLineage, PeerRejectionReason, RejectedPeer, SenderMetadata,
};
pub use identity::*;
pub use membership::discovery::is_probe_peer_id;
pub use membership::voters::{Reassignment, VotersRecord};
pub use membership::{VoterChange, VoterChangeError};
pub use message::*;
pub use mutant::{Mutant, PlantedBug};
pub use output::*;
pub use quorate_types::*;
pub use raft::Raft;
pub use replication::arrival::RESPONSE_RATE_MIN;
pub use replication::confirm::ConfirmationRound;
pub use replication::pipeline::FETCH_PIPELINE_DEPTH_MAX;
pub use replication::snapshot::{ANY_EPOCH, StoredSnapshot};
pub use replication::standing::Standing;
pub use speed::{
    diagnosis::SlowPart,
    meter::SPEED_PROBE_TIMEOUT_MS,
    report::{
        BURST_BYTES_MAX, BurstTest, CpuUsage, HostLoad, NodeSpeed, OutgoingProbe, Part,
        ProbationDoublings, RoundTrip, SpeedProbe, SpeedReport,
    },
};
pub use startup::{StartOptions, StoredState};
pub use transfer::HandOver;
pub use transfer::slow_disk::SlowDisk;
pub use transfer::trouble::{DiskTrouble, OffsetRange};
pub use transfer::{FASTER_VOTER_REASON, PREFERRED_VOTER_REASON};
