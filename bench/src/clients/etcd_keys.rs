//! A client for etcd's Txn and Range calls. The messages declare only the `rpc.proto` fields that
//! the benchmark uses.

use super::grpc::{PutRequest, ResponseHeader, call_unary, connect_to_leader};
use super::key_calls::{self, Call, Store};
use crate::measure::tasks::block_on;
use crate::measure::{Latencies, Outcome, Plan};
use bytes::Bytes;
use h2::client::SendRequest;
use prost::Message;

pub(crate) const TXN_PATH: &str = "/etcdserverpb.KV/Txn";
const RANGE_PATH: &str = "/etcdserverpb.KV/Range";

/// The value of `Compare::target` that selects a key's `mod_revision`.
const TARGET_MOD_REVISION: i32 = 2;

/// A condition of an etcd transaction. The operator is omitted, so it defaults to equality.
#[derive(Message)]
struct Compare {
    #[prost(int32, tag = "2")]
    target: i32,
    #[prost(bytes = "bytes", tag = "3")]
    key: Bytes,
    #[prost(int64, optional, tag = "6")]
    mod_revision: Option<i64>,
}

#[derive(Message)]
struct RequestOp {
    #[prost(message, required, tag = "2")]
    put: PutRequest,
}

#[derive(Message)]
struct TxnRequest {
    #[prost(message, optional, tag = "1")]
    compare: Option<Compare>,
    #[prost(message, required, tag = "2")]
    success: RequestOp,
}

#[derive(Message)]
struct TxnResponse {
    #[prost(message, required, tag = "1")]
    header: ResponseHeader,
    #[prost(bool, tag = "2")]
    succeeded: bool,
}

/// An etcd request to read one key, which is linearizable by default.
#[derive(Message)]
struct RangeRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
}

#[derive(Message)]
struct KeyValue {
    #[prost(int64, tag = "3")]
    mod_revision: i64,
    #[prost(bytes = "bytes", tag = "5")]
    value: Bytes,
}

#[derive(Message)]
struct RangeResponse {
    #[prost(message, optional, tag = "2")]
    found: Option<KeyValue>,
}

pub(crate) fn run(endpoints: &[String], call: Call, plan: &Plan) -> Outcome<Latencies> {
    block_on(async { key_calls::run(&connect_to_leader(endpoints, plan).await?, call, plan).await })
}

impl Store for SendRequest<Bytes> {
    async fn store(
        &self,
        key: &Bytes,
        value: &Bytes,
        expected: Option<i64>,
    ) -> Outcome<Option<i64>> {
        let put = PutRequest {
            key: key.clone(),
            value: value.clone(),
        };
        let request = TxnRequest {
            compare: expected.map(|revision| Compare {
                target: TARGET_MOD_REVISION,
                key: key.clone(),
                mod_revision: Some(revision),
            }),
            success: RequestOp { put },
        };
        let response: TxnResponse = call_unary(self, TXN_PATH, &request).await?;
        Ok(response.succeeded.then_some(response.header.revision))
    }

    async fn load(&self, key: &Bytes) -> Outcome<Option<(i64, Bytes)>> {
        let response: RangeResponse =
            call_unary(self, RANGE_PATH, &RangeRequest { key: key.clone() }).await?;
        Ok(response.found.map(|one| (one.mod_revision, one.value)))
    }
}
