//! Writes the seed inputs from which libFuzzer starts:
//! `cargo run -p quorate-fuzz --example seeds -- /tmp/corpus`.

use bytes::Bytes;
use quorate_format::{
    BatchBuilder, LeaderChange, LogIdentity, MARK_BYTES, Mark, NewRecord, encode_epoch_checkpoint,
    encode_log_identity, encode_partition_metadata, encode_quorum_state_v0, encode_quorum_state_v1,
    leader_change_batch,
};
use quorate_fuzz::apis_in_corpus_order;
use quorate_raft::{ElectionState, Epoch, EpochStart, Offset};
use quorate_wire::apis::{api_versions_response, api_versions_unsupported};
use quorate_wire::{
    ApiKey, ApiRequest, ApiResponse, LeaderIdAndEpoch, ListenerKind, Uuid, Writer,
    alter_user_scram_credentials as scram, api_versions, begin_quorum_epoch as begin, create_acls,
    delete_acls, describe_cluster, describe_quorum, end_quorum_epoch as end, fetch, fetch_snapshot,
    join_group, list_offsets, metadata, offset_commit, produce, vote,
};
use std::path::PathBuf;

const TOPIC: &str = "__cluster_metadata";
const TOPIC_ID: Uuid = Uuid([7; 16]);
const LISTENER_KINDS: [ListenerKind; 2] = [ListenerKind::Client, ListenerKind::Controller];

struct SeedWriter {
    dir: PathBuf,
    seeds_written: usize,
}

impl SeedWriter {
    fn write_seed(&mut self, target: &str, input: &[u8]) {
        let dir = self.dir.join(target);
        std::fs::create_dir_all(&dir).expect("a directory");
        self.seeds_written += 1;
        std::fs::write(dir.join(format!("seed-{:04}", self.seeds_written)), input).expect("a file");
    }
}

fn main() {
    let dir = std::env::args().nth(1).expect("where to");
    let mut out = SeedWriter {
        dir: dir.into(),
        seeds_written: 0,
    };
    write_message_seeds(&mut out);
    write_batch_seeds(&mut out);
    write_file_seeds(&mut out);
    write_recovery_seeds(&mut out);
    for input in quorate_fuzz::etcd_seeds() {
        out.write_seed("etcd", &input);
    }
    for request in [
        "GET / HTTP/1.1\r\nHost: a\r\n\r\n",
        "GET /readyz?verbose&x=1 HTTP/1.0\r\n\r\n",
        "POST /metrics HTTP/1.1\r\nContent-Length: 3\r\n\r\nabc",
        "GET /livez HTTP/9.9\r\n\r\n",
        "\r\n\r\nHEAD * HTTP/1.1\r\n: \r\n\r\n",
    ] {
        out.write_seed("admin", request.as_bytes());
        out.write_seed("encrypted", &[&[1, 1, 3], request.as_bytes()].concat());
    }
    // The start of a TLS ClientHello, once truncated and once with zero length.
    for start in [
        [22, 3, 1, 0, 200, 1, 0, 0, 196],
        [22, 3, 3, 0, 0, 1, 0, 0, 0],
    ] {
        out.write_seed("encrypted", &[&[1, 1, 3], &start[..]].concat());
    }
    println!("{} inputs", out.seeds_written);
}

fn topic_name() -> String {
    TOPIC.to_owned()
}

fn sample_batch() -> Vec<u8> {
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord {
        key: Some(b"key"),
        headers: &[("h", Some(b"v")), ("null", None)],
        ..NewRecord::value(1000, b"one")
    });
    builder.push(NewRecord::value(1001, b"two"));
    builder.build()
}

fn idempotent_batch() -> Vec<u8> {
    let mut builder = BatchBuilder::produced().idempotent(5, 0, 0);
    builder.push(NewRecord::value(1000, b"one"));
    builder.build()
}

