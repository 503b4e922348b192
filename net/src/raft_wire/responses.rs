//! Converts Raft responses to and from their wire format.

use super::Identity;
use bytes::Bytes;
use quorate_raft::{
    CleanupProgress, Endpoint, Epoch, EpochResponse, ErrorCode, FetchResponse,
    FetchSnapshotResponse, Lag, LeaderInfo, NodeId, Offset, OffsetAndEpoch, Response, VoteResponse,
};
use quorate_wire::{
    ApiResponse, BrokerEndpoint, LeaderIdAndEpoch, NodeEndpoint, Uuid, begin_quorum_epoch as begin,
    end_quorum_epoch as end, fetch, fetch_snapshot as snapshot, vote,
};

/// Converts a protocol response into a Raft response and its record or snapshot bytes.
///
/// Returns `None` if it is not a Raft response or is malformed. A well-formed response has a
/// top-level error or exactly one partition.
#[must_use]
pub fn response_from_wire(mut response: ApiResponse) -> Option<(Response, Bytes)> {
    take_raft_response(&mut response, &mut None)
}

/// Like [`response_from_wire`], but moves only the payload out of `response`. `named` caches the
/// leader's endpoint between calls.
#[inline]
pub fn take_raft_response(
    response: &mut ApiResponse,
    named: &mut Option<Endpoint>,
) -> Option<(Response, Bytes)> {
    match response {
        ApiResponse::Vote(response) => vote_response_from_wire(response).map(with_empty_payload),
        ApiResponse::BeginQuorumEpoch(response) => {
            let one = exactly_one(response.topics.iter().flat_map(|topic| &topic.partitions));
            let one = one.map(|one| (one.error_code, one.leader_id, one.leader_epoch));
            epoch_response_from_wire(response.error_code, one, &response.node_endpoints)
                .map(Response::BeginQuorumEpoch)
                .map(with_empty_payload)
        }
        ApiResponse::EndQuorumEpoch(response) => {
            let one = exactly_one(response.topics.iter().flat_map(|topic| &topic.partitions));
            let one = one.map(|one| (one.error_code, one.leader_id, one.leader_epoch));
            epoch_response_from_wire(response.error_code, one, &response.node_endpoints)
                .map(Response::EndQuorumEpoch)
                .map(with_empty_payload)
        }
        ApiResponse::Fetch(response) => fetch_response_from_wire(response, named),
        ApiResponse::FetchSnapshot(response) => snapshot_response_from_wire(response),
        _ => None,
    }
}

fn with_empty_payload(response: Response) -> (Response, Bytes) {
    (response, Bytes::new())
}

fn exactly_one<T>(mut of: impl Iterator<Item = T>) -> Option<T> {
    let first = of.next();
    if of.next().is_some() { None } else { first }
}

fn vote_response_from_wire(response: &vote::VoteResponse) -> Option<Response> {
    if !response.error_code.is_none() {
        return Some(Response::Vote(VoteResponse {
            error: response.error_code,
            leader: LeaderInfo::default(),
            granted: false,
        }));
    }
    let one = exactly_one(response.topics.iter().flat_map(|topic| &topic.partitions))?;
    Some(Response::Vote(VoteResponse {
        error: one.error_code,
        leader: leader_info(one.leader_id, one.leader_epoch, &response.node_endpoints),
        granted: one.vote_granted,
    }))
}

fn epoch_response_from_wire(
    error: ErrorCode,
    partition: Option<(ErrorCode, NodeId, Epoch)>,
    endpoints: &[NodeEndpoint],
) -> Option<EpochResponse> {
    if !error.is_none() {
        return Some(EpochResponse {
            error,
            leader: LeaderInfo::default(),
        });
    }
    let (error, leader_id, epoch) = partition?;
    Some(EpochResponse {
        error,
        leader: leader_info(leader_id, epoch, endpoints),
    })
}

fn leader_info(leader_id: NodeId, epoch: Epoch, endpoints: &[NodeEndpoint]) -> LeaderInfo {
    let endpoint = endpoints
        .iter()
        .find(|endpoint| endpoint.node_id == leader_id);
    LeaderInfo {
        epoch,
        leader_id: (leader_id >= 0).then_some(leader_id),
        endpoint: endpoint.map(|endpoint| Endpoint::new(&endpoint.host, endpoint.port)),
    }
}

