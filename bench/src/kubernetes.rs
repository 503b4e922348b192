//! The load of a Kubernetes cluster, on any server of etcd's API.
//!
//! `model` has the rates and `objects` the keys. `traffic` and `watches` are the API servers, which
//! call through `link`. `scenario` leads a run through its phases, with `members` and `bulk`.
//! `check` compares the events with the writes, and `record` turns a run into `figures`.
#![cfg_attr(not(feature = "peers"), allow(dead_code))]

pub(crate) mod arguments;
#[cfg(feature = "peers")]
mod bulk;
mod check;
pub(crate) mod figures;
#[cfg(feature = "peers")]
mod link;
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

use crate::key_calls::Outcome;
use arguments::Arguments;

/// Prints the figures also after a failure, as far as the run came.
#[cfg(feature = "peers")]
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let rows = scenario::measure(arguments)?;
    crate::told::finish(arguments.json, &rows)?;
    match rows.into_iter().find_map(|row| row.failure) {
        Some(failure) => Err(failure.into()),
        None => Ok(()),
    }
}

#[cfg(not(feature = "peers"))]
pub(crate) fn run(_: &Arguments) -> Outcome<()> {
    Err(crate::compare::peers::NOT_BUILT.into())
}
