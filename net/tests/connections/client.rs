//! Tests the client library against scripted nodes on loopback. The client must discover the
//! leader, follow leader changes, retry lost requests, and report clearly why it gave up.

use super::scripted::{
    Port, Reply, TOPIC_ID, cluster, fetched, impatient, listed, metadata, options, produced, quorum,
};
use bytes::Bytes;
use quorate_client::{Client, ClientError, ClientOptions, OffsetSpec, run};
use quorate_raft::{ErrorCode, Offset};
use quorate_wire::{ApiRequest, ListenerKind};
use std::time::Duration;

/// Runs `work` with a connected client.
fn with_client<T>(
    bootstrap: &[(String, u16)],
    options: ClientOptions,
    work: impl AsyncFnOnce(&mut Client) -> T,
) -> T {
    run(async {
        let client = Client::builder(bootstrap, ListenerKind::Client)
            .options(options)
            .connect()
            .await;
        work(&mut client.expect("there is a leader")).await
    })
    .expect("io_uring works")
}

fn batch(request: &ApiRequest) -> &[u8] {
    let ApiRequest::Produce(request) = request else {
        panic!("not a Produce: {request:?}");
    };
    assert_eq!(request.acks, -1);
    let topic = &request.topic_data[0];
    assert_eq!(topic.topic_id, TOPIC_ID);
    topic.partition_data[0].records.as_deref().expect("records")
}

#[test]
fn client_finds_the_leader_from_any_node() {
    let first = Port::open();
    let second = Port::open();
    let ports = [first.number(), second.number()];
    let bootstrap = [first.address()];
    first.serve(ListenerKind::Client, move |_| metadata(&ports, 2));
    let at_leader = second.serve(ListenerKind::Client, |_| produced(ErrorCode::NONE, 42));
    let ack = with_client(&bootstrap, options(), async |client| {
        assert_eq!(client.leader_address().expect("connected").port, ports[1]);
        client.produce(Bytes::from_static(b"batch")).await
    });
    assert_eq!(ack.expect("committed").base_offset, Offset(42));
    assert_eq!(batch(&at_leader.recv().expect("a request")), b"batch");
}

#[test]
fn unreachable_node_is_skipped() {
    let gone = Port::open();
    let there = Port::open();
    let ports = [there.number()];
    let bootstrap = [gone.address(), there.address()];
    drop(gone);
    there.serve(ListenerKind::Client, move |_| metadata(&ports, 1));
    with_client(&bootstrap, options(), async |client| {
        assert_eq!(client.leader_address().expect("connected").port, ports[0]);
    });
}

#[test]
fn client_stops_asking_a_node_that_reports_the_wrong_leader() {
    let wrong = Port::open();
    let deposed = Port::open();
    let leader = Port::open();
    let ports = [wrong.number(), deposed.number(), leader.number()];
    let bootstrap = [wrong.address(), leader.address()];
    wrong.serve(ListenerKind::Client, move |_| metadata(&ports, 2));
    deposed.serve(ListenerKind::Client, |_| {
        produced(ErrorCode::NOT_LEADER_OR_FOLLOWER, -1)
    });
    leader.serve(ListenerKind::Client, move |request| match request {
        ApiRequest::Produce(_) => produced(ErrorCode::NONE, 7),
        _ => metadata(&ports, 3),
    });
    let ack = with_client(&bootstrap, options(), async |client| {
        client.produce(Bytes::from_static(b"batch")).await
    });
    assert_eq!(ack.expect("committed").base_offset, Offset(7));
}

#[test]
fn batch_is_retried_after_transient_errors_and_a_broken_connection() {
    let node = Port::open();
    let ports = [node.number()];
    let bootstrap = [node.address()];
    let mut tries = 0;
    let requests = node.serve(ListenerKind::Client, move |request| {
        if !matches!(request, ApiRequest::Produce(_)) {
            return metadata(&ports, 1);
        }
        tries += 1;
        match tries {
            1 => produced(ErrorCode::NOT_LEADER_OR_FOLLOWER, -1),
            2 => Reply::Hangup,
            3 => produced(ErrorCode::REQUEST_TIMED_OUT, -1),
            _ => produced(ErrorCode::NONE, 9),
        }
    });
    let ack = with_client(&bootstrap, options(), async |client| {
        client.produce(Bytes::from_static(b"batch")).await
    });
    assert_eq!(ack.expect("committed in the end").base_offset, Offset(9));
    let produces = requests
        .try_iter()
        .filter(|r| matches!(r, ApiRequest::Produce(_)));
    assert_eq!(produces.count(), 4);
}