#[inline]
fn fetch_response_from_wire(
    response: &mut fetch::FetchResponse,
    named: &mut Option<Endpoint>,
) -> Option<(Response, Bytes)> {
    if !response.error_code.is_none() {
        return Some(with_empty_payload(Response::Fetch(FetchResponse {
            error: response.error_code,
            leader: LeaderInfo::default(),
            high_watermark: None,
            log_start_offset: Offset(0),
            diverging: None,
            records_from: None,
            cleanup: None,
            lag: None,
            next_offset: None,
            snapshot: None,
        })));
    }
    let partition = exactly_one(
        response
            .responses
            .iter_mut()
            .flat_map(|topic| &mut topic.partitions),
    )?;
    let leader = &partition.current_leader;
    let endpoint = response
        .node_endpoints
        .iter()
        .find(|endpoint| endpoint.node_id == leader.leader_id)
        .and_then(|endpoint| {
            let port = u16::try_from(endpoint.port).ok()?;
            named.take_if(|named| *named.host != endpoint.host || named.port != port);
            Some(
                named
                    .get_or_insert_with(|| Endpoint::new(&endpoint.host, port))
                    .clone(),
            )
        });
    let diverging = &partition.diverging_epoch;
    let named = &partition.snapshot_id;
    let report = partition.replica_report();
    let message = FetchResponse {
        error: partition.error_code,
        leader: LeaderInfo {
            epoch: leader.leader_epoch,
            leader_id: (leader.leader_id >= 0).then_some(leader.leader_id),
            endpoint,
        },
        high_watermark: (partition.high_watermark.0 >= 0).then_some(partition.high_watermark),
        log_start_offset: partition.log_start_offset,
        diverging: (diverging.epoch.0 >= 0)
            .then_some(OffsetAndEpoch::new(diverging.end_offset, diverging.epoch)),
        records_from: None,
        cleanup: report.cleanup.map(|cleanup| {
            CleanupProgress::new(
                cleanup.earliest,
                cleanup.compacted_end,
                cleanup.tombstones_end,
            )
        }),
        lag: report.lag.map(|lag| Lag {
            leader_end: lag.leader_end,
            caught_up_ms_ago: lag.caught_up_ms_ago,
        }),
        next_offset: (partition.next_offset.0 >= 0).then_some(partition.next_offset),
        // A partly set ID is passed on as an invalid snapshot ID, not treated as absent.
        snapshot: (named.end_offset.0 >= 0 || named.epoch.0 >= 0)
            .then_some(OffsetAndEpoch::new(named.end_offset, named.epoch)),
    };
    let records = concat_buffers(&mut partition.records);
    Some((Response::Fetch(message), records))
}

fn concat_buffers(parts: &mut Vec<Bytes>) -> Bytes {
    match parts.len() {
        ..2 => parts.pop().unwrap_or_default(),
        _ => parts.concat().into(),
    }
}

fn snapshot_response_from_wire(
    response: &mut snapshot::FetchSnapshotResponse,
) -> Option<(Response, Bytes)> {
    if !response.error_code.is_none() {
        return Some(with_empty_payload(Response::FetchSnapshot(
            FetchSnapshotResponse {
                error: response.error_code,
                leader: LeaderInfo::default(),
                id: OffsetAndEpoch::default(),
                size: 0,
                position: 0,
                bytes: 0,
            },
        )));
    }
    let partition = exactly_one(
        response
            .topics
            .iter_mut()
            .flat_map(|topic| &mut topic.partitions),
    )?;
    let leader = &partition.current_leader;
    let bytes = concat_buffers(&mut partition.unaligned_records);
    let message = FetchSnapshotResponse {
        error: partition.error_code,
        leader: leader_info(
            leader.leader_id,
            leader.leader_epoch,
            &response.node_endpoints,
        ),
        id: OffsetAndEpoch::new(
            partition.snapshot_id.end_offset,
            partition.snapshot_id.epoch,
        ),
        size: u64::try_from(partition.size).unwrap_or(0),
        position: partition.position,
        bytes: bytes.len() as u64,
    };
    Some((Response::FetchSnapshot(message), bytes))
}

/// Converts a Raft response and its payload `records` to the wire format.
///
/// `version` is the request's version. As in Kafka, Fetch responses include the leader's endpoint
/// from version 17.
#[must_use]
pub fn response_to_wire(
    identity: &Identity,
    version: i16,
    response: Response,
    records: Vec<Bytes>,
) -> ApiResponse {
    let topic_name = identity.topic_name.clone();
    match response {
        Response::Vote(response) => ApiResponse::Vote(vote::VoteResponse {
            error_code: ErrorCode::NONE,
            topics: vec![vote::VoteTopicResponse {
                topic_name,
                partitions: vec![vote::VotePartitionResponse {
                    partition_index: 0,
                    error_code: response.error,
                    leader_id: response.leader.leader_id.unwrap_or(-1),
                    leader_epoch: response.leader.epoch,
                    vote_granted: response.granted,
                }],
            }],
            node_endpoints: leader_endpoint_to_wire(&response.leader),
            ..Default::default()
        }),
        Response::BeginQuorumEpoch(response) => {
            ApiResponse::BeginQuorumEpoch(begin::BeginQuorumEpochResponse {
                error_code: ErrorCode::NONE,
                topics: vec![begin::BeginQuorumEpochTopicResponse {
                    topic_name,
                    partitions: vec![begin::BeginQuorumEpochPartitionResponse {
                        partition_index: 0,
                        error_code: response.error,
                        leader_id: response.leader.leader_id.unwrap_or(-1),
                        leader_epoch: response.leader.epoch,
                    }],
                }],
                node_endpoints: leader_endpoint_to_wire(&response.leader),
                ..Default::default()
            })
        }
        Response::EndQuorumEpoch(response) => {
            ApiResponse::EndQuorumEpoch(end::EndQuorumEpochResponse {
                error_code: ErrorCode::NONE,
                topics: vec![end::EndQuorumEpochTopicResponse {
                    topic_name,
                    partitions: vec![end::EndQuorumEpochPartitionResponse {
                        partition_index: 0,
                        error_code: response.error,
                        leader_id: response.leader.leader_id.unwrap_or(-1),
                        leader_epoch: response.leader.epoch,
                    }],
                }],
                node_endpoints: leader_endpoint_to_wire(&response.leader),
                ..Default::default()
            })
        }
        Response::Fetch(response) => {
            ApiResponse::Fetch(fetch_response_to_wire(identity, version, response, records))
        }
        Response::FetchSnapshot(response) => {
            ApiResponse::FetchSnapshot(snapshot_response_to_wire(topic_name, &response, records))
        }
    }
}

