//! Tests which calls the client makes on scripted nodes of each release, and on a Kafka broker.

use super::client_loops::connect;
use super::scripted::{Port, Reply, fetched, metadata, produced};
use quorate_client::{Client, Condition, KeyError, Write, batch, run};
use quorate_types::{ErrorCode, Offset};
use quorate_wire::api_versions::ApiVersionsResponse;
use quorate_wire::get_key::GetKeyResponse;
use quorate_wire::hints::ClientHints;
use quorate_wire::{ApiKey, ApiRequest, ListenerKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Receiver;
use std::time::Duration;

const TTL: Duration = Duration::from_secs(10);

/// Turns a plain ApiVersions response into that of a certain server.
type Handshake = fn(&mut ApiVersionsResponse);

fn release_0_8(response: &mut ApiVersionsResponse) {
    let hints = ClientHints {
        checks_ttls: true,
        committed_offset: Some(Offset(0)),
        ..ClientHints::default()
    };
    hints.add_to_response(response);
}

fn release_0_7(response: &mut ApiVersionsResponse) {
    let hints = ClientHints {
        committed_offset: Some(Offset(0)),
        ..ClientHints::default()
    };
    hints.add_to_response(response);
}

/// Release 0.2.0 calls itself a Quorate node, but serves only Kafka's APIs.
fn release_0_2(response: &mut ApiVersionsResponse) {
    (response.api_keys).retain(|api| api.api_key < ApiKey::GetKey.code());
}

fn kafka(response: &mut ApiVersionsResponse) {
    release_0_2(response);
    response.supported_features.clear();
}

/// Responds like a sole voter on `port` that accepts everything and has no keys.
fn accept(port: u16, request: &ApiRequest) -> Reply {
    match request {
        ApiRequest::Produce(_) => produced(ErrorCode::NONE, 7),
        ApiRequest::Fetch(_) => fetched(&["records"]),
        ApiRequest::GetKey(_) => Reply::Answer(GetKeyResponse::default().into()),
        _ => metadata(&[port], 1),
    }
}

fn start_server(handshake: Handshake) -> ((String, u16), Receiver<ApiRequest>) {
    let port = Port::open();
    let (address, number) = (port.address(), port.number());
    let script = move |request: &ApiRequest| accept(number, request);
    let requests = port.serve_with_handshake(ListenerKind::Client, handshake, script);
    (address, requests)
}

/// Makes each kind of call that needs the key API, and returns the errors.
async fn errors_of_key_calls(client: &Client) -> [Option<KeyError>; 9] {
    let put = || Write::put("key", "value");
    [
        client.get("key").await.err(),
        client.list("prefix").await.err(),
        client.watch("prefix", None).await.err(),
        client.follow("prefix").next().await.err(),
        client.write(&[put().with_ttl(TTL)]).await.err(),
        client
            .write(&[put().only_if(Condition::Absent)])
            .await
            .err(),
        client.renew(&[("key", Offset(0))]).await.err(),
        client.lock("lock", "owner", TTL).await.err(),
        client.register("workers/", "one", "", TTL).await.err(),
    ]
}

#[test]
fn key_calls_fail_without_being_sent_to_an_older_node_or_to_kafka() {
    for handshake in [release_0_7, release_0_2, kafka] {
        let (address, requests) = start_server(handshake);
        let errors = run(async { errors_of_key_calls(&connect(&[address]).await).await });
        for (index, error) in errors.expect("a loop").into_iter().enumerate() {
            let error = error.unwrap_or_else(|| panic!("call {index} has succeeded"));
            assert!(matches!(error, KeyError::Failed(_)), "{index}: {error}");
            assert!(!error.is_retriable(), "{index}: {error}");
            assert!(error.to_string().contains("Upgrade the nodes"), "{error}");
        }
        assert!(requests.try_iter().all(|one| one.api() == ApiKey::Metadata));
    }
}

#[test]
fn plain_appends_and_reads_work_with_every_server() {
    for handshake in [release_0_8, release_0_7, release_0_2, kafka] {
        let (address, _) = start_server(handshake);
        let calls = async {
            let mut client = connect(&[address]).await;
            assert_eq!(client.append(batch(["value"])).await?, Offset(7));
            assert_eq!(client.put("key", "value").await?, Offset(7));
            assert_eq!(client.fetch(Offset(2), 0, 100).await?.records, "records");
            Ok::<_, KeyError>(())
        };
        run(calls).expect("a loop").expect("no call needs keys");
    }
}

#[test]
fn node_of_0_8_0_gets_reads_by_key_conditions_and_ttls() {
    let (address, _) = start_server(release_0_8);
    let calls = async {
        let client = connect(&[address]).await;
        let found = client.get("key").await?;
        assert_eq!(client.list("prefix").await?.entries, []);
        let write = Write::put("key", "value").with_ttl(TTL);
        client.write(&[write.only_if(found.unchanged())]).await
    };
    assert_eq!(run(calls).expect("a loop").expect("a commit"), Offset(7));
}

#[test]
fn leader_at_its_connection_limit_is_not_taken_for_an_older_release() {
    let (follower, leader) = (Port::open(), Port::open());
    let (bootstrap, number) = ([follower.address()], leader.number());
    follower.serve(ListenerKind::Client, move |_| metadata(&[number], 1));
    let is_full = Arc::new(AtomicBool::new(true));
    let is_full_at_handshake = Arc::clone(&is_full);
    let handshake = move |response: &mut ApiVersionsResponse| {
        if !is_full_at_handshake.load(Ordering::SeqCst) {
            return release_0_8(response);
        }
        let hints = ClientHints {
            close_reason: Some("too many connections".to_owned()),
            ..ClientHints::default()
        };
        hints.add_to_response(response);
    };
    leader.serve_with_handshake(
        ListenerKind::Client,
        handshake,
        move |request| match is_full.swap(false, Ordering::SeqCst) {
            true => Reply::Hangup,
            false => accept(number, request),
        },
    );
    let found = run(async { connect(&bootstrap).await.get("key").await });
    assert_eq!(found.expect("a loop").expect("a retry").entry, None);
}
