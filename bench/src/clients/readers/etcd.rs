//! A watcher of etcd. Its messages declare only the `rpc.proto` fields that the benchmark uses.

use super::{KEY_PREFIX, Receipts, Spec, monotonic_ns, own_prefix};
use crate::clients::grpc::{self, FRAME_HEADER_BYTES};
use crate::measure::Outcome;
use bytes::{Buf, BytesMut};
use prost::Message;
use std::cell::RefCell;
use std::convert::Infallible;

const WATCH_PATH: &str = "/etcdserverpb.Watch/Watch";

#[derive(Message)]
struct WatchRequest {
    #[prost(message, required, tag = "1")]
    create: WatchCreate,
}

#[derive(Message)]
struct WatchCreate {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    range_end: String,
    #[prost(int64, tag = "3")]
    start_revision: i64,
}

#[derive(Message)]
struct WatchResponse {
    #[prost(bool, tag = "4")]
    canceled: bool,
    #[prost(message, repeated, tag = "11")]
    events: Vec<Event>,
}

#[derive(Message)]
struct Event {
    #[prost(message, required, tag = "2")]
    kv: KeyValue,
}

#[derive(Message)]
struct KeyValue {
    #[prost(int64, tag = "3")]
    mod_revision: i64,
}

/// Runs reader `number` until it fails.
pub(super) async fn follow(
    spec: &Spec,
    number: usize,
    receipts: &RefCell<Receipts>,
) -> Outcome<Infallible> {
    let key = if spec.has_own_prefixes {
        own_prefix(number)
    } else {
        KEY_PREFIX.to_owned()
    };
    let create = WatchCreate {
        // The character `0` follows `/`, with which both prefixes end.
        range_end: format!("{}0", key.trim_end_matches('/')),
        key,
        start_revision: spec.first_version,
    };
    let connection = grpc::connect(spec.server_of(number)).await?;
    let request = WatchRequest { create };
    let (_requests, mut responses) =
        grpc::start_call(&connection, WATCH_PATH, &request, false).await?;
    let mut input = BytesMut::new();
    while let Some(data) = responses.data().await {
        let (data, now) = (data?, monotonic_ns());
        responses.flow_control().release_capacity(data.len())?;
        input.extend_from_slice(&data);
        while let Some(response) = take_response(&mut input)? {
            if response.canceled {
                return Err("etcd has cancelled the watch".into());
            }
            let mut receipts = receipts.borrow_mut();
            receipts.is_connected = true;
            for Event { kv } in response.events {
                receipts.add(kv.mod_revision..kv.mod_revision + 1, now);
            }
        }
    }
    Err("etcd has ended the watch".into())
}

/// Removes the first message from `input`, if it has arrived completely.
fn take_response(input: &mut BytesMut) -> Outcome<Option<WatchResponse>> {
    let Some(mut length) = input.get(1..FRAME_HEADER_BYTES) else {
        return Ok(None);
    };
    let end = FRAME_HEADER_BYTES + length.get_u32() as usize;
    let Some(message) = input.get(FRAME_HEADER_BYTES..end) else {
        return Ok(None);
    };
    let response = WatchResponse::decode(message)?;
    input.advance(end);
    Ok(Some(response))
}
