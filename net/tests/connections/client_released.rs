//! A compatibility test that uses every public item of the 0.2.0 client library. The code must keep
//! compiling and passing unchanged.

use super::scripted::{Port, cluster, epoch_ended, fetched, listed, metadata, produced, quorum};
use bytes::Bytes;
use quorate_net::client::{
    Address, Client, ClientError, ClientOptions, FetchResult, OffsetSpec, ProduceAck, run,
};
use quorate_net::outbound::{OutboundError, UnsupportedVersion};
use quorate_net::wire::ApiKey;
use quorate_net::wire::describe_cluster::DescribeClusterResponse;
use quorate_net::wire::describe_quorum::DescribeQuorumResponse;
use quorate_net::{ApiRequest, ListenerKind};
use quorate_raft::{ErrorCode, NodeId, Offset};
use std::collections::HashSet;
use std::io;
use std::rc::Rc;
use std::time::Duration;

/// The addresses of a scripted node's client and controller listeners.
pub struct Node {
    client: [(String, u16); 1],
    controller: [(String, u16); 1],
}

pub fn node() -> Node {
    let (client, controller) = (Port::open(), Port::open());
    let addresses = Node {
        client: [client.address()],
        controller: [controller.address()],
    };
    let ports = [client.number()];
    client.serve(ListenerKind::Client, move |request| match request {
        ApiRequest::Produce(_) => produced(ErrorCode::NONE, 42),
        ApiRequest::Fetch(_) => fetched(&["records"]),
        ApiRequest::ListOffsets(_) => listed(7),
        ApiRequest::DescribeQuorum(_) => quorum(1),
        ApiRequest::DescribeCluster(_) => cluster(&ports, 1),
        _ => metadata(&ports, 1),
    });
    let ports = [controller.number()];
    controller.serve(ListenerKind::Controller, move |request| match request {
        ApiRequest::DescribeQuorum(_) => quorum(1),
        ApiRequest::EndQuorumEpoch(_) => epoch_ended(),
        _ => cluster(&ports, 1),
    });
    addresses
}

fn options() -> ClientOptions {
    ClientOptions {
        client_id: "a program".to_owned(),
        topic: "a.topic".to_owned(),
        deadline: Duration::from_secs(30),
        answer_timeout: Duration::from_secs(5),
        batches_in_flight_max: 5,
    }
}

/// Calls each request method of the client from a future that is not `Send`.
pub async fn make_every_call(node: &Node) -> Result<(), ClientError> {
    let on_this_thread = Rc::new(());
    let options = options();
    let mut client =
        Client::connect_with(&node.client, ListenerKind::Client, options.clone()).await?;
    let address: Option<&Address> = client.leader_address();
    assert_eq!(address.expect("connected").port, node.client[0].1);
    let ack: ProduceAck = client.produce(Bytes::from_static(b"batch")).await?;
    assert_eq!(ack.base_offset, Offset(42));
    let batches = [Bytes::from_static(b"one"), Bytes::from_static(b"two")];
    let mut acks = Vec::new();
    let on_ack = |index: usize, ack: ProduceAck| acks.push((index, ack));
    client.produce_many(&batches, on_ack).await?;
    assert_eq!(acks, [(0, ack), (1, ack)]);
    let fetched: FetchResult = client.fetch(Offset(2), 100, 4096).await?;
    let expected = FetchResult {
        records: Bytes::from_static(b"records"),
        high_watermark: Offset(8),
        log_start: Offset(2),
    };
    assert_eq!(fetched, expected);
    for spec in [OffsetSpec::Earliest, OffsetSpec::Latest] {
        let offset: Offset = client.list_offsets(spec).await?;
        assert_eq!(offset, Offset(7));
    }
    let described: DescribeQuorumResponse = client.describe_quorum().await?;
    assert_eq!(described.topics[0].partitions[0].leader_id, 1);
    let described: DescribeClusterResponse = client.describe_cluster().await?;
    assert_eq!(described.controller_id, 1);
    drop(client);
    let kind = ListenerKind::Controller;
    let mut client = Client::connect_with(&node.controller, kind, options).await?;
    let successor: NodeId = 1;
    client.end_epoch(successor).await?;
    drop(on_this_thread);
    Ok(())
}

