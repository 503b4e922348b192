//! Deterministic simulator of a quorum.
//!
//! Runs the replica and the storage code that a node runs, unchanged, under a network, clocks and
//! disks that one seed decides, with crashes, partitions, lost disks and much else. Independent
//! [`checkers`] look at it from outside. It opens no file and no socket, and reads no clock.
//!
//! [`simulate`] tests the state machine of a program. The other items serve Quorate's own tests.
#![forbid(unsafe_code)]

mod addresses;
mod beginnings;
mod calls;
mod change;
pub mod checkers;
mod clients;
mod clocks;
mod damage;
mod disk;
mod disk_io;
mod faults;
mod founding;
mod idempotent;
mod key_clients;
mod key_steps;
mod latest;
mod lives;
mod lulls;
mod machines;
mod member;
mod member_steps;
mod messages;
mod mutant;
mod network;
mod node;
mod operator;
mod outages;
mod phases;
mod plan;
mod policies;
mod produce_request;
mod program;
mod queue;
mod readers;
mod releases;
mod rng;
mod run;
mod scenario;
mod sequels;
mod service;
mod setup;
mod shrink;
mod slow_reader;
mod snapshots;
mod stats;
mod strays;
mod subject;
mod thin_links;
mod trace;
mod turn;
mod voter_sets;
mod voters;
mod wipes;
mod workload;
mod world;

pub use mutant::Mutant;
pub use plan::{Fault, Planned, plan_of};
pub use queue::{MS, Nanos, S, US};
pub use rng::Rng;
pub use run::{Outcome, run, simulate};
pub use scenario::{
    COMMITS_PER_S_MIN, Cut, Delays, FULL_LOAD, FirstCommand, LEADER_CHANGES_MIN, Scenario,
};
pub use shrink::shrink;
pub use stats::Stats;
pub use workload::{Batches, Produced};
