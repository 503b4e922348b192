//! Tests that Raft messages round-trip, and that requests for another cluster or topic are
//! rejected.

use super::*;
use bytes::Bytes;
use quorate_raft::{
    BeginQuorumEpochRequest, DiskTrouble, EndQuorumEpochRequest, Epoch, FetchRequest,
    FetchResponse, FetchSession, FetchSnapshotRequest, FetchSnapshotResponse, Lag, LeaderInfo,
    Offset, OffsetAndEpoch, OffsetRange, Peer, Request, Response, VoteRequest,
};
use quorate_wire::{ApiRequest, ApiResponse, fetch};

fn identity() -> Identity {
    Identity {
        node_id: 1,
        directory_id: DirectoryId([1; 16]),
        cluster_id: "cluster".into(),
        cluster_id_strict: false,
        topic_name: "topic".into(),
        topic_id: [7; 16],
        listener_name: "CONTROLLER".into(),
        voters: VoterSet::default(),
    }
}

fn peer() -> Peer {
    Peer {
        id: 2,
        endpoint: Endpoint {
            host: "h".into(),
            port: 1,
        },
    }
}

#[test]
fn snapshot_id_in_a_fetch_response_round_trips() {
    let mut response = fetch::FetchResponse::default();
    let partition = fetch::FetchPartitionResponse {
        snapshot_id: fetch::SnapshotId {
            end_offset: Offset(9),
            epoch: Epoch(1),
        },
        ..Default::default()
    };
    response.responses.push(fetch::FetchTopicResponse {
        partitions: vec![partition],
        ..Default::default()
    });
    let (answer, _) = response_from_wire(response.into()).expect("an answer");
    let Response::Fetch(answer) = answer else {
        panic!("{answer:?}")
    };
    let id = OffsetAndEpoch {
        offset: Offset(9),
        epoch: Epoch(1),
    };
    assert_eq!((answer.error, answer.snapshot), (ErrorCode::NONE, Some(id)));
}

fn there_and_back(identity: &Identity, request: &Request) -> FromWire {
    request_from_wire(identity, request_to_wire(identity, &peer(), request))
}

fn vote() -> Request {
    Request::Vote(VoteRequest {
        voter: Some(ReplicaKey::of(2)),
        epoch: Epoch(5),
        replica: ReplicaKey {
            id: 1,
            directory_id: DirectoryId([1; 16]),
        },
        last: OffsetAndEpoch {
            offset: Offset(9),
            epoch: Epoch(4),
        },
        pre_vote: true,
    })
}

fn fetch() -> Request {
    Request::Fetch(FetchRequest {
        replica: ReplicaKey {
            id: 1,
            directory_id: DirectoryId([1; 16]),
        },
        current_leader_epoch: Epoch(5),
        fetch_offset: Offset(9),
        last_fetched_epoch: Epoch(4),
        max_wait_ms: 500,
        max_bytes: 1000,
        high_watermark: Some(Offset(3)),
        wants_lag: true,
        cleanup: Some({
            let mut report = quorate_raft::CleanupReport::new(77, Offset(4));
            report.removed_end = Some(Offset(3));
            report
        }),
        session: Some(FetchSession { id: 77, answers: 3 }),
        trouble: DiskTrouble {
            is_full: true,
            damaged: Some(OffsetRange {
                first: Offset(4),
                end: Offset(9),
            }),
        },
        connection: 0,
    })
}

fn fetch_snapshot() -> Request {
    Request::FetchSnapshot(FetchSnapshotRequest {
        replica: ReplicaKey {
            id: 1,
            directory_id: DirectoryId([1; 16]),
        },
        current_leader_epoch: Epoch(5),
        id: OffsetAndEpoch {
            offset: Offset(9),
            epoch: Epoch(4),
        },
        position: 77,
        max_bytes: 1000,
        connection: 0,
    })
}