#[test]
fn released_program_runs_on_the_loop_of_the_library() {
    let node = node();
    let finished: Result<Result<(), ClientError>, ClientError> = run(make_every_call(&node));
    finished.expect("a loop").expect("every call succeeds");
}

#[test]
fn client_keeps_its_connection_from_one_loop_to_the_next() {
    let port = Port::open();
    let (ports, bootstrap) = ([port.number()], [port.address()]);
    let requests = port.serve(ListenerKind::Client, move |request| match request {
        ApiRequest::ListOffsets(_) => listed(7),
        _ => metadata(&ports, 1),
    });
    let connecting = Client::connect_with(&bootstrap, ListenerKind::Client, options());
    let mut client = run(connecting).expect("a loop").expect("a leader");
    for _ in 0..3 {
        let offset = run(client.list_offsets(OffsetSpec::Latest)).expect("a loop");
        assert_eq!(offset.expect("an answer"), Offset(7));
    }
    let searches = requests
        .try_iter()
        .filter(|request| matches!(request, ApiRequest::Metadata(_)));
    assert_eq!(
        searches.count(),
        1,
        "one connection, one search for the leader"
    );
}

/// Destructures every variant and field of `ClientError`, so that a breaking change fails to
/// compile.
fn parts(error: &ClientError) -> (Option<&Address>, Option<ApiKey>) {
    match error {
        ClientError::NoBootstrap => (None, None),
        ClientError::Runtime(error) => {
            let _: &io::Error = error;
            (None, None)
        }
        ClientError::Connect { address, error } | ClientError::Disconnected { address, error } => {
            let _: &io::Error = error;
            (Some(address), None)
        }
        ClientError::Timeout { address, limit } => {
            let _: &Duration = limit;
            (Some(address), None)
        }
        ClientError::Protocol { address, error } => {
            let _: &OutboundError = error;
            (Some(address), None)
        }
        ClientError::Unsupported { address, error } => {
            let _: &UnsupportedVersion = error;
            (Some(address), None)
        }
        ClientError::Server {
            address,
            api,
            error,
            message,
        } => {
            let _: (&ErrorCode, &Option<String>) = (error, message);
            (Some(address), Some(*api))
        }
        ClientError::Incomplete { address, api } => (Some(address), Some(*api)),
        ClientError::NoLeader { address } => (Some(address), None),
        ClientError::NotOnController { api } => (None, Some(*api)),
        ClientError::GaveUp { after, last } => {
            let _: &Duration = after;
            #[allow(clippy::borrowed_box)] // callers depend on this exact type
            let last: &Box<ClientError> = last;
            parts(last)
        }
    }
}

#[test]
fn errors_and_addresses_are_made_and_taken_apart_as_released() {
    let address = Address {
        host: "::1".to_owned(),
        port: 9092,
    };
    assert_eq!(address.to_string(), "[::1]:9092");
    assert!(HashSet::from([address.clone()]).contains(&address));
    let refused = ClientError::Server {
        address: address.clone(),
        api: ApiKey::Produce,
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
    assert_eq!(parts(&gave_up), (Some(&address), Some(ApiKey::Produce)));
    let error: Box<dyn std::error::Error> = gave_up.into();
    assert!(error.to_string().starts_with("gave up after 1s: "));
}

#[test]
fn default_client_options_match_earlier_releases() {
    let options = ClientOptions::default();
    assert_eq!(options.client_id, "quorate-client");
    assert_eq!(options.topic, "__cluster_metadata");
    assert_eq!(options.deadline, Duration::from_secs(30));
    assert_eq!(options.answer_timeout, Duration::from_secs(5));
    assert_eq!(options.batches_in_flight_max, 5);
}