fn sample_request(api: ApiKey) -> Option<ApiRequest> {
    Some(match api {
        ApiKey::Produce => {
            let partition = |records: Vec<u8>| produce::ProducePartition {
                index: 0,
                records: Some(records.into()),
            };
            ApiRequest::Produce(produce::ProduceRequest {
                acks: -1,
                timeout_ms: 1000,
                topic_data: [produce::ProduceTopic {
                    name: topic_name().into(),
                    topic_id: TOPIC_ID,
                    partition_data: vec![partition(sample_batch()), partition(idempotent_batch())]
                        .into(),
                }]
                .into(),
                ..Default::default()
            })
        }
        ApiKey::Fetch => ApiRequest::Fetch(fetch::FetchRequest {
            max_wait_ms: 100,
            min_bytes: 1,
            topics: vec![fetch::FetchTopic {
                topic: topic_name(),
                topic_id: TOPIC_ID,
                partitions: vec![fetch::FetchPartition {
                    partition_max_bytes: 1 << 20,
                    ..Default::default()
                }],
            }],
            ..Default::default()
        }),
        ApiKey::ListOffsets => ApiRequest::ListOffsets(list_offsets::ListOffsetsRequest {
            topics: vec![list_offsets::ListOffsetsTopic {
                name: topic_name(),
                partitions: vec![list_offsets::ListOffsetsPartition {
                    timestamp: -1,
                    ..Default::default()
                }],
            }],
            ..Default::default()
        }),
        ApiKey::Metadata => ApiRequest::Metadata(metadata::MetadataRequest {
            topics: Some(vec![metadata::MetadataTopicRequest {
                name: Some(topic_name()),
                ..Default::default()
            }]),
            ..Default::default()
        }),
        ApiKey::OffsetCommit => ApiRequest::OffsetCommit(offset_commit::OffsetCommitRequest {
            topics: vec![offset_commit::OffsetCommitTopic {
                name: topic_name(),
                partitions: vec![Default::default()],
            }],
            ..Default::default()
        }),
        ApiKey::OffsetFetch => ApiRequest::OffsetFetch(Default::default()),
        ApiKey::FindCoordinator => ApiRequest::FindCoordinator(Default::default()),
        ApiKey::JoinGroup => ApiRequest::JoinGroup(join_group::JoinGroupRequest {
            protocols: vec![Default::default()],
            ..Default::default()
        }),
        ApiKey::ApiVersions => ApiRequest::ApiVersions(api_versions::ApiVersionsRequest {
            client_software_name: "fuzz".to_owned(),
            client_software_version: "1".to_owned(),
            ..Default::default()
        }),
        ApiKey::Vote => ApiRequest::Vote(vote::VoteRequest {
            cluster_id: Some("fuzz".to_owned()),
            voter_id: 1,
            topics: vec![vote::VoteTopic {
                topic_name: topic_name(),
                partitions: vec![vote::VotePartition {
                    replica_epoch: Epoch(2),
                    replica_id: 2,
                    ..Default::default()
                }],
            }],
            ..Default::default()
        }),
        ApiKey::BeginQuorumEpoch => ApiRequest::BeginQuorumEpoch(begin::BeginQuorumEpochRequest {
            cluster_id: Some("fuzz".to_owned()),
            voter_id: 1,
            topics: vec![begin::BeginQuorumEpochTopic {
                topic_name: topic_name(),
                partitions: vec![begin::BeginQuorumEpochPartition {
                    leader_id: 2,
                    leader_epoch: Epoch(3),
                    ..Default::default()
                }],
            }],
            ..Default::default()
        }),
        ApiKey::EndQuorumEpoch => ApiRequest::EndQuorumEpoch(end::EndQuorumEpochRequest {
            cluster_id: Some("fuzz".to_owned()),
            topics: vec![end::EndQuorumEpochTopic {
                topic_name: topic_name(),
                partitions: vec![end::EndQuorumEpochPartition {
                    leader_id: 2,
                    leader_epoch: Epoch(3),
                    ..Default::default()
                }],
            }],
            ..Default::default()
        }),
        ApiKey::DescribeQuorum => {
            ApiRequest::DescribeQuorum(describe_quorum::DescribeQuorumRequest {
                topics: vec![describe_quorum::DescribeQuorumTopic {
                    topic_name: topic_name(),
                    partitions: vec![Default::default()],
                }],
            })
        }
        ApiKey::DescribeCluster => {
            ApiRequest::DescribeCluster(describe_cluster::DescribeClusterRequest::default())
        }
        ApiKey::FetchSnapshot => ApiRequest::FetchSnapshot(fetch_snapshot::FetchSnapshotRequest {
            cluster_id: Some("fuzz".to_owned()),
            topics: vec![fetch_snapshot::FetchSnapshotTopic {
                name: topic_name(),
                partitions: vec![Default::default()],
            }],
            ..Default::default()
        }),
        ApiKey::DescribeConfigs => ApiRequest::DescribeConfigs(Default::default()),
        ApiKey::UpdateRaftVoter => ApiRequest::UpdateRaftVoter(Default::default()),
        ApiKey::SaslHandshake => ApiRequest::SaslHandshake(Default::default()),
        ApiKey::SaslAuthenticate => ApiRequest::SaslAuthenticate(Default::default()),
        ApiKey::DescribeAcls => ApiRequest::DescribeAcls(Default::default()),
        ApiKey::CreateAcls => ApiRequest::CreateAcls(create_acls::CreateAclsRequest {
            creations: vec![Default::default()],
            ..Default::default()
        }),
        ApiKey::DeleteAcls => ApiRequest::DeleteAcls(delete_acls::DeleteAclsRequest {
            filters: vec![Default::default()],
            ..Default::default()
        }),
        ApiKey::DescribeUserScramCredentials => {
            ApiRequest::DescribeUserScramCredentials(Default::default())
        }
        ApiKey::AlterUserScramCredentials => {
            ApiRequest::AlterUserScramCredentials(scram::AlterUserScramCredentialsRequest {
                deletions: vec![Default::default()],
                upsertions: vec![Default::default()],
                ..Default::default()
            })
        }
        _ => ApiRequest::empty(api),
    })
}

