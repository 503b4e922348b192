//! Stubs for the clients that need the `peers` feature.

use super::key_calls::Call;
use super::{Batching, BlockingCommit, NO_PEERS_ERROR, require_peers};
use crate::measure::{Latencies, Outcome, Plan};
use bytes::Bytes;

pub(crate) mod etcd_keys {
    use super::*;

    pub(crate) fn run(_: &[String], _: Call, _: &Plan) -> Outcome<Latencies> {
        Err(NO_PEERS_ERROR.into())
    }
}

pub(crate) mod etcd_watch {
    use super::*;
    use std::convert::Infallible;

    pub(crate) async fn follow<S, R>(_: &S, _: usize, _: &R) -> Outcome<Infallible> {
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

    pub(crate) fn term_if_leader(_: &str) -> Outcome<Option<u64>> {
        Err(NO_PEERS_ERROR.into())
    }

    pub(crate) fn term_and_index(_: &str) -> Outcome<(u64, u64)> {
        Err(NO_PEERS_ERROR.into())
    }

    pub(crate) fn move_leader(_: &str, _: &str) -> Outcome<()> {
        Err(NO_PEERS_ERROR.into())
    }

    pub(crate) struct PutConnection;

    impl PutConnection {
        pub(crate) async fn open(_: &str) -> Outcome<Self> {
            require_peers().map(|()| Self)
        }

        pub(crate) async fn put(&self, _: &Bytes, _: &Bytes) -> Outcome<i64> {
            Err(NO_PEERS_ERROR.into())
        }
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
