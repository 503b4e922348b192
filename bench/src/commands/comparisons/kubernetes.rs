//! The `kubernetes` benchmark, which sends the load of a modelled Kubernetes cluster to any
//! etcd-compatible server.
//!
//! A run first stores the cluster's live objects. It then sends requests at fixed rates through
//! several phases: compactions, a full list, a backup, and the loss and replacement of the leader.
//! At the end, every acknowledged write must have reached the watches of its kind exactly once and
//! in order.
//!
//! - `model` defines the request rates, and `objects` the keys.
//! - `traffic` and `watches` simulate the API servers, which connect through `etcd_link`.
//! - `scenario` runs the phases, using `members` and `bulk`.
//! - `check` matches watch events with writes, and `record` reduces the raw timings to `figures`.
#![cfg_attr(not(feature = "peers"), allow(dead_code))]

pub(crate) mod arguments;
#[cfg(feature = "peers")]
mod bulk;
mod check;
mod cycles;
pub(crate) mod figures;
#[cfg(feature = "peers")]
mod members;
pub(crate) mod model;
#[cfg(feature = "peers")]
mod objects;
mod record;
#[cfg(feature = "peers")]
mod scenario;
pub(crate) mod timeline;
#[cfg(feature = "peers")]
mod traffic;
#[cfg(feature = "peers")]
mod watches;

use crate::measure::Outcome;
use arguments::Arguments;

/// Runs the benchmark and prints its results, including the partial results of a failed run.
#[cfg(feature = "peers")]
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let rows = scenario::measure(arguments)?;
    crate::measure::output::print_json(arguments.json, &rows)?;
    match rows.into_iter().find_map(|row| row.failure) {
        Some(failure) => Err(failure.into()),
        None => Ok(()),
    }
}

#[cfg(not(feature = "peers"))]
pub(crate) fn run(_: &Arguments) -> Outcome<()> {
    Err(crate::clients::NO_PEERS_ERROR.into())
}