#[test]
fn permanent_error_is_returned_at_once_with_a_readable_message() {
    let node = Port::open();
    let port = node.number();
    let bootstrap = [node.address()];
    node.serve(ListenerKind::Client, move |request| match request {
        ApiRequest::Produce(_) => produced(ErrorCode::INVALID_RECORD, -1),
        _ => metadata(&[port], 1),
    });
    let error = with_client(&bootstrap, options(), async |client| {
        client
            .produce(Bytes::from_static(b"poison"))
            .await
            .expect_err("it is refused")
    });
    assert_eq!(error.error_code(), Some(ErrorCode::INVALID_RECORD));
    let told = "responded to Produce with INVALID_RECORD (87): as the script says";
    assert_eq!(error.to_string(), format!("127.0.0.1:{port} {told}"));
}

#[test]
fn pipelined_batches_are_acknowledged_in_order_and_only_pending_ones_are_resent() {
    let node = Port::open();
    let ports = [node.number()];
    let bootstrap = [node.address()];
    let mut answered = 0;
    let requests = node.serve(ListenerKind::Client, move |request| {
        if !matches!(request, ApiRequest::Produce(_)) {
            return metadata(&ports, 1);
        }
        answered += 1;
        match answered {
            5 => produced(ErrorCode::NOT_LEADER_OR_FOLLOWER, -1),
            _ => produced(ErrorCode::NONE, 100 + i64::from(answered)),
        }
    });
    let batches: Vec<Bytes> = (0..12_u8).map(|index| Bytes::from(vec![index])).collect();
    let mut acks = Vec::new();
    with_client(&bootstrap, options(), async |client| {
        client
            .produce_many(&batches, |index, ack| acks.push((index, ack.base_offset.0)))
            .await
    })
    .expect("committed");
    let indexes: Vec<usize> = acks.iter().map(|(index, _)| *index).collect();
    assert_eq!(indexes, (0..12).collect::<Vec<_>>());
    let mut sent = [0; 12];
    for request in requests
        .try_iter()
        .filter(|r| matches!(r, ApiRequest::Produce(_)))
    {
        sent[usize::from(batch(&request)[0])] += 1;
    }
    assert_eq!(sent[..4], [1; 4], "acknowledged before the failure");
    assert_eq!(sent[4], 2, "refused, then committed");
}

#[test]
fn fetch_and_list_offsets_return_the_leaders_response() {
    let node = Port::open();
    let ports = [node.number()];
    let bootstrap = [node.address()];
    let requests = node.serve(ListenerKind::Client, move |request| match request {
        ApiRequest::Fetch(_) => fetched(&["two ", "parts"]),
        ApiRequest::ListOffsets(request) => {
            let timestamp = request.topics[0].partitions[0].timestamp;
            listed(1000 + timestamp)
        }
        _ => metadata(&ports, 1),
    });
    with_client(&bootstrap, options(), async |client| {
        let fetched = client.fetch(Offset(5), 100, 4096).await.expect("records");
        assert_eq!(fetched.records, Bytes::from_static(b"two parts"));
        assert_eq!(
            (fetched.high_watermark, fetched.log_start),
            (Offset(8), Offset(2))
        );
        assert_eq!(
            client.list_offsets(OffsetSpec::Latest).await.expect("-1"),
            Offset(999)
        );
        assert_eq!(
            client.list_offsets(OffsetSpec::Earliest).await.expect("-2"),
            Offset(998)
        );
    });
    let fetch = requests.iter().find_map(|request| match request {
        ApiRequest::Fetch(fetch) => Some(fetch),
        _ => None,
    });
    let fetch = fetch.expect("it was asked");
    assert_eq!(
        (fetch.max_wait_ms, fetch.max_bytes, fetch.fetching_replica()),
        (100, 4096, -1)
    );
    assert_eq!(fetch.topics[0].partitions[0].fetch_offset, Offset(5));
}

