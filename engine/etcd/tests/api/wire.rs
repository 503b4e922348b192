//! Tests of the JSON gateway over HTTP/1.1, and of oversized and malformed requests.

use crate::common::members::Members;
use crate::common::{assert_has, block_on};
use quorate_etcd::api::checks::{TXN_ITEMS_MAX, check_txn_size};
use quorate_etcd::api::error::Error;
use quorate_etcd::api::messages::*;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

#[test]
fn r07_a_large_request_is_refused() {
    let members = Members::new(1, "").started();
    let session = members.session(0);
    let put = |kib: usize| {
        session.download::<Done>(
            "KV/Put",
            &PutRequest {
                key: "a".into(),
                value: vec![0; kib << 10].into(),
                ..PutRequest::default()
            },
        )
    };
    assert_eq!(put(1537), Err(Error::TOO_LARGE));
    assert_eq!(put(2049).unwrap_err().code, 8);
    put(1535).unwrap();
}

#[test]
fn r62_without_auth_a_login_fails_and_a_token_is_ignored() {
    let members = Members::new(1, "").started();
    let mut session = members.session(0);
    session
        .client
        .metadata
        .insert("token", "any".parse().unwrap());
    session.run("Auth/Authenticate {} => 9 authentication is not enabled \n puts a");
}