fn sample_response(api: ApiKey) -> Option<ApiResponse> {
    Some(match api {
        ApiKey::ApiVersions => ApiResponse::ApiVersions(api_versions_response(
            ListenerKind::Controller,
            5,
            &Default::default(),
        )),
        ApiKey::Fetch => ApiResponse::Fetch(fetch::FetchResponse {
            responses: vec![fetch::FetchTopicResponse {
                topic: topic_name(),
                topic_id: TOPIC_ID,
                partitions: vec![fetch::FetchPartitionResponse {
                    high_watermark: Offset(1),
                    current_leader: LeaderIdAndEpoch {
                        leader_id: 2,
                        leader_epoch: Epoch(3),
                    },
                    records: vec![Bytes::from(sample_leader_change_batch())],
                    ..Default::default()
                }],
            }],
            ..Default::default()
        }),
        ApiKey::Vote => ApiResponse::Vote(vote::VoteResponse {
            topics: vec![vote::VoteTopicResponse {
                topic_name: topic_name(),
                partitions: vec![vote::VotePartitionResponse {
                    leader_id: -1,
                    leader_epoch: Epoch(1),
                    vote_granted: true,
                    ..Default::default()
                }],
            }],
            ..Default::default()
        }),
        ApiKey::BeginQuorumEpoch => {
            ApiResponse::BeginQuorumEpoch(begin::BeginQuorumEpochResponse {
                topics: vec![begin::BeginQuorumEpochTopicResponse {
                    topic_name: topic_name(),
                    partitions: vec![Default::default()],
                }],
                ..Default::default()
            })
        }
        ApiKey::EndQuorumEpoch => ApiResponse::EndQuorumEpoch(Default::default()),
        ApiKey::Produce => ApiResponse::Produce(produce::ProduceResponse {
            responses: [produce::ProduceTopicResponse {
                name: topic_name().into(),
                partition_responses: [Default::default()].into(),
                ..Default::default()
            }]
            .into(),
            ..Default::default()
        }),
        ApiKey::Metadata => ApiResponse::Metadata(metadata::MetadataResponse {
            brokers: vec![Default::default()],
            topics: vec![metadata::MetadataTopic {
                name: Some(topic_name()),
                partitions: vec![Default::default()],
                ..Default::default()
            }],
            ..Default::default()
        }),
        ApiKey::ListOffsets => ApiResponse::ListOffsets(Default::default()),
        ApiKey::OffsetCommit => ApiResponse::OffsetCommit(Default::default()),
        ApiKey::OffsetFetch => ApiResponse::OffsetFetch(Default::default()),
        ApiKey::FindCoordinator => ApiResponse::FindCoordinator(Default::default()),
        ApiKey::JoinGroup => ApiResponse::JoinGroup(Default::default()),
        ApiKey::DescribeQuorum => {
            ApiResponse::DescribeQuorum(describe_quorum::DescribeQuorumResponse {
                topics: vec![describe_quorum::DescribeQuorumTopicResponse {
                    topic_name: topic_name(),
                    partitions: vec![Default::default()],
                }],
                nodes: vec![Default::default()],
                ..Default::default()
            })
        }
        ApiKey::DescribeCluster => ApiResponse::DescribeCluster(Default::default()),
        ApiKey::FetchSnapshot => {
            ApiResponse::FetchSnapshot(fetch_snapshot::FetchSnapshotResponse {
                topics: vec![fetch_snapshot::FetchSnapshotTopicResponse {
                    name: topic_name(),
                    partitions: vec![Default::default()],
                }],
                ..Default::default()
            })
        }
        ApiKey::DescribeConfigs => ApiResponse::DescribeConfigs(Default::default()),
        ApiKey::UpdateRaftVoter => ApiResponse::UpdateRaftVoter(Default::default()),
        ApiKey::SaslHandshake => ApiResponse::SaslHandshake(Default::default()),
        ApiKey::SaslAuthenticate => ApiResponse::SaslAuthenticate(Default::default()),
        ApiKey::DescribeAcls => ApiResponse::DescribeAcls(Default::default()),
        ApiKey::CreateAcls => ApiResponse::CreateAcls(Default::default()),
        ApiKey::DeleteAcls => ApiResponse::DeleteAcls(Default::default()),
        ApiKey::DescribeUserScramCredentials => {
            ApiResponse::DescribeUserScramCredentials(Default::default())
        }
        ApiKey::AlterUserScramCredentials => {
            ApiResponse::AlterUserScramCredentials(Default::default())
        }
        #[allow(unreachable_patterns)] // covers future APIs
        _ => return None,
    })
}

