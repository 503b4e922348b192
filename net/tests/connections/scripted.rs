//! Mock nodes that listen on loopback ports and send scripted responses.

use bytes::Bytes;
use quorate_client::ClientOptions;
use quorate_net::{Connection, Limits};
use quorate_raft::{ErrorCode, Offset};
use quorate_wire::api_versions::ApiVersionsResponse;
use quorate_wire::apis::api_versions_response;
use quorate_wire::describe_cluster::{DescribeClusterBroker, DescribeClusterResponse};
use quorate_wire::describe_quorum::{
    DescribeQuorumPartitionResponse, DescribeQuorumResponse, DescribeQuorumTopicResponse,
};
use quorate_wire::end_quorum_epoch::{
    EndQuorumEpochPartitionResponse, EndQuorumEpochResponse, EndQuorumEpochTopicResponse,
};
use quorate_wire::fetch::{FetchPartitionResponse, FetchResponse, FetchTopicResponse};
use quorate_wire::list_offsets::{
    ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
};
use quorate_wire::metadata::{MetadataBroker, MetadataPartition, MetadataResponse, MetadataTopic};
use quorate_wire::produce::{ProducePartitionResponse, ProduceResponse, ProduceTopicResponse};
use quorate_wire::{ApiRequest, ApiResponse, ListenerKind, Uuid};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

/// The topic id reported by every scripted node.
pub const TOPIC_ID: Uuid = Uuid([7; 16]);

/// A scripted node's reaction to a request.
pub enum Reply {
    /// Sends this response.
    Answer(ApiResponse),
    /// Closes the connection.
    Hangup,
    /// Sends no response and keeps reading requests.
    Silence,
}

/// The listening socket of a scripted node. It is bound before the node starts, so that scripts can
/// refer to each other's ports.
pub struct Port(TcpListener);

impl Port {
    pub fn open() -> Self {
        Self(TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("loopback has ports"))
    }

    pub fn number(&self) -> u16 {
        self.0.local_addr().expect("it is bound").port()
    }

    pub fn address(&self) -> (String, u16) {
        ("127.0.0.1".to_owned(), self.number())
    }

    /// Shrinks the listen backlog to one connection. Further connection attempts then get no reply,
    /// as if the host were down.
    pub fn take_one_connection(&self) {
        rustix::net::listen(&self.0, 0).expect("a socket that listens");
    }

    /// Serves each connection on a thread of its own, passing every request except
    /// ApiVersions to `script`. The returned channel receives each such request before its response
    /// is sent.
    pub fn serve(
        self,
        kind: ListenerKind,
        script: impl FnMut(&ApiRequest) -> Reply + Send + 'static,
    ) -> Receiver<ApiRequest> {
        self.serve_with_handshake(kind, |_| {}, script)
    }

    /// Serves like [`Self::serve`], but lets `handshake` edit each ApiVersions response.
    pub fn serve_with_handshake(
        self,
        kind: ListenerKind,
        handshake: impl Fn(&mut ApiVersionsResponse) + Clone + Send + 'static,
        script: impl FnMut(&ApiRequest) -> Reply + Send + 'static,
    ) -> Receiver<ApiRequest> {
        let (told, requests) = channel();
        let script = Arc::new(Mutex::new(script));
        thread::spawn(move || {
            for stream in self.0.incoming() {
                let script = Arc::clone(&script);
                let (told, handshake) = (told.clone(), handshake.clone());
                let mut on_request = move |request: ApiRequest| {
                    let reply = script.lock().expect("no script panics")(&request);
                    let _ = told.send(request);
                    reply
                };
                thread::spawn(move || {
                    serve_one(
                        stream.expect("a connection"),
                        kind,
                        handshake,
                        &mut on_request,
                    )
                });
            }
        });
        requests
    }
}

fn serve_one(
    mut stream: TcpStream,
    kind: ListenerKind,
    handshake: impl Fn(&mut ApiVersionsResponse),
    script: &mut impl FnMut(ApiRequest) -> Reply,
) {
    let mut connection = Connection::new(kind, Limits::default());
    let mut buffer = [0; 4096];
    while let Ok(count @ 1..) = stream.read(&mut buffer) {
        connection.received(&buffer[..count]);
        while let Some(inbound) = connection
            .next_request()
            .expect("the client is no stranger")
        {
            let version = inbound.header.api_version;
            let reply = match inbound.request {
                ApiRequest::ApiVersions(request) => {
                    let mut response = api_versions_response(kind, version, &request);
                    handshake(&mut response);
                    Reply::Answer(response.into())
                }
                other => script(other),
            };
            let response = match reply {
                Reply::Answer(response) => response,
                Reply::Hangup => return,
                Reply::Silence => continue,
            };
            connection
                .respond_with(inbound.slot, &response)
                .expect("it can be said");
        }
        while let Some(output) = connection.take_output() {
            if stream.write_all(&output).is_err() {
                return;
            }
        }
    }
}