#[test]
fn client_finds_controllers_by_describe_cluster_but_cannot_produce_to_them() {
    let first = Port::open();
    let second = Port::open();
    let ports = [first.number(), second.number()];
    let bootstrap = [first.address()];
    first.serve(ListenerKind::Controller, move |request| {
        let ApiRequest::DescribeCluster(request) = request else {
            panic!("{request:?}");
        };
        assert_eq!(request.endpoint_type, 2);
        cluster(&ports, 2)
    });
    second.serve(ListenerKind::Controller, |_| quorum(2));
    run(async {
        let kind = ListenerKind::Controller;
        let mut client = Client::builder(&bootstrap, kind)
            .options(options())
            .connect()
            .await
            .expect("found");
        let quorum = client.describe_quorum().await.expect("the leader knows");
        assert_eq!(quorum.topics[0].partitions[0].leader_id, 2);
        let refused = client.produce(Bytes::new()).await.expect_err("not there");
        assert!(
            matches!(refused, ClientError::NotOnController { .. }),
            "{refused}"
        );
    })
    .expect("io_uring works");
}

#[test]
fn timeout_error_names_the_address_and_the_last_failure() {
    let gone = Port::open();
    let bootstrap = [gone.address()];
    let port = gone.number();
    drop(gone);
    let connecting = Client::builder(&bootstrap, ListenerKind::Client)
        .options(impatient())
        .connect();
    let error = run(connecting)
        .expect("io_uring works")
        .expect_err("nobody is there");
    let text = error.to_string();
    let expected = format!("cannot connect to 127.0.0.1:{port}: Connection refused");
    assert!(
        text.starts_with("gave up after") && text.contains(&expected),
        "{text}"
    );
}

#[test]
fn endless_election_is_reported_as_a_missing_leader() {
    let node = Port::open();
    let port = node.number();
    let bootstrap = [node.address()];
    node.serve(ListenerKind::Client, move |_| metadata(&[port], -1));
    // The last attempt may take only as long as the backoff, which this deadline lets grow to its
    // maximum. Without retries, the node's thread would have to respond within 20 ms.
    let options = ClientOptions {
        deadline: Duration::from_secs(2),
        ..options()
    };
    let connecting = Client::builder(&bootstrap, ListenerKind::Client)
        .options(options)
        .connect();
    let error = run(connecting)
        .expect("io_uring works")
        .expect_err("no leader");
    assert!(error.to_string().contains("knows no leader"), "{error}");
}

#[test]
fn call_to_a_silent_server_ends_at_its_timeout() {
    let node = Port::open();
    let bootstrap = [node.address()];
    // The node never calls accept. The kernel completes the handshake, but no response arrives.
    let options = ClientOptions {
        answer_timeout: Duration::from_millis(30),
        deadline: Duration::from_millis(20),
        ..options()
    };
    let connecting = Client::builder(&bootstrap, ListenerKind::Client)
        .options(options)
        .connect();
    let error = run(connecting)
        .expect("io_uring works")
        .expect_err("silence");
    assert!(
        error.to_string().contains("did not respond within"),
        "{error}"
    );
}

#[test]
fn empty_bootstrap_list_has_a_distinct_error() {
    let connecting = Client::connect(&[], ListenerKind::Client);
    let error = run(connecting)
        .expect("io_uring works")
        .expect_err("nowhere to go");
    assert!(matches!(error, ClientError::NoBootstrap), "{error}");
}

#[test]
fn error_after_giving_up_has_the_code_of_the_last_failure_but_is_not_retriable() {
    let address = quorate_client::Address {
        host: "::1".to_owned(),
        port: 9092,
    };
    let refused = ClientError::Server {
        address,
        api: quorate_wire::ApiKey::Produce,
        error: ErrorCode::NOT_LEADER_OR_FOLLOWER,
        message: None,
    };
    assert!(refused.is_retriable());
    let gave_up = ClientError::GaveUp {
        after: Duration::from_secs(1),
        last: Box::new(refused),
    };
    assert!(!gave_up.is_retriable());
    let code = gave_up.error_code();
    assert_eq!(code, Some(ErrorCode::NOT_LEADER_OR_FOLLOWER));
    let text = gave_up.to_string();
    assert!(text.starts_with("gave up after 1s: "), "{text}");
    assert!(text.contains("[::1]:9092"), "{text}");
}

#[test]
fn default_client_options_have_their_documented_values() {
    let options = ClientOptions::default();
    assert_eq!(options.client_id, "quorate-client");
    assert_eq!(options.topic, "__cluster_metadata");
    assert_eq!(options.deadline, Duration::from_secs(30));
    assert_eq!(options.answer_timeout, Duration::from_secs(5));
    assert_eq!(options.batches_in_flight_max, 5);
}