fn sample_leader_change_batch() -> Vec<u8> {
    let change = LeaderChange {
        leader_id: 2,
        voters: vec![1, 2, 3],
        granting_voters: vec![2, 3],
    };
    leader_change_batch(Offset(0), Epoch(3), 1000, &change)
}

fn encode_to_vec(encode: impl FnOnce(&mut Writer) -> bool) -> Option<Vec<u8>> {
    let mut out = Writer::new();
    encode(&mut out).then(|| out.into_bytes())
}

fn write_message_seeds(out: &mut SeedWriter) {
    let mut streams = vec![Vec::new(); 2];
    for (k, kind) in (0_u8..).zip(LISTENER_KINDS) {
        for (a, (api, versions)) in (0_u8..).zip(apis_in_corpus_order(kind)) {
            let (Some(mut request), Some(response)) = (sample_request(api), sample_response(api))
            else {
                continue;
            };
            for (v, version) in (0_u8..).zip(versions.clone()) {
                if let ApiRequest::Fetch(fetch) = &mut request {
                    fetch.place_replica(version);
                }
                if let Some(body) = encode_to_vec(|out| request.encode(version, out).is_ok()) {
                    out.write_seed("requests", &[&[k, a, v], &body[..]].concat());
                    write_node_seeds(out, k, a, v, &body);
                    let frame = build_request_frame(api, version, &body);
                    streams[usize::from(k)].extend_from_slice(&frame);
                    out.write_seed("frames", &[&[0, k, 2, 3, 0], &frame[..]].concat());
                    out.write_seed("encrypted", &[&[0, 2, 3, 0], &frame[..]].concat());
                }
                if let Some(body) = encode_to_vec(|out| response.encode(version, out).is_ok()) {
                    out.write_seed("responses", &[&[k, a, v], &body[..]].concat());
                }
            }
        }
        let stream = &streams[usize::from(k)];
        out.write_seed("frames", &[&[0, k, 1, 100], &stream[..]].concat());
    }
    let unsupported = api_versions_unsupported(ListenerKind::Client);
    let body = encode_to_vec(|out| unsupported.encode(0, out).is_ok()).expect("version 0");
    let answer = [&[0, 0, 0, body.len() as u8 + 4, 0, 0, 0, 0], &body[..]].concat();
    out.write_seed("frames", &[&[2, 0, 1, 3], &answer[..]].concat());
    let versions = api_versions_response(ListenerKind::Controller, 5, &Default::default());
    for version in 0..=4_i16 {
        let body = encode_to_vec(|out| versions.encode(version, out).is_ok()).expect("said by all");
        let answer = [&[0, 0, 0, body.len() as u8 + 4, 0, 0, 0, 0], &body[..]].concat();
        out.write_seed("frames", &[&[2, 0, 1, 3], &answer[..]].concat());
    }
}

