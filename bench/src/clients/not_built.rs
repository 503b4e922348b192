//! Stubs for the clients that need the `peers` feature.

use super::key_calls::Call;
use super::{Batching, CommitOne, NOT_BUILT};
use crate::measure::{Latencies, Outcome, Plan};

pub(crate) mod etcd_keys {
    use super::*;

    pub(crate) fn run(_: &[String], _: Call, _: &Plan) -> Outcome<Latencies> {
        Err(NOT_BUILT.into())
    }
}

pub(crate) mod grpc {
    use super::*;

    pub(crate) fn run(_: &[String], _: &Plan) -> Outcome<Latencies> {
        Err(NOT_BUILT.into())
    }

    pub(crate) fn wait_for_leader(_: &[String]) -> Outcome<()> {
        Err(NOT_BUILT.into())
    }
}

pub(crate) mod librdkafka {
    use super::*;

    pub(crate) fn run(_: &[String], _: &str, _: Batching, _: &Plan) -> Outcome<Latencies> {
        Err(NOT_BUILT.into())
    }

    pub(crate) fn create_topic(_: &[String], _: &str, _: Option<&str>) -> Outcome<()> {
        Err(NOT_BUILT.into())
    }

    pub(crate) fn producer(_: &[String], _: &[String]) -> Outcome<CommitOne> {
        Err(NOT_BUILT.into())
    }
}
