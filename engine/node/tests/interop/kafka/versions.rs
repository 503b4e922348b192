//! Sends Kafka a request in every API version that Quorate advertises. Kafka must decode each
//! request, and Quorate's codecs must decode each response.
//!
//! `REWRITE=1` saves the frames in `net/wire/testdata/versions.txt`, so that the codec tests can
//! use them without Kafka.

use crate::common::{TestResult, WAIT_TIMEOUT, batch, wait_for};
use crate::interop::kafka::metadata::Kafka;
use crate::interop::kafka::questions::about_groups_and_topics;
use bytes::Bytes;
use quorate_raft::Epoch;
use quorate_testbed::PortBlock;
use quorate_wire::add_raft_voter::AddRaftVoterRequest;
use quorate_wire::alter_partition_reassignments::AlterPartitionReassignmentsRequest;
use quorate_wire::alter_user_scram_credentials::{AlterUserScramCredentialsRequest, ScramDeletion};
use quorate_wire::api_versions::ApiVersionsRequest;
use quorate_wire::begin_quorum_epoch::{
    BeginQuorumEpochPartition, BeginQuorumEpochRequest, BeginQuorumEpochTopic,
};
use quorate_wire::create_acls::{AclCreation, CreateAclsRequest};
use quorate_wire::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use quorate_wire::describe_acls::DescribeAclsRequest;
use quorate_wire::describe_cluster::{DescribeClusterRequest, ENDPOINT_TYPE_CONTROLLER};
use quorate_wire::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use quorate_wire::describe_log_dirs::DescribeLogDirsRequest;
use quorate_wire::describe_quorum::{
    DescribeQuorumPartition, DescribeQuorumRequest, DescribeQuorumTopic,
};
use quorate_wire::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;
use quorate_wire::end_quorum_epoch::{
    EndQuorumEpochPartition, EndQuorumEpochRequest, EndQuorumEpochTopic,
};
use quorate_wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use quorate_wire::fetch_snapshot::{
    FetchSnapshotPartition, FetchSnapshotRequest, FetchSnapshotTopic,
};
use quorate_wire::find_coordinator::FindCoordinatorRequest;
use quorate_wire::frame::{FRAME_BYTES_MAX, FrameReader, write_frame};
use quorate_wire::incremental_alter_configs::IncrementalAlterConfigsRequest;
use quorate_wire::init_producer_id::InitProducerIdRequest;
use quorate_wire::join_group::{JoinGroupProtocol, JoinGroupRequest};
use quorate_wire::list_offsets::{
    LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use quorate_wire::list_partition_reassignments::ListPartitionReassignmentsRequest;
use quorate_wire::metadata::{MetadataRequest, MetadataTopicRequest};
use quorate_wire::offset_commit::{OffsetCommitPartition, OffsetCommitRequest, OffsetCommitTopic};
use quorate_wire::offset_fetch::{OffsetFetchGroup, OffsetFetchRequest, OffsetFetchTopic};
use quorate_wire::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use quorate_wire::produce::{ProducePartition, ProduceRequest, ProduceTopic};
use quorate_wire::remove_raft_voter::RemoveRaftVoterRequest;
use quorate_wire::sasl_authenticate::SaslAuthenticateRequest;
use quorate_wire::sasl_handshake::SaslHandshakeRequest;
use quorate_wire::update_features::UpdateFeaturesRequest;
use quorate_wire::update_raft_voter::UpdateRaftVoterRequest;
use quorate_wire::vote::{VotePartition, VoteRequest, VoteTopic};
use quorate_wire::{
    ApiKey, ApiRequest, ApiResponse, ListenerKind, Reader, RequestHeader, ResponseHeader, Uuid,
    Writer,
};
use std::collections::HashSet;
use std::fmt::Write as _;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::{env, fs};

pub const TOPIC: &str = "orders";
pub const GROUP: &str = "readers";
const METADATA_TOPIC: &str = "__cluster_metadata";
const METADATA_TOPIC_ID: Uuid = Uuid([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);

/// A request frame and its response, as they were on the wire.
struct Exchange {
    request: Vec<u8>,
    answer: Vec<u8>,
    response: ApiResponse,
}

/// Sends a request to `address` on a new connection.
///
/// # Panics
/// Panics if there is no response, or if re-encoding the response changes its bytes.
fn ask(address: &str, version: i16, request: &ApiRequest) -> Exchange {
    let api = request.api();
    let what = format!("{api} v{version}");
    let header = RequestHeader {
        api_key: api.code(),
        api_version: version,
        correlation_id: 7,
        client_id: Some("quorate".into()),
    };
    let mut out = Writer::new();
    let written = write_frame(&mut out, |out| {
        header.encode(api, out)?;
        request.encode(version, out)
    });
    written.unwrap_or_else(|error| panic!("{what}: {error}"));
    let mut stream = TcpStream::connect(address).expect("a connection");
    stream
        .set_read_timeout(Some(WAIT_TIMEOUT))
        .expect("a time limit");
    stream.write_all(out.as_bytes()).expect("a connection");
    let mut frames = FrameReader::new(FRAME_BYTES_MAX);
    let frame = loop {
        if let Some(frame) = frames.next_frame().expect("a frame") {
            break frame;
        }
        let mut bytes = [0; 4096];
        let count = stream
            .read(&mut bytes)
            .unwrap_or_else(|error| panic!("{what}: {error}"));
        assert!(count > 0, "{what}: Kafka closed the connection");
        frames.received(&bytes[..count]);
    };
    let (response, answer) = read_answer(api, version, &frame);
    Exchange {
        request: out.as_bytes().to_vec(),
        answer,
        response,
    }
}

fn read_answer(api: ApiKey, version: i16, frame: &Bytes) -> (ApiResponse, Vec<u8>) {
    let mut reader = Reader::new(frame);
    let header = ResponseHeader::decode(api, version, &mut reader).expect("a header");
    let said = ApiResponse::decode(api, version, &mut reader);
    let said = said.unwrap_or_else(|error| panic!("{api} v{version}: {error}"));
    let mut again = Writer::new();
    let written = write_frame(&mut again, |out| {
        header.encode(api, version, out);
        said.encode(version, out)
    });
    written.expect("it was read");
    assert!(
        again.as_bytes()[4..] == frame[..],
        "{api} v{version}: {said:?}"
    );
    (said, again.as_bytes().to_vec())
}

/// Builds a sample request for an API version. `id` is the topic id of [`TOPIC`].
fn sample_request(kind: ListenerKind, api: ApiKey, version: i16, id: Uuid) -> ApiRequest {
    let is_client = kind == ListenerKind::Client;
    let (topic, topic_id) = if is_client {
        (TOPIC.to_owned(), id)
    } else {
        (METADATA_TOPIC.to_owned(), METADATA_TOPIC_ID)
    };
    match api {
        ApiKey::Produce => ProduceRequest {
            acks: -1,
            timeout_ms: 10_000,
            topic_data: [ProduceTopic {
                name: topic.into(),
                topic_id,
                partition_data: [ProducePartition {
                    index: 0,
                    records: Some(Bytes::from(batch(b"of any version"))),
                }]
                .into(),
            }]
            .into(),
            ..ProduceRequest::default()
        }
        .into(),
        ApiKey::Fetch => FetchRequest {
            max_bytes: 200,
            topics: vec![FetchTopic {
                topic,
                topic_id,
                partitions: vec![FetchPartition {
                    partition_max_bytes: 200,
                    ..FetchPartition::default()
                }],
            }],
            ..FetchRequest::default()
        }
        .into(),
        ApiKey::ListOffsets => ListOffsetsRequest {
            replica_id: -1,
            topics: vec![ListOffsetsTopic {
                name: topic,
                partitions: vec![ListOffsetsPartition {
                    timestamp: LATEST_TIMESTAMP,
                    ..ListOffsetsPartition::default()
                }],
            }],
            timeout_ms: 10_000,
            ..ListOffsetsRequest::default()
        }
        .into(),
        ApiKey::Metadata => MetadataRequest {
            topics: Some(vec![MetadataTopicRequest {
                name: Some(topic),
                ..MetadataTopicRequest::default()
            }]),
            ..MetadataRequest::default()
        }
        .into(),
        ApiKey::OffsetCommit => OffsetCommitRequest {
            group_id: GROUP.to_owned(),
            topics: vec![OffsetCommitTopic {
                name: topic,
                partitions: vec![OffsetCommitPartition::default()],
            }],
            ..OffsetCommitRequest::default()
        }
        .into(),
        ApiKey::OffsetFetch => {
            let topics = Some(vec![OffsetFetchTopic {
                name: topic,
                partition_indexes: vec![0],
            }]);
            let group_id = GROUP.to_owned();
            match version {
                ..8 => OffsetFetchRequest {
                    group_id,
                    topics,
                    ..OffsetFetchRequest::default()
                },
                _ => OffsetFetchRequest {
                    groups: vec![OffsetFetchGroup {
                        group_id,
                        topics,
                        ..OffsetFetchGroup::default()
                    }],
                    ..OffsetFetchRequest::default()
                },
            }
            .into()
        }
        ApiKey::FindCoordinator => match version {
            ..4 => FindCoordinatorRequest {
                key: GROUP.to_owned(),
                ..FindCoordinatorRequest::default()
            },
            _ => FindCoordinatorRequest {
                coordinator_keys: vec![GROUP.to_owned()],
                ..FindCoordinatorRequest::default()
            },
        }
        .into(),
        ApiKey::JoinGroup => JoinGroupRequest {
            // A second member of a group would wait for the first one.
            group_id: format!("{GROUP}-{version}"),
            session_timeout_ms: 10_000,
            protocol_type: "consumer".to_owned(),
            protocols: vec![JoinGroupProtocol {
                name: "range".to_owned(),
                ..JoinGroupProtocol::default()
            }],
            ..JoinGroupRequest::default()
        }
        .into(),
        ApiKey::ApiVersions => ApiVersionsRequest {
            client_software_name: "quorate".to_owned(),
            client_software_version: "1".to_owned(),
            ..ApiVersionsRequest::default()
        }
        .into(),
        ApiKey::InitProducerId => InitProducerIdRequest::default().into(),
        // Kafka runs without authentication and without an authorizer here.
        ApiKey::SaslHandshake => SaslHandshakeRequest {
            mechanism: "PLAIN".to_owned(),
        }
        .into(),
        ApiKey::SaslAuthenticate => SaslAuthenticateRequest::default().into(),
        ApiKey::DescribeAcls => DescribeAclsRequest {
            resource_type_filter: 1,
            operation: 1,
            permission_type: 1,
            ..DescribeAclsRequest::default()
        }
        .into(),
        ApiKey::CreateAcls => CreateAclsRequest {
            creations: vec![AclCreation {
                resource_type: 2,
                resource_name: topic,
                principal: "User:alice".to_owned(),
                host: "*".to_owned(),
                operation: 3,
                permission_type: 3,
                ..AclCreation::default()
            }],
            ..CreateAclsRequest::default()
        }
        .into(),
        ApiKey::DeleteAcls => DeleteAclsRequest {
            filters: vec![DeleteAclsFilter {
                resource_type_filter: 1,
                operation: 1,
                permission_type: 1,
                ..DeleteAclsFilter::default()
            }],
            ..DeleteAclsRequest::default()
        }
        .into(),
        ApiKey::DescribeUserScramCredentials => DescribeUserScramCredentialsRequest {
            users: Some(Vec::new()),
            ..DescribeUserScramCredentialsRequest::default()
        }
        .into(),
        ApiKey::AlterUserScramCredentials => AlterUserScramCredentialsRequest {
            deletions: vec![ScramDeletion {
                name: "alice".to_owned(),
                mechanism: 1,
            }],
            ..AlterUserScramCredentialsRequest::default()
        }
        .into(),
        ApiKey::OffsetForLeaderEpoch => OffsetForLeaderEpochRequest {
            replica_id: -1,
            topics: vec![OffsetForLeaderTopic {
                topic,
                partitions: vec![OffsetForLeaderPartition::default()],
            }],
        }
        .into(),
        ApiKey::DescribeQuorum => DescribeQuorumRequest {
            topics: vec![DescribeQuorumTopic {
                topic_name: METADATA_TOPIC.to_owned(),
                partitions: vec![DescribeQuorumPartition::default()],
            }],
        }
        .into(),
        // The caller sets the endpoint type, which exists only from version 1 on.
        ApiKey::DescribeCluster => DescribeClusterRequest::default().into(),
        ApiKey::Vote => VoteRequest {
            topics: vec![VoteTopic {
                topic_name: topic,
                partitions: vec![VotePartition {
                    replica_id: 2,
                    ..VotePartition::default()
                }],
            }],
            ..VoteRequest::default()
        }
        .into(),
        ApiKey::BeginQuorumEpoch => BeginQuorumEpochRequest {
            topics: vec![BeginQuorumEpochTopic {
                topic_name: topic,
                partitions: vec![BeginQuorumEpochPartition {
                    leader_id: 2,
                    leader_epoch: Epoch(0),
                    ..BeginQuorumEpochPartition::default()
                }],
            }],
            ..BeginQuorumEpochRequest::default()
        }
        .into(),
        ApiKey::EndQuorumEpoch => EndQuorumEpochRequest {
            topics: vec![EndQuorumEpochTopic {
                topic_name: topic,
                partitions: vec![EndQuorumEpochPartition {
                    leader_id: 2,
                    ..EndQuorumEpochPartition::default()
                }],
            }],
            ..EndQuorumEpochRequest::default()
        }
        .into(),
        ApiKey::UpdateRaftVoter => UpdateRaftVoterRequest {
            voter_id: 2,
            ..UpdateRaftVoterRequest::default()
        }
        .into(),
        // The following requests do not change the quorum.
        ApiKey::FetchSnapshot => FetchSnapshotRequest {
            topics: vec![FetchSnapshotTopic {
                name: topic,
                partitions: vec![FetchSnapshotPartition::default()],
            }],
            ..FetchSnapshotRequest::default()
        }
        .into(),
        ApiKey::DescribeConfigs => DescribeConfigsRequest {
            resources: vec![DescribeConfigsResource {
                resource_type: 2,
                resource_name: topic,
                configuration_keys: Some(vec!["cleanup.policy".to_owned()]),
            }],
            ..DescribeConfigsRequest::default()
        }
        .into(),
        ApiKey::DescribeLogDirs => DescribeLogDirsRequest::default().into(),
        ApiKey::IncrementalAlterConfigs => IncrementalAlterConfigsRequest::default().into(),
        ApiKey::AlterPartitionReassignments => AlterPartitionReassignmentsRequest::default().into(),
        ApiKey::ListPartitionReassignments => ListPartitionReassignmentsRequest::default().into(),
        ApiKey::UpdateFeatures => UpdateFeaturesRequest::default().into(),
        ApiKey::AddRaftVoter => AddRaftVoterRequest::default().into(),
        ApiKey::RemoveRaftVoter => RemoveRaftVoterRequest::default().into(),
        _ => about_groups_and_topics(api, version),
    }
}

/// Makes Kafka auto-create [`TOPIC`], waits until it has a leader, and returns its topic id.
fn make_topic(broker: &str) -> Uuid {
    wait_for("a topic with a leader", || {
        TcpStream::connect(broker).ok()?;
        let request = sample_request(ListenerKind::Client, ApiKey::Metadata, 13, Uuid::default());
        let ApiResponse::Metadata(answer) = ask(broker, 13, &request).response else {
            unreachable!("decoded as Metadata");
        };
        let topic = answer.topics.first()?;
        let has_leader = topic.partitions.first()?.leader_id >= 0;
        (topic.error_code.is_none() && has_leader).then_some(topic.topic_id)
    })
}

/// Waits until Kafka serves groups. The first request makes Kafka create its offsets topic.
fn wait_for_coordinator(broker: &str) {
    let said = |api| {
        ask(
            broker,
            2,
            &sample_request(ListenerKind::Client, api, 2, Uuid::default()),
        )
        .response
    };
    wait_for("a coordinator", || {
        said(ApiKey::FindCoordinator);
        let ApiResponse::OffsetFetch(answer) = said(ApiKey::OffsetFetch) else {
            unreachable!("decoded as OffsetFetch");
        };
        answer.error_code.is_none().then_some(())
    });
}

/// Returns every API key and version that the server at `address` advertises.
fn offered_by(address: &str) -> HashSet<(i16, i16)> {
    let request = sample_request(
        ListenerKind::Client,
        ApiKey::ApiVersions,
        4,
        Uuid::default(),
    );
    let ApiResponse::ApiVersions(answer) = ask(address, 4, &request).response else {
        unreachable!("decoded as ApiVersions");
    };
    let versions = answer
        .api_keys
        .iter()
        .flat_map(|api| (api.min_version..=api.max_version).map(|version| (api.api_key, version)));
    versions.collect()
}

pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("a string");
        text
    })
}