/// Builds a Metadata response in which node `i + 1` listens on `ports[i]`.
pub fn metadata(ports: &[u16], leader_id: i32) -> Reply {
    let broker = |(id, port): (i32, &u16)| MetadataBroker {
        node_id: id,
        host: "127.0.0.1".to_owned(),
        port: i32::from(*port),
        ..Default::default()
    };
    let partition = MetadataPartition {
        leader_id,
        ..Default::default()
    };
    let topic = MetadataTopic {
        name: Some("a.topic".to_owned()),
        topic_id: TOPIC_ID,
        partitions: vec![partition],
        ..Default::default()
    };
    let response = MetadataResponse {
        brokers: (1..).zip(ports).map(broker).collect(),
        topics: vec![topic],
        ..Default::default()
    };
    Reply::Answer(response.into())
}

/// Builds a Produce response.
pub fn produced(error_code: ErrorCode, base_offset: i64) -> Reply {
    let partition = ProducePartitionResponse {
        error_code,
        base_offset: Offset(base_offset),
        error_message: (!error_code.is_none()).then(|| "as the script says".to_owned()),
        ..Default::default()
    };
    let topic = ProduceTopicResponse {
        partition_responses: [partition].into(),
        ..Default::default()
    };
    let response = ProduceResponse {
        responses: [topic].into(),
        ..Default::default()
    };
    Reply::Answer(response.into())
}

/// Builds a Fetch response with the chunks in `records`, log start offset 2 and high watermark 8.
pub fn fetched(records: &[&'static str]) -> Reply {
    fetched_bytes(
        records
            .iter()
            .map(|part| Bytes::from_static(part.as_bytes())),
    )
}

/// Builds a response like [`fetched`] from binary chunks.
pub fn fetched_bytes(records: impl IntoIterator<Item = Bytes>) -> Reply {
    let partition = FetchPartitionResponse {
        high_watermark: Offset(8),
        log_start_offset: Offset(2),
        records: records.into_iter().collect(),
        ..Default::default()
    };
    let topic = FetchTopicResponse {
        partitions: vec![partition],
        ..Default::default()
    };
    let response = FetchResponse {
        responses: [topic].into(),
        ..Default::default()
    };
    Reply::Answer(response.into())
}

/// Builds a ListOffsets response.
pub fn listed(offset: i64) -> Reply {
    let partition = ListOffsetsPartitionResponse {
        offset: Offset(offset),
        ..Default::default()
    };
    let topic = ListOffsetsTopicResponse {
        partitions: vec![partition],
        ..Default::default()
    };
    let response = ListOffsetsResponse {
        topics: vec![topic],
        ..Default::default()
    };
    Reply::Answer(response.into())
}

/// Builds a DescribeCluster response in which node `i + 1` listens on `ports[i]`.
pub fn cluster(ports: &[u16], leader_id: i32) -> Reply {
    let broker = |(id, port): (i32, &u16)| DescribeClusterBroker {
        broker_id: id,
        host: "127.0.0.1".to_owned(),
        port: i32::from(*port),
        ..Default::default()
    };
    let response = DescribeClusterResponse {
        controller_id: leader_id,
        brokers: (1..).zip(ports).map(broker).collect(),
        ..Default::default()
    };
    Reply::Answer(response.into())
}

/// Builds a DescribeQuorum response that sets only the leader id.
pub fn quorum(leader_id: i32) -> Reply {
    let partition = DescribeQuorumPartitionResponse {
        leader_id,
        ..Default::default()
    };
    let topic = DescribeQuorumTopicResponse {
        partitions: vec![partition],
        ..Default::default()
    };
    let response = DescribeQuorumResponse {
        topics: vec![topic],
        ..Default::default()
    };
    Reply::Answer(response.into())
}

/// Builds a successful EndQuorumEpoch response.
pub fn epoch_ended() -> Reply {
    let topic = EndQuorumEpochTopicResponse {
        partitions: vec![EndQuorumEpochPartitionResponse::default()],
        ..Default::default()
    };
    let response = EndQuorumEpochResponse {
        topics: vec![topic],
        ..Default::default()
    };
    Reply::Answer(response.into())
}

/// Returns client options for the scripted nodes' topic.
pub fn options() -> ClientOptions {
    ClientOptions {
        topic: "a.topic".to_owned(),
        ..Default::default()
    }
}

/// Returns client options with a zero deadline, which disables retries.
pub fn impatient() -> ClientOptions {
    ClientOptions {
        deadline: Duration::ZERO,
        ..options()
    }
}