fn begin() -> Request {
    Request::BeginQuorumEpoch(BeginQuorumEpochRequest {
        voter: Some(ReplicaKey::of(2)),
        leader_id: 1,
        epoch: Epoch(5),
        endpoint: Some(Endpoint {
            host: "x".into(),
            port: 3,
        }),
        holders: Vec::new(),
    })
}

fn end() -> Request {
    Request::EndQuorumEpoch(EndQuorumEpochRequest {
        leader_id: 1,
        epoch: Epoch(5),
        preferred_candidates: Vec::new(),
        endpoint: None,
        has_slow_disk: false,
    })
}

/// Conformance 147. Checks that each kind of Raft request is unchanged by conversion to the wire
/// format and back, including the offset and high watermark of a Fetch.
#[test]
fn requests_round_trip_through_the_wire_format() {
    for request in [vote(), begin(), end(), fetch(), fetch_snapshot()] {
        assert_eq!(
            there_and_back(&identity(), &request),
            FromWire::Raft(request)
        );
    }
}

/// Conformance 67, 91, 150, 171, 201. Checks that Raft requests from another cluster get
/// INCONSISTENT_CLUSTER_ID (104). A request without a cluster ID is rejected only if
/// `cluster.id.strict` is set.
#[test]
fn wrong_cluster_id_is_rejected_and_a_missing_id_only_in_strict_mode() {
    let set_cluster_id = |wire: &mut ApiRequest, id: Option<&str>| {
        let cluster_id = match wire {
            ApiRequest::Vote(request) => &mut request.cluster_id,
            ApiRequest::BeginQuorumEpoch(request) => &mut request.cluster_id,
            ApiRequest::EndQuorumEpoch(request) => &mut request.cluster_id,
            ApiRequest::Fetch(request) => &mut request.cluster_id,
            ApiRequest::FetchSnapshot(request) => &mut request.cluster_id,
            _ => unreachable!(),
        };
        *cluster_id = id.map(str::to_owned);
    };
    for request in [vote(), begin(), end(), fetch(), fetch_snapshot()] {
        let mut wire = request_to_wire(&identity(), &peer(), &request);
        let other = Identity {
            cluster_id: "other".into(),
            ..identity()
        };
        assert!(is_104(&request_from_wire(&other, wire.clone())));
        set_cluster_id(&mut wire, Some(""));
        assert!(is_104(&request_from_wire(&other, wire.clone())));
        set_cluster_id(&mut wire, None);
        assert!(matches!(
            request_from_wire(&other, wire.clone()),
            FromWire::Raft(_)
        ));
        let strict = Identity {
            cluster_id_strict: true,
            ..identity()
        };
        assert!(is_104(&request_from_wire(&strict, wire)));
    }
}

fn is_104(from_wire: &FromWire) -> bool {
    let code = match from_wire {
        FromWire::Refused(ApiResponse::Vote(response)) => response.error_code,
        FromWire::Refused(ApiResponse::BeginQuorumEpoch(response)) => response.error_code,
        FromWire::Refused(ApiResponse::EndQuorumEpoch(response)) => response.error_code,
        FromWire::Refused(ApiResponse::Fetch(response)) => response.error_code,
        FromWire::Refused(ApiResponse::FetchSnapshot(response)) => response.error_code,
        _ => return false,
    };
    code == ErrorCode::INCONSISTENT_CLUSTER_ID
}

/// Conformance 305. Checks that a Vote request gets a top-level INVALID_REQUEST error if it names
/// the wrong topic, two topics or none.
#[test]
fn request_for_another_topic_or_a_second_partition_is_malformed() {
    let identity = identity();
    let ApiRequest::Vote(wire) = request_to_wire(&identity, &peer(), &vote()) else {
        unreachable!()
    };
    let mut other = wire.clone();
    other.topics[0].topic_name = "else".into();
    let mut twice = wire.clone();
    twice.topics.push(twice.topics[0].clone());
    let mut none = wire;
    none.topics.clear();
    for request in [other, twice, none] {
        let refused = request_from_wire(&identity, ApiRequest::Vote(request));
        let FromWire::Refused(ApiResponse::Vote(response)) = refused else {
            panic!("not refused: {refused:?}")
        };
        assert_eq!(response.error_code, ErrorCode::INVALID_REQUEST);
    }
}

