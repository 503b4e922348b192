//! A deterministic simulator for a quorum.
//!
//! The simulator runs the unmodified replica and storage code of several nodes in one thread, on a
//! simulated network with simulated clocks and disks. It injects crashes, partitions, disk losses
//! and many other faults, while independent checkers verify safety and liveness from the
//! outside.
//!
//! ```text
//! seed --> Scenario --> event loop --> nodes --> checkers --> Outcome
//!                           ^
//!                    clients, faults
//! ```
//!
//! One seed determines every random choice. The simulation opens no files or sockets and reads no
//! real clock, so a seed reproduces the same run on every machine.
//!
//! Applications use [`simulate`] to test their own state machine. It is the only supported item.
//!
//! # Cargo features
//!
//! - `program` (default) builds the `quorate-sim` binary. A test of a state machine does not need
//!   it.
//! - `internal`, which `program` enables, exports the module `internal` for that binary and for
//!   this crate's tests. It is not supported, and may change in any release.
#![forbid(unsafe_code)]
#![cfg_attr(
    not(feature = "internal"),
    allow(dead_code, unreachable_pub, unused_imports)
)]

mod bootstrap;
mod checkers;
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

pub use run::simulate;

/// The items that the `quorate-sim` binary and this crate's tests use. They are not supported.
#[cfg(feature = "internal")]
pub mod internal {
    pub use crate::bootstrap::sequences;
    pub use crate::checkers::*;
    pub use crate::clients::workload::{Batches, Produced};
    pub use crate::faults::plan::{Fault, Planned, plan_of};
    pub use crate::mutant::{MUTANTS, Mutant};
    pub use crate::rng::Rng;
    pub use crate::run::{Outcome, run, run_with_lasting_defects, run_with_recovering_voters};
    pub use crate::scenario::{
        COMMITS_PER_S_MIN, Cut, Delays, FULL_LOAD, FirstCommand, LEADER_CHANGES_MIN, Scenario,
    };
    pub use crate::shrink::shrink;
    pub use crate::stats::Stats;
    pub use crate::world::queue::{MS, Nanos, S};
}