fn snapshot_response_to_wire(
    topic_name: String,
    response: &FetchSnapshotResponse,
    bytes: Vec<Bytes>,
) -> snapshot::FetchSnapshotResponse {
    snapshot::FetchSnapshotResponse {
        topics: vec![snapshot::FetchSnapshotTopicResponse {
            name: topic_name,
            partitions: vec![snapshot::FetchSnapshotPartitionResponse {
                index: 0,
                error_code: response.error,
                snapshot_id: fetch::SnapshotId {
                    end_offset: response.id.offset,
                    epoch: response.id.epoch,
                },
                current_leader: snapshot::SnapshotLeader {
                    leader_id: response.leader.leader_id.unwrap_or(-1),
                    leader_epoch: response.leader.epoch,
                },
                size: response.size.cast_signed(),
                position: response.position,
                unaligned_records: bytes,
            }],
        }],
        node_endpoints: leader_endpoint_to_wire(&response.leader),
        ..Default::default()
    }
}

fn leader_endpoint_to_wire(leader: &LeaderInfo) -> Vec<NodeEndpoint> {
    let endpoint = leader.leader_id.zip(leader.endpoint.as_ref());
    let endpoint = endpoint.map(|(node_id, endpoint)| NodeEndpoint {
        node_id,
        host: endpoint.host.to_string(),
        port: endpoint.port,
    });
    endpoint.into_iter().collect()
}

fn fetch_response_to_wire(
    identity: &Identity,
    version: i16,
    response: FetchResponse,
    records: Vec<Bytes>,
) -> fetch::FetchResponse {
    let diverging = response
        .diverging
        .map_or_else(Default::default, |diverging| fetch::EpochEndOffset {
            epoch: diverging.epoch,
            end_offset: diverging.offset,
        });
    let report = fetch::ReplicaReport {
        cleanup: response.cleanup.map(|cleanup| fetch::LeaderCleanup {
            earliest: cleanup.earliest,
            compacted_end: cleanup.compacted_end,
            tombstones_end: cleanup.tombstones_end,
        }),
        lag: response.lag.map(|lag| fetch::ObserverLag {
            leader_end: lag.leader_end,
            caught_up_ms_ago: lag.caught_up_ms_ago,
        }),
    };
    let leader = &response.leader;
    let endpoint = leader
        .leader_id
        .zip(leader.endpoint.as_ref())
        .filter(|_| version >= 17);
    let endpoint = endpoint.map(|(node_id, endpoint)| BrokerEndpoint {
        node_id,
        host: String::from(&*endpoint.host),
        port: i32::from(endpoint.port),
        rack: None,
    });
    let snapshot = response.snapshot;
    let partition = fetch::FetchPartitionResponse {
        partition_index: 0,
        error_code: response.error,
        high_watermark: response.high_watermark.unwrap_or(Offset(-1)),
        log_start_offset: response.log_start_offset,
        diverging_epoch: diverging,
        current_leader: LeaderIdAndEpoch {
            leader_id: leader.leader_id.unwrap_or(-1),
            leader_epoch: leader.epoch,
        },
        next_offset: response.next_offset.unwrap_or(Offset(-1)),
        snapshot_id: snapshot.map_or_else(Default::default, |id| fetch::SnapshotId {
            end_offset: id.offset,
            epoch: id.epoch,
        }),
        records,
        ..Default::default()
    };
    fetch::FetchResponse {
        responses: vec![fetch::FetchTopicResponse {
            topic: identity.topic_name.clone(),
            topic_id: Uuid(identity.topic_id),
            partitions: vec![partition.with_replica_report(report)],
        }],
        node_endpoints: endpoint.into_iter().collect(),
        ..Default::default()
    }
}