#[test]
fn r65_r66_client_port_also_serves_http_endpoints_and_the_json_gateway() {
    let members = Members::new(1, "").started();
    for (path, body, part) in [
        ("/version", "", r#""etcdcluster":"3.7.0""#),
        ("/health", "", r#""health":"true""#),
        ("/livez", "", "ok\n200"),
        ("/readyz", "", "ok\n200"),
        ("/metrics", "", "\netcd_server_has_leader 1\n"),
        (
            "/v3/kv/put",
            r#"{"key":"YQ==","lease":0,"x":[1]}"#,
            r#""revision":"2""#,
        ),
        (
            "/v3/kv/range",
            r#"{"key":"AA","rangeEnd":"AA","limit":"1e2"}"#,
            r#"[{"key":"YQ==","create_revision":"2","mod_revision":"2","version":"1"}]"#,
        ),
        (
            "/v3/kv/put",
            "{}",
            r#"{"code":3,"message":"etcdserver: key is not provided"}400"#,
        ),
        ("/v3/kv/put", r#"{"key":"?"}"#, "}400"),
        ("/v3/kv/put", "{", "}400"),
        (
            "/v3/kv/range",
            r#"{"key":"YR==","sort_order":"up"}"#,
            "}200",
        ),
        ("/v3/nothing", "{}", "}404"),
        (
            "/v3/lease/keepalive",
            r#"{"ID":1} {"ID":"2"}"#,
            "\"ID\":\"1\"}}\n{\"result\":{",
        ),
    ] {
        assert_has(&members.curl(0, path, body).replace(", ", ","), part);
    }
}

#[test]
fn malformed_request_fails_without_affecting_other_calls() {
    let members = Members::new(1, "").started();
    let mut session = members.session(0);
    let many_parts = [&[0, 0, 16, 0, 0][..], &[10, 0].repeat(1 << 19)].concat();
    for (bytes, code) in [
        (vec![0, 0, 0], 13),
        (vec![0, 0, 0, 0, 1, 255], 13),
        (vec![1, 0, 0, 0, 0], 13),
        (vec![0, 255, 0, 0, 0], 8),
        (many_parts, 3),
    ] {
        let mut call = block_on(session.client.open("KV/Txn")).unwrap();
        call.requests.send_data(bytes.into(), true).unwrap();
        assert_eq!(block_on(call.next::<Done>()).unwrap_err().code, code);
    }
    for (depth, error) in [
        (31, None),
        (32, Some(Error::TOO_MANY_OPS)),
        (200, Some(Error::TOO_MANY_OPS)),
    ] {
        let nest = |inner, _| TxnRequest {
            success: vec![Op::Txn(&inner).into()],
            ..TxnRequest::default()
        };
        assert_eq!(
            session
                .download::<Done>("KV/Txn", &(0..depth).fold(TxnRequest::default(), nest))
                .err(),
            error
        );
    }
    session.run("put {key: a} => {rev: 2}");
}

#[test]
fn size_limit_also_applies_to_gzip_requests() {
    let members = Members::new(1, "").started();
    let session = members.session(0);
    for (bytes, code) in [(100, None), (3 << 20, Some(8))] {
        let put = PutRequest {
            key: "a".into(),
            value: vec![0; bytes].into(),
            ..PutRequest::default()
        };
        let frame = gzip_frame(&prost::Message::encode_to_vec(&put));
        let mut call = block_on(session.client.open("KV/Put")).unwrap();
        call.requests.send_data(frame.into(), true).unwrap();
        assert_eq!(
            block_on(call.next::<Done>()).err().map(|error| error.code),
            code
        );
    }
}

/// The clients etcd3gw and lua-resty-etcd parse each HTTP chunk as one complete message.
#[test]
fn json_watch_sends_a_large_revision_as_one_http_chunk() {
    let members = Members::new(1, "").started();
    let mut session = members.session(0);
    session.fill(30, 100_000);
    let mut socket = TcpStream::connect(("127.0.0.1", members.port(0))).unwrap();
    let body = r#"{"create_request":{"key":"AA==","range_end":"AA==","prev_kv":true}}"#;
    let length = body.len();
    let head = format!("POST /v3/watch HTTP/1.1\r\nhost: a\r\ncontent-length: {length}\r\n\r\n");
    socket.write_all((head + body).as_bytes()).unwrap();
    let mut lines = BufReader::new(socket).lines().map(Result::unwrap);
    lines.find(String::is_empty);
    let mut events = || {
        let [length, text, _] = [(); 3].map(|()| lines.next().unwrap());
        assert_eq!(usize::from_str_radix(&length, 16), Ok(text.len() + 1));
        let message: serde_json::Value = serde_json::from_str(&text).unwrap();
        message["result"]["events"].as_array().map_or(0, Vec::len)
    };
    assert_eq!(events(), 0);
    session.run("del {key: a, end: z} \n puts a");
    assert_eq!((events(), events()), (30, 1));
}

#[test]
fn manual_lists_every_limit_and_only_existing_metrics() {
    let manual = concat!(
        include_str!("../../../../docs/etcd.md"),
        include_str!("../../../../docs/etcd-monitoring.md"),
        include_str!("../../../../docs/etcd-security.md"),
    );
    let metrics = Members::new(1, "").started().curl(0, "/metrics", "");
    let named = manual
        .split('`')
        .filter(|code| code.starts_with("quorate_etcd_"));
    assert!(named.inspect(|name| assert_has(&metrics, name)).count() >= 2);
    let labels = metrics.split("{limit=\"").skip(1);
    let labels = labels.map(|rest| format!("`{}`", rest.split('"').next().unwrap()));
    assert!(labels.inspect(|label| assert_has(manual, label)).count() > 10);
}

#[test]
fn size_of_a_txn_includes_both_branches_and_nested_txns() {
    let put = PutRequest {
        key: "key".into(),
        ..PutRequest::default()
    };
    let check = |compare_count| {
        let nested = TxnRequest {
            compare: vec![Compare::default(); compare_count],
            ..TxnRequest::default()
        };
        let txn = TxnRequest {
            compare: vec![Compare::default()],
            success: vec![Op::Put(&put).into()],
            failure: vec![Op::Txn(&nested).into()],
        };
        // An unknown field with a number does not end the count.
        check_txn_size(&[&[0x78, 1], &prost::Message::encode_to_vec(&txn)[..]].concat())
    };
    assert_eq!(check(TXN_ITEMS_MAX - 3), Ok(()));
    assert_eq!(check(TXN_ITEMS_MAX - 2), Err(Error::TOO_MANY_OPS));
}

#[test]
fn stream_of_highly_compressed_messages_gets_every_response() {
    let members = Members::new(1, "").started();
    let session = members.session(0);
    // A keep-alive has no field with the tag of this value, and ignores it.
    let message = prost::Message::encode_to_vec(&KeyValue {
        value: vec![0; 600_000].into(),
        ..KeyValue::default()
    });
    let mut call = block_on(session.client.open("Lease/LeaseKeepAlive")).unwrap();
    let frames = gzip_frame(&message).repeat(5);
    call.requests.send_data(frames.into(), false).unwrap();
    for _ in 0..5 {
        assert!(block_on(call.next::<LeaseResponse>()).unwrap().is_some());
    }
}

fn gzip_frame(message: &[u8]) -> Vec<u8> {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(message).unwrap();
    let gzip = gzip.finish().unwrap();
    [&[1][..], &(gzip.len() as u32).to_be_bytes(), &gzip].concat()
}
