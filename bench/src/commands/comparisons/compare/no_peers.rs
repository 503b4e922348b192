//! Stubs that replace the `peers` module and return an error when the `peers` feature is disabled.

use super::contestant::Systems;
use super::{Arguments, Row};
use crate::clients::key_calls::System;
use crate::measure::Outcome;
use std::error::Error;
use std::path::Path;

pub(crate) const NOT_BUILT: &str = "\
    this program was built without the clients of other systems. Build it \
    with `cargo build --release -p quorate-bench --features peers`";

pub(super) fn add_etcd(_: &mut Systems, _: &Arguments) -> Outcome<()> {
    Err(NOT_BUILT.into())
}

pub(super) fn add_nats(_: &mut Systems, _: &Arguments) -> Outcome<()> {
    Err(NOT_BUILT.into())
}

pub(super) fn add_kafka(_: &mut Systems, _: &Arguments) -> Outcome<()> {
    Err(NOT_BUILT.into())
}

pub(super) fn kafka_raft(
    _: &Arguments,
    _: usize,
    _: impl FnMut(f64) -> Outcome<Vec<Row>>,
) -> Outcome<Vec<Row>> {
    Err(NOT_BUILT.into())
}

pub(crate) fn key_stores(_: &Path, _: &Path) -> Outcome<[System; 2]> {
    Err(NOT_BUILT.into())
}

pub(crate) fn producer(_: &[String], _: &[String]) -> Outcome<crate::clients::CommitOne> {
    Err(NOT_BUILT.into())
}

pub(crate) fn etcd_api(_: &crate::commands::comparisons::etcd_api::Arguments) -> Outcome<()> {
    Err(NOT_BUILT.into())
}

pub(crate) mod on_volumes {
    use super::{Error, NOT_BUILT, Path};
    use crate::measure::Latencies;
    use crate::measure::Plan;
    use crate::systems::deployment::Deployment;
    use crate::systems::site::Site;

    pub(crate) fn etcd(_: &Path, _: &Path, _: &Site) -> Outcome<Deployment> {
        Err(NOT_BUILT.into())
    }

    pub(crate) use etcd as nats;

    pub(crate) fn kafka(_: &Path, _: &Path, _: &Site, _: Option<&str>) -> Outcome<Deployment> {
        Err(NOT_BUILT.into())
    }

    pub(crate) fn batched(_: &[String], _: &str, _: &Plan) -> Outcome<Latencies> {
        Err(NOT_BUILT.into())
    }
}
