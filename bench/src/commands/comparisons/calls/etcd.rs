//! The calls of etcd's API, to one member of `quorate-etcd` and to one of etcd.

use super::cost::{Caller, Recorder, Reference, Server};
use super::store::{ORDERED_PREFIX, VALUE, check_count, key};
use crate::clients::etcd_link::prefix_range;
use crate::clients::grpc;
use crate::measure::tasks::new_runtime;
use crate::measure::{Outcome, names};
use crate::systems::site::Site;
use crate::systems::{Cluster, etcd};
use bytes::Bytes;
use quorate_etcd::api::messages::{
    PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse, order, sort,
};
use quorate_etcd::transfer::client::Client;
use std::path::Path;

/// The most operations in a Txn that etcd accepts by default.
const TXN_OPERATIONS_MAX: usize = 128;

async fn fill(client: &Client, keys: usize) -> Outcome<()> {
    let put = |number| RequestOp {
        request_put: Some(Box::new(PutRequest {
            key: key(ORDERED_PREFIX, number).into(),
            value: Bytes::from_static(&VALUE),
            ..PutRequest::default()
        })),
        ..RequestOp::default()
    };
    for first in (0..keys).step_by(TXN_OPERATIONS_MAX) {
        let numbers = first..keys.min(first + TXN_OPERATIONS_MAX);
        let txn = TxnRequest {
            success: numbers.map(put).collect(),
            ..TxnRequest::default()
        };
        let _: TxnResponse = client.call("KV/Txn", &txn).await?;
    }
    Ok(())
}

/// Returns the name of each Range, its request, and the number of keys in its response.
fn ranges(keys: usize) -> [(&'static str, RangeRequest, usize); 7] {
    let range = |change: &dyn Fn(&mut RangeRequest)| {
        let mut range = prefix_range(ORDERED_PREFIX);
        change(&mut range);
        range
    };
    let one_key = RangeRequest {
        key: key(ORDERED_PREFIX, keys / 2).into(),
        ..RangeRequest::default()
    };
    let last = range(&|it| (it.limit, it.sort_order) = (1, order::DESCEND));
    let oldest = range(&|it| {
        (it.limit, it.sort_order, it.sort_target) = (1, order::ASCEND, sort::CREATE);
    });
    let filtered = range(&|it| (it.limit, it.min_mod_revision) = (1, 3));
    [
        ("one key", one_key, 1),
        ("count", range(&|it| it.count_only = true), 0),
        ("the first 10 keys", range(&|it| it.limit = 10), 10),
        ("the last key", last, 1),
        ("the oldest key", oldest, 1),
        ("the first key from a revision on", filtered, 1),
        ("all keys", range(&|_| {}), keys),
    ]
}

pub(super) fn measure(recorder: &mut Recorder, peers: &Path, site: &Site) -> Outcome<()> {
    let runtime = new_runtime()?;
    for system in [names::ETCD, names::QUORATE_ETCD] {
        let member = etcd::start_members(system, 1, peers, site)?;
        let server = Server {
            process: member.process_ids()[0],
            address: member.servers().remove(0),
        };
        let client = runtime.block_on(grpc::connect(&server.address))?;
        runtime.block_on(fill(&client, recorder.keys))?;
        let ranges = ranges(recorder.keys);
        let mut record = |call: &str, once: &dyn Fn() -> Outcome<()>| {
            let reference = match system {
                names::ETCD => Reference::None,
                _ => Reference::Server(format!("{}: {call}", names::ETCD)),
            };
            let at = (Caller::ThisProcess, &server);
            recorder.record(&format!("{system}: {call}"), reference, at, |_| once())
        };
        for (name, request, count) in ranges {
            record(&format!("Range, {name}"), &|| {
                let found: RangeResponse = runtime.block_on(client.call("KV/Range", &request))?;
                check_count(found.kvs.len(), count)
            })?;
        }
        record("Put", &|| {
            let put = grpc::put(&client, "scratch".into(), Bytes::from_static(&VALUE));
            runtime.block_on(put).map(drop)
        })?;
    }
    Ok(())
}
