//! A client for etcd's Txn and Range calls.

use super::grpc::connect_to_leader;
use super::key_calls::{self, Call, Store};
use crate::measure::tasks::block_on;
use crate::measure::{Latencies, Outcome, Plan};
use bytes::Bytes;
use quorate_etcd::api::messages::{
    Compare, Op, PutRequest, RangeRequest, RangeResponse, TxnRequest, TxnResponse, target,
};
use quorate_etcd::transfer::client::Client;

pub(crate) fn run(endpoints: &[String], call: Call, plan: &Plan) -> Outcome<Latencies> {
    block_on(async { key_calls::run(&connect_to_leader(endpoints, plan).await?, call, plan).await })
}

impl Store for Client {
    async fn store(
        &self,
        key: &Bytes,
        value: &Bytes,
        expected: Option<i64>,
    ) -> Outcome<Option<i64>> {
        let put = PutRequest {
            key: key.clone(),
            value: value.clone(),
            ..PutRequest::default()
        };
        let is_unchanged = |revision| Compare {
            target: target::MOD,
            key: key.clone(),
            mod_revision: Some(revision),
            ..Compare::default()
        };
        let request = TxnRequest {
            compare: Vec::from_iter(expected.map(is_unchanged)),
            success: vec![Op::Put(&put).into()],
            failure: Vec::new(),
        };
        let response: TxnResponse = self.call("KV/Txn", &request).await?;
        let header = response.header.ok_or("the response has no header")?;
        Ok(response.succeeded.then_some(header.revision))
    }

    async fn load(&self, key: &Bytes) -> Outcome<Option<(i64, Bytes)>> {
        let request = RangeRequest {
            key: key.clone(),
            ..RangeRequest::default()
        };
        let mut response: RangeResponse = self.call("KV/Range", &request).await?;
        Ok(response.kvs.pop().map(|one| (one.mod_revision, one.value)))
    }
}