#[test]
fn kafka_accepts_every_api_version_that_quorate_advertises() -> TestResult {
    let ports = PortBlock::acquire()?;
    let quick = "group.initial.rebalance.delay.ms=0\noffsets.topic.num.partitions=1\n";
    let kafka = Kafka::start_with(ports.base(), ports.base() + 100, quick);
    let id = make_topic(&kafka.broker);
    wait_for_coordinator(&kafka.broker);
    let mut frames = String::from(
        "# Requests of every version that Quorate advertises, and what a node of Kafka 4.4.0 \
         answered.\n# `REWRITE=1 cargo test -p quorate --test long kafka::versions` \
         asks again.\n",
    );
    let mut count = 0;
    let mut left_out = Vec::new();
    for (kind, address) in [
        (ListenerKind::Client, &kafka.broker),
        (ListenerKind::Controller, &kafka.controller),
    ] {
        let offered = offered_by(address);
        // The keys from GetKey on are Quorate's own.
        for (api, versions) in kind.apis().iter().filter(|(api, _)| *api < ApiKey::GetKey) {
            // Kafka serves this only on its brokers.
            if (kind, *api) == (ListenerKind::Controller, ApiKey::DescribeClientQuotas) {
                continue;
            }
            for version in versions.clone() {
                if !offered.contains(&(api.code(), version)) {
                    left_out.push(format!("{api} v{version}"));
                    continue;
                }
                let mut request = sample_request(kind, *api, version, id);
                if let ApiRequest::DescribeCluster(request) = &mut request
                    && kind == ListenerKind::Controller
                    && version > 0
                {
                    request.endpoint_type = ENDPOINT_TYPE_CONTROLLER;
                }
                let Exchange {
                    request, answer, ..
                } = ask(address, version, &request);
                for (direction, bytes) in [("REQ", request), ("RSP", answer)] {
                    let bytes = hex(&bytes);
                    writeln!(frames, "{kind:?} {direction} {api} v{version} {bytes}")
                        .expect("a string");
                    count += 1;
                }
            }
        }
    }
    println!("{count} frames");
    assert!(left_out.is_empty(), "Kafka does not offer {left_out:?}");
    if env::var_os("REWRITE").is_some() {
        let path =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../net/wire/testdata/versions.txt");
        fs::write(path, frames)?;
    }
    Ok(())
}
