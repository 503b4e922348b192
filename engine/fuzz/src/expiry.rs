//! Fuzzes TTL headers and renewals on a sole leader whose keys expire. In the end, each key with a
//! short TTL must be gone, and each key with a long TTL or without one must still exist.

use crate::node::{Node, STEPS_MAX, TOPIC};
use crate::source::FuzzInput;
use bytes::Bytes;
use quorate_format::{BatchBuilder, NewRecord, TTL_HEADER, parse_ttl};
use quorate_raft::Offset;
use quorate_wire::ApiRequest;
use quorate_wire::describe_configs::TOPIC_RESOURCE;
use quorate_wire::incremental_alter_configs::{
    AlteredConfig, AlteredResource, IncrementalAlterConfigsRequest,
};
use quorate_wire::produce::ProduceRequest;
use quorate_wire::renewal::{RenewalBatch, RenewalRequest, RenewedKey};
use std::collections::BTreeMap;

/// A version of Produce that identifies topics by name.
const PRODUCE_VERSION: i16 = 9;
/// The TTLs up to which a key must be gone in the end, and from which it must still exist.
const SHORT_TTL_MS: u32 = 2_000;
const LONG_TTL_MS: u32 = 100_000;

/// Fuzzes expiry. The input encodes steps: a write with up to two headers, a renewal that is well
/// formed or arbitrary, or the passing of time.
pub fn expiry(data: &[u8]) {
    let mut source = FuzzInput::new(data);
    let mut node = Node::sole_leader();
    switch_expiry_on(&mut node);
    let mut ttls_by_key = BTreeMap::new();
    for _ in 0..STEPS_MAX {
        if source.is_empty() {
            break;
        }
        match source.take_byte() % 4 {
            0 => ttls_by_key.extend(write_key(&mut node, &mut source)),
            1 => renew_key(&mut node, &mut source),
            2 => send_arbitrary_renewal(&mut node, &mut source),
            _ => node.advance_time(u64::from(source.take_byte()) * 4),
        }
        node.run_until_idle();
    }
    // The disk works only between the steps, and the clock of a leader that waits for it stands.
    for _ in 0..4 * SHORT_TTL_MS / 50 {
        node.advance_time(50);
        node.run_until_idle();
    }
    for (key, ttl_ms) in ttls_by_key {
        let exists = offset_of(&node, key).is_some();
        match ttl_ms {
            Some(..=SHORT_TTL_MS) => assert!(!exists, "key {key} has outlived {ttl_ms:?}"),
            None | Some(LONG_TTL_MS..) => assert!(exists, "key {key} is gone with {ttl_ms:?}"),
            Some(_) => {}
        }
    }
}

fn offset_of(node: &Node, key: u8) -> Option<Offset> {
    let found = node.member.replica.committed_key_offset(&[key]);
    found.expect("the leader is idle")
}

fn switch_expiry_on(node: &mut Node) {
    let config = |name: &str| AlteredConfig {
        name: name.to_owned(),
        value: Some("on".to_owned()),
        ..Default::default()
    };
    let resource = AlteredResource {
        resource_type: TOPIC_RESOURCE,
        resource_name: TOPIC.to_owned(),
        configs: vec![config("conditions"), config("expiry")],
    };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![resource],
        ..Default::default()
    };
    node.send_client_request(&request.into(), 0);
    // The leader repeats the change once it has stored the new log version.
    for _ in 0..20 {
        node.run_until_idle();
        node.advance_time(50);
    }
    node.run_until_idle();
}

/// Sends a record, and returns its key and its TTL unless the leader must refuse it.
fn write_key(node: &mut Node, source: &mut FuzzInput<'_>) -> Option<(u8, Option<u32>)> {
    let key = source.take_byte() % 4;
    let mut headers = Vec::new();
    for _ in 0..*source.choose(&[1, 1, 0, 2]) {
        let name = *source.choose(&[TTL_HEADER, TTL_HEADER, TTL_HEADER, "Quorate-TTL"]);
        let value = match source.take_byte() % 8 {
            0 => None,
            1..4 => {
                let length = source.take_byte() % 24;
                Some(source.take(length.into()))
            }
            _ => Some(
                source
                    .choose(&["99", "100", "2000", "2592000000"])
                    .as_bytes(),
            ),
        };
        headers.push((name, value));
    }
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord {
        key: Some(&[key]),
        headers: &headers,
        ..NewRecord::value(node.now.wall_ms, b"value")
    });
    let request = ProduceRequest {
        acks: -1,
        timeout_ms: 1_000,
        ..renewal_with_payload(builder.build().into())
    };
    node.send_client_request(&request.into(), PRODUCE_VERSION);
    match headers[..] {
        [] => Some((key, None)),
        [(TTL_HEADER, Some(value))] => Some((key, Some(parse_ttl(value).ok()?))),
        _ => None,
    }
}

fn renew_key(node: &mut Node, source: &mut FuzzInput<'_>) {
    let key = source.take_byte() % 4;
    let renewed = RenewedKey {
        key: vec![key].into(),
        offset: offset_of(node, key).unwrap_or(Offset(-1)),
    };
    let batch = RenewalBatch {
        linger_ms: source.take_u16() as u16,
        keys: vec![renewed; usize::from(source.take_byte() % 3)],
    };
    let request = ApiRequest::Renewal(renewal_request(Some(batch)));
    node.send_client_request(&request, PRODUCE_VERSION);
}

/// Sends arbitrary bytes as the keys of a renewal. If they decode, they must survive a round trip.
fn send_arbitrary_renewal(node: &mut Node, source: &mut FuzzInput<'_>) {
    let length = source.take_byte();
    let payload = Bytes::copy_from_slice(source.take(length.into()));
    let carrier = renewal_with_payload(payload);
    let decoded = RenewalRequest::from_carrier(&carrier).expect("it is marked as a renewal");
    if decoded.batch.is_some() {
        assert_eq!(decoded.to_carrier(), carrier);
    }
    node.send_client_request(&carrier.into(), PRODUCE_VERSION);
}

fn renewal_request(batch: Option<RenewalBatch>) -> RenewalRequest {
    RenewalRequest {
        topic: TOPIC.into(),
        batch,
        ..Default::default()
    }
}

fn renewal_with_payload(payload: Bytes) -> ProduceRequest {
    let mut carrier = renewal_request(None).to_carrier();
    carrier.topic_data[0].partition_data[0].records = Some(payload);
    carrier
}
