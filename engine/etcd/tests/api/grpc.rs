//! Tests of the gRPC and HTTP/2 behavior that real clients depend on.

use crate::common::frames::{END_HEADERS, END_STREAM, Frames, HEADERS, data, frame, headers, text};
use crate::common::members::Members;
use crate::common::script::message;
use crate::common::{assert_has, block_on};
use quorate_etcd::api::error::Error;
use quorate_etcd::api::messages::*;

#[test]
fn any_http2_authority_header_is_accepted() {
    let members = Members::new(1, "").started();
    let odd = ["http://127.0.0.1:1", "a:1,b:2", "#initially=[http://a:1]"].map(text);
    let huffman_name = b"\x40\x88\xb8\x3b\x53\x39\xec\x32\x7d\x7f";
    let fields = [
        [&[0x01][..], &odd[0]].concat(),
        [&[0x41][..], &odd[1]].concat(),
        // This refers to the entry that the previous field added to HPACK's dynamic table.
        vec![0xbe],
        [&[0x10][..], &text(":authority"), &odd[2]].concat(),
        [&huffman_name[..], &odd[0]].concat(),
    ];
    let mut bytes = Vec::new();
    for (stream, field) in (1..).step_by(2).zip(&fields) {
        let block = headers("KV/Put", field);
        let padded_with_priority = 0x28;
        bytes.extend(match stream {
            1 => {
                let payload = [&[3, 0, 0, 0, 0, 9], &block[..], &[0; 3]].concat();
                frame(HEADERS, END_HEADERS | padded_with_priority, 1, &payload)
            }
            _ => frame(HEADERS, END_HEADERS, stream, &block),
        });
        bytes.extend(data(stream, END_STREAM, &message::<PutRequest>("{key: a}")));
    }
    // Send the frames in one write first, and then split at various boundaries.
    for (round, piece) in (1..).zip([bytes.len(), 1, 50, 77]) {
        let mut frames = Frames::connect(members.port(0)).unwrap();
        for piece in bytes.chunks(piece) {
            frames.send(piece);
            // The pacing makes the member read the pieces separately.
            crate::common::pause(1);
        }
        let count = format!("{{kvs: [{{version: {}}}]}}", round * fields.len());
        (members.session(0)).run(&format!("until get {{key: a}} => {count}"));
    }
}

#[test]
fn grpc_path_must_include_the_package_of_its_service() {
    let members = Members::new(1, "").started();
    let mut session = members.session(0);
    let put = message::<PutRequest>("{key: a}");
    for method in [
        "other.KV/Put",
        "v3lockpb.KV/Put",
        "a/etcdserverpb.KV/Put",
        "kv/put",
        "KV/Put?x",
    ] {
        assert_eq!(session.download::<Done>(method, &put).unwrap_err().code, 12);
    }
    assert_has(&members.curl(0, "/v3/KV/Put", r#"{"key":"YQ=="}"#), "}404");
    session.run("get {key: a} => {kvs: ~}");
}

#[test]
fn a_call_ends_at_its_timeout() {
    let members = Members::new(1, "").started();
    let [mut holder, mut hasty] = [0, 0].map(|member| members.session(member));
    holder.run("lock {name: l}");
    (hasty.client.metadata).insert("grpc-timeout", "1S".parse().unwrap());
    assert_eq!(hasty.call("lock {name: l}"), Err(Error::DEADLINE_EXPIRED));
    // The holder's lease would expire first, so an expiry cannot produce this result.
    holder.run("until get {key: l/, end: l0} => {count: 1, kvs: [{create_revision: 2}]}");
    hasty.run("send {create_request: {key: a}}");
    let error = std::iter::repeat_with(|| hasty.response()).find_map(Result::err);
    assert_eq!(error, Some(Error::DEADLINE_EXPIRED));
    for (value, code) in [
        ("99999999H", None),
        ("0S", Some(4)),
        ("5", Some(13)),
        ("-1S", Some(13)),
    ] {
        (hasty.client.metadata).insert("grpc-timeout", value.parse().unwrap());
        assert_eq!(
            hasty.call("get {key: a}").err().map(|error| error.code),
            code
        );
    }
}

#[test]
fn a_call_may_have_large_metadata() {
    let members = Members::new(1, "").started();
    let mut session = members.session(0);
    (session.client.metadata).insert("trace", "x".repeat(100_000).parse().unwrap());
    session.run("puts a");
}

#[test]
fn health_watch_stream_stays_open_until_the_member_stops() {
    let mut members = Members::new(1, "").started();
    let session = members.session(0);
    let request = |service: &str| HealthRequest {
        service: service.to_owned(),
    };
    let check = session.download::<Done>("grpc.health.v1.Health/Check", &request("other"));
    assert_eq!(check.unwrap_err().code, 5);
    let all = session.download::<HealthListResponse>("grpc.health.v1.Health/List", &Empty {});
    assert_eq!(all.unwrap()[0].statuses.len(), 1);
    let [mut own, mut other] = ["", "other"].map(|service| {
        let mut stream = block_on(session.client.open("grpc.health.v1.Health/Watch")).unwrap();
        stream.send(&request(service), true);
        move || block_on(stream.next::<HealthResponse>()).map(|next| next.unwrap().status)
    });
    assert_eq!((own(), other()), (Ok(1), Ok(3)));
    members.stop(0);
    assert_eq!((own(), own()), (Ok(2), Err(Error::STOPPED)));
}

/// etcd's Go client sends one small frame for each lease, without waiting for the responses.
#[test]
fn thousands_of_concurrent_lease_renewals_get_responses_in_order() {
    let members = Members::new(3, "").started();
    let follower = members.roles()[1];
    (members.session(follower)).run("grant {ID: 7, TTL: 600} \n grant {ID: 4000, TTL: 700}");
    let mut frames = Frames::connect(members.port(follower)).unwrap();
    let mut received = Vec::new();
    frames.open(1, "Lease/LeaseKeepAlive");
    let requests = (1..=6000).flat_map(|id| data(1, 0, &LeaseId { id, keys: false }));
    frames.send(&Vec::from_iter(requests));
    for id in 1..=6000 {
        let response: LeaseResponse = frames.message(1, &mut received);
        let ttl = [(7, 600), (4000, 700)].iter().find(|lease| lease.0 == id);
        assert_eq!(
            (response.id, response.ttl),
            (id, ttl.map_or(0, |ttl| ttl.1))
        );
    }
    let metrics = members.curl(follower, "/metrics", "");
    let (_, rest) = metrics
        .split_once("\nquorate_etcd_renewal_rounds_total ")
        .unwrap();
    let rounds: u32 = rest.lines().next().unwrap().parse().unwrap();
    assert!((1..100).contains(&rounds), "{rounds}");
}
