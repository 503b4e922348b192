//! Stubs for the clients that need the `peers` feature.

use super::key_calls::Call;
use super::{Batching, BlockingCommit, NO_PEERS_ERROR};
use crate::measure::{Latencies, Outcome, Plan};

pub(crate) mod etcd_keys {
    use super::*;

    pub(crate) fn run(_: &[String], _: Call, _: &Plan) -> Outcome<Latencies> {
        Err(NO_PEERS_ERROR.into())
    }
}

pub(crate) mod grpc {
    use super::*;

    pub(crate) fn run(_: &[String], _: &Plan) -> Outcome<Latencies> {
        Err(NO_PEERS_ERROR.into())
    }

    pub(crate) fn wait_for_leader(_: &[String]) -> Outcome<()> {
        Err(NO_PEERS_ERROR.into())
    }
}

pub(crate) mod librdkafka {
    use super::*;

    pub(crate) fn run(_: &[String], _: &str, _: Batching, _: &Plan) -> Outcome<Latencies> {
        Err(NO_PEERS_ERROR.into())
    }

    pub(crate) fn create_topic(_: &[String], _: &str, _: Option<&str>) -> Outcome<()> {
        Err(NO_PEERS_ERROR.into())
    }

    pub(crate) fn producer(_: &[String], _: &[String]) -> Outcome<BlockingCommit> {
        Err(NO_PEERS_ERROR.into())
    }
}