fn build_request_frame(api: ApiKey, version: i16, body: &[u8]) -> Vec<u8> {
    let header = quorate_wire::RequestHeader {
        api_key: api.code(),
        api_version: version,
        correlation_id: 1,
        client_id: None,
    };
    let mut out = Writer::new();
    header.encode(api, &mut out).expect("short");
    let head = out.into_bytes();
    let length = (head.len() + body.len()) as u32;
    [&length.to_be_bytes()[..], &head, body].concat()
}

/// Writes seeds for the `node` target that send one request to a sole leader, to a leader of three
/// voters, and to an unelected voter.
fn write_node_seeds(out: &mut SeedWriter, kind: u8, api: u8, version: u8, body: &[u8]) {
    let lane = if kind == 0 { 0 } else { 2 };
    let length = (body.len() as u16).to_be_bytes();
    let ask = [&[lane, api, version], &length[..], body].concat();
    for (voters, elect) in [
        (0_u8, &[6, 200, 7, 7][..]),
        (1, &[6, 200, 4, 7, 4, 7, 4, 4, 7][..]),
        (1, &[][..]),
    ] {
        out.write_seed(
            "node",
            &[&[voters], elect, &ask, &[7, 6, 10], &ask, &[7]].concat(),
        );
    }
}

fn write_batch_seeds(out: &mut SeedWriter) {
    let all = [
        sample_batch(),
        idempotent_batch(),
        sample_leader_change_batch(),
    ];
    for one in &all {
        for flag in [0, 1] {
            out.write_seed("batches", &[&[flag], &one[..]].concat());
        }
    }
    out.write_seed("batches", &[&[1], &all.concat()[..]].concat());
    for codec in 1..=4 {
        let mut one = sample_batch();
        one[22] = codec;
        out.write_seed("batches", &[&[1], &one[..]].concat());
    }
    let mark = Mark::of_spare();
    let mut block = vec![0; MARK_BYTES];
    mark.encode(LogIdentity([7; 16]), &mut block);
    out.write_seed("marks", &[&[0], &block[..]].concat());
    out.write_seed("marks", &[&[1], &block[..128]].concat());
}

fn write_file_seeds(out: &mut SeedWriter) {
    let election = ElectionState {
        epoch: Epoch(7),
        leader_id: Some(2),
        voted: None,
    };
    let epochs = [(1, 0), (3, 10)].map(|(epoch, start)| EpochStart {
        epoch: Epoch(epoch),
        start_offset: Offset(start),
    });
    let meta = b"version=1\ncluster.id=abc\nnode.id=1\ndirectory.id=b8tRS7h4TJ2Vt43Dp85v2A\n";
    for (which, content) in [
        (0, encode_quorum_state_v0(&election, &[1, 2, 3])),
        (0, encode_quorum_state_v1(&election)),
        (1, encode_epoch_checkpoint(&epochs)),
        (2, encode_log_identity(LogIdentity([7; 16]))),
        (3, encode_partition_metadata([7; 16])),
        (4, meta.to_vec()),
    ] {
        out.write_seed("state_files", &[&[which], &content[..]].concat());
    }
    let config = b"# c\nnode.id=1\nprocess.roles=controller\n\
        listeners=CLIENT://127.0.0.1:9092,CONTROLLER://[::1]:9093\n\
        controller.listener.names=CONTROLLER\ncontroller.quorum.voters=1@localhost:9093,2@b:1\n\
        log.dirs=/tmp/x\\\n  y\nlog.group.max.bytes : 4096\n!x\nquorum.topic.name \\u0041\n";
    out.write_seed("settings", config);
    for key in quorate_config::keys::ALL {
        let value = match key.default {
            quorate_config::keys::Absent::Value(value) => value,
            _ => "1",
        };
        let line = format!("{}={value}\n", key.name);
        out.write_seed("settings", line.as_bytes());
    }
}

fn write_recovery_seeds(out: &mut SeedWriter) {
    let marker = b"{\"version\":0,\"log_end_offset\":1,\"epoch\":4}\n";
    for log in [0, 1] {
        out.write_seed("recovery", &[log]);
        for file in 0..12 {
            for what in 0..6 {
                let edit = [
                    &[log, file, what, 0x10, 0x10, marker.len() as u8],
                    &marker[..],
                ];
                out.write_seed("recovery", &edit.concat());
            }
        }
    }
}
