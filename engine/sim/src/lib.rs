//! Deterministic simulator of a quorum.
//!
//! Runs the replica and the storage code that a node runs, unchanged, under a network, clocks and
//! disks that one seed decides, with crashes, partitions, lost disks and much else. Independent
//! [`checkers`] look at it from outside. It opens no file and no socket, and reads no clock.
//!
//! [`simulate`] tests the state machine of a program. The other items serve Quorate's own tests.
#![forbid(unsafe_code)]

mod beginnings;
pub mod checkers;
mod clients;
mod faults;
mod machines;
mod mutant;
mod rng;
mod run;
mod scenario;
mod shrink;
mod stats;
mod subject;
mod trace;
mod world;

pub use clients::workload::{Batches, Produced};
pub use faults::plan::{Fault, Planned, plan_of};
pub use mutant::Mutant;
pub use rng::Rng;
pub use run::{Outcome, run, simulate};
pub use scenario::{
    COMMITS_PER_S_MIN, Cut, Delays, FULL_LOAD, FirstCommand, LEADER_CHANGES_MIN, Scenario,
};
pub use shrink::shrink;
pub use stats::Stats;
pub use world::queue::{MS, Nanos, S, US};
