//! A deterministic simulator for a quorum.
//!
//! The simulator runs the unmodified replica and storage code of several nodes in one thread, on a
//! simulated network with simulated clocks and disks. It injects crashes, partitions, disk losses
//! and many other faults, while independent [`checkers`] verify safety and liveness from the
//! outside.
//!
//! ```text
//! seed --> Scenario --> event loop --> nodes --> checkers --> Outcome
//!                           ^
//!                    clients, faults
//! ```
//!
//! One seed determines every random choice. The simulation opens no files or sockets and reads no
//! real clock, so a seed reproduces the same run on every machine. A failing run can be minimized
//! with [`shrink()`], and each [`Mutant`] injects a known bug to show that the checkers detect it.
//!
//! Applications use [`simulate`] to test their own state machine. The other items exist for
//! Quorate's own tests.
#![forbid(unsafe_code)]

mod bootstrap;
pub mod checkers;
mod clients;
mod faults;
mod holds;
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

#[doc(hidden)]
pub use bootstrap::sequences;
pub use clients::workload::{Batches, Produced};
pub use faults::plan::{Fault, Planned, plan_of};
#[doc(hidden)]
pub use holds::{ExtraStats, RunMode, WriteGroupHoldMode};
pub use mutant::Mutant;
pub use rng::Rng;
pub use run::{Outcome, run, simulate};
#[doc(hidden)]
pub use run::{run_with_group_hold_mode, run_with_lasting_defects};
pub use scenario::{
    COMMITS_PER_S_MIN, Cut, Delays, FULL_LOAD, FirstCommand, LEADER_CHANGES_MIN, Scenario,
};
pub use shrink::shrink;
pub use stats::Stats;
pub use world::queue::{MS, Nanos, S, US};