/// Conformance 195. Checks that a FetchSnapshot request for another topic gets
/// UNKNOWN_TOPIC_OR_PARTITION.
#[test]
fn snapshot_request_for_another_topic_gets_an_unknown_topic_error() {
    let wire = request_to_wire(&identity(), &peer(), &fetch_snapshot());
    let other = Identity {
        topic_name: "else".into(),
        ..identity()
    };
    let FromWire::Refused(refused) = request_from_wire(&other, wire) else {
        panic!("not refused")
    };
    let (response, _) = response_from_wire(refused).expect("an answer");
    assert_eq!(response.error(), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
}

#[test]
fn snapshot_chunk_round_trips_with_its_position_and_bytes() {
    let message = FetchSnapshotResponse {
        error: ErrorCode::NONE,
        leader: LeaderInfo {
            epoch: Epoch(5),
            leader_id: Some(2),
            endpoint: Some(peer().endpoint),
        },
        id: OffsetAndEpoch {
            offset: Offset(9),
            epoch: Epoch(4),
        },
        size: 1000,
        position: 77,
        bytes: 3,
    };
    let parts = vec![Bytes::from_static(b"ab"), Bytes::from_static(b"c")];
    let response = Response::FetchSnapshot(message.clone());
    let wire = response_to_wire(&identity(), 1, response, parts);
    let (back, bytes) = response_from_wire(wire).unwrap();
    assert_eq!(back, Response::FetchSnapshot(message));
    assert_eq!(&bytes[..], b"abc");
}

/// Conformance 306. Checks that a Fetch response, including the leader's address, is unchanged by
/// conversion to the wire format and back.
#[test]
fn fetch_response_round_trips_with_leader_divergence_and_records() {
    let message = FetchResponse {
        error: ErrorCode::NONE,
        leader: LeaderInfo {
            epoch: Epoch(5),
            leader_id: Some(2),
            endpoint: Some(Endpoint {
                host: "h".into(),
                port: 1,
            }),
        },
        high_watermark: Some(Offset(3)),
        log_start_offset: Offset(0),
        diverging: Some(OffsetAndEpoch {
            offset: Offset(2),
            epoch: Epoch(1),
        }),
        records_from: None,
        cleanup: Some(quorate_raft::CleanupProgress::new(
            Offset(0),
            Offset(2),
            Offset(1),
        )),
        lag: Some(Lag {
            leader_end: Offset(8),
            caught_up_ms_ago: Some(7),
        }),
        next_offset: Some(Offset(5)),
        snapshot: None,
    };
    let parts = vec![Bytes::from_static(b"ab"), Bytes::from_static(b"c")];
    let wire = response_to_wire(&identity(), 18, Response::Fetch(message.clone()), parts);
    let (back, records) = response_from_wire(wire).unwrap();
    assert_eq!(back, Response::Fetch(message));
    assert_eq!(&records[..], b"abc");
}

#[test]
fn fetch_tells_the_leader_whether_its_replica_has_readers() {
    use quorate_wire::fetch;

    for has_readers in [false, true] {
        let topic = fetch::FetchTopic {
            partitions: vec![fetch::FetchPartition::default()],
            ..Default::default()
        };
        let mut request = ApiRequest::Fetch(fetch::FetchRequest {
            topics: vec![topic],
            ..Default::default()
        });
        let stamp = quorate_raft::SenderMetadata {
            readable_log_version: 1,
            has_readers,
            ..Default::default()
        };
        set_request_compatibility_stamp(&mut request, Some(stamp));
        let received = request_compatibility_stamp(&request).expect("a stamp");
        assert_eq!(received.has_readers, has_readers);
    }
}
