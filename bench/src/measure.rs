//! The method of measuring, which is the same for every system.
//!
//! A [`Plan`] describes one run. `pacing` and `tasks` start its commits on schedule, and return
//! their [`Latencies`]. `sweep` lets systems take turns and summarizes their runs, which `table`
//! and `plot` then present.

pub(crate) mod control;
pub(crate) mod latency;
pub(crate) mod machine;
pub(crate) mod meter;
pub(crate) mod names;
pub(crate) mod output;
pub(crate) mod pacing;
pub(crate) mod plan;
pub(crate) mod plot;
pub(crate) mod rounds;
pub(crate) mod statistics;
pub(crate) mod sweep;
pub(crate) mod table;
pub(crate) mod tasks;
pub(crate) mod traffic;

pub(crate) use latency::Latencies;
pub(crate) use plan::Plan;

pub(crate) type Outcome<T> = Result<T, Box<dyn std::error::Error>>;
