//! Converts Raft requests to and from their wire format.

use super::Identity;
use quorate_raft::{
    BeginQuorumEpochRequest, CleanupReport, DirectoryId, DiskTrouble, EndQuorumEpochRequest,
    Endpoint, ErrorCode, FetchRequest, FetchSession, FetchSnapshotRequest, Holder, NodeId, Offset,
    OffsetAndEpoch, OffsetRange, Peer, ReplicaKey, Request, VoteRequest,
};
use quorate_wire::{
    ApiRequest, ApiResponse, LeaderEndpoint, Uuid, begin_quorum_epoch as begin,
    end_quorum_epoch as end, fetch, fetch_snapshot as snapshot, vote,
};

/// The cap on a replica's Fetch wait time. Kafka replicas request 500 ms.
const FETCH_WAIT_MAX_MS: i32 = 5_000;

/// The maximum record bytes in a response to a replica. A single batch is always sent whole.
const FETCH_BYTES_MAX: i32 = 8 * 1024 * 1024;

/// The maximum snapshot bytes in one response.
const SNAPSHOT_BYTES_MAX: i32 = 1024 * 1024;

/// The result of converting a protocol request for the Raft core.
#[derive(Debug, PartialEq)]
pub enum FromWire {
    /// A valid Raft request.
    Raft(Request),
    /// An invalid Raft request, with the error response to send.
    Refused(ApiResponse),
    /// Not a raft request.
    Other(ApiRequest),
}

/// Validates a protocol request and converts it for the Raft core.
#[must_use]
pub fn request_from_wire(identity: &Identity, request: ApiRequest) -> FromWire {
    match to_raft_request(identity, &request) {
        Some(Ok(request)) => FromWire::Raft(request),
        Some(Err(refusal)) => FromWire::Refused(*refusal),
        None => FromWire::Other(request),
    }
}

/// Converts a protocol request into a Raft request or an error response. Returns `None` if it is
/// not a Raft request.
#[inline]
#[must_use]
pub fn to_raft_request(
    identity: &Identity,
    request: &ApiRequest,
) -> Option<Result<Request, Box<ApiResponse>>> {
    let checked: Result<Request, Box<ApiResponse>> = match request {
        ApiRequest::Vote(request) => {
            vote_request_from_wire(identity, request).map_err(|error_code| {
                Box::new(
                    vote::VoteResponse {
                        error_code,
                        ..Default::default()
                    }
                    .into(),
                )
            })
        }
        ApiRequest::BeginQuorumEpoch(request) => begin_quorum_epoch_from_wire(identity, request)
            .map_err(|error_code| {
                Box::new(
                    begin::BeginQuorumEpochResponse {
                        error_code,
                        ..Default::default()
                    }
                    .into(),
                )
            }),
        ApiRequest::EndQuorumEpoch(request) => end_quorum_epoch_from_wire(identity, request)
            .map_err(|error_code| {
                Box::new(
                    end::EndQuorumEpochResponse {
                        error_code,
                        ..Default::default()
                    }
                    .into(),
                )
            }),
        ApiRequest::Fetch(request) if repairs(request) => {
            return None;
        }
        ApiRequest::Fetch(request) => {
            fetch_request_from_wire(identity, request).map_err(|error_code| {
                Box::new(
                    fetch::FetchResponse {
                        error_code,
                        ..Default::default()
                    }
                    .into(),
                )
            })
        }
        ApiRequest::FetchSnapshot(request) => {
            snapshot_request_from_wire(identity, request).map_err(Box::new)
        }
        _ => return None,
    };
    Some(checked)
}

#[inline(never)]
fn vote_request_from_wire(
    identity: &Identity,
    request: &vote::VoteRequest,
) -> Result<Request, ErrorCode> {
    let topics = request.topics.iter();
    let partition = identity.validate_single_partition(
        request.cluster_id.as_deref(),
        topics.map(|topic| (topic.topic_name.as_str(), &topic.partitions[..])),
        |partition| partition.partition_index,
    )?;
    Ok(Request::Vote(VoteRequest {
        voter: voter_key(request.voter_id, partition.voter_directory_id),
        epoch: partition.replica_epoch,
        replica: ReplicaKey::new(partition.replica_id, partition.replica_directory_id),
        last: OffsetAndEpoch::new(partition.last_offset, partition.last_offset_epoch),
        pre_vote: partition.pre_vote,
    }))
}

#[inline(never)]
fn begin_quorum_epoch_from_wire(
    identity: &Identity,
    request: &begin::BeginQuorumEpochRequest,
) -> Result<Request, ErrorCode> {
    let topics = request.topics.iter();
    let partition = identity.validate_single_partition(
        request.cluster_id.as_deref(),
        topics.map(|topic| (topic.topic_name.as_str(), &topic.partitions[..])),
        |partition| partition.partition_index,
    )?;
    Ok(Request::BeginQuorumEpoch(BeginQuorumEpochRequest {
        voter: voter_key(request.voter_id, partition.voter_directory_id),
        leader_id: partition.leader_id,
        epoch: partition.leader_epoch,
        endpoint: leader_endpoint(identity, &request.leader_endpoints),
        holders: request
            .holders
            .iter()
            .map(voter_process_from_wire)
            .collect(),
    }))
}

#[inline(never)]
fn end_quorum_epoch_from_wire(
    identity: &Identity,
    request: &end::EndQuorumEpochRequest,
) -> Result<Request, ErrorCode> {
    let topics = request.topics.iter();
    let partition = identity.validate_single_partition(
        request.cluster_id.as_deref(),
        topics.map(|topic| (topic.topic_name.as_str(), &topic.partitions[..])),
        |partition| partition.partition_index,
    )?;
    let candidates = partition
        .preferred_candidates
        .iter()
        .map(|candidate| ReplicaKey::new(candidate.candidate_id, candidate.candidate_directory_id));
    let successors = partition
        .preferred_successors
        .iter()
        .map(|id| ReplicaKey::of(*id));
    Ok(Request::EndQuorumEpoch(EndQuorumEpochRequest {
        leader_id: partition.leader_id,
        epoch: partition.leader_epoch,
        preferred_candidates: candidates.chain(successors).collect(),
        endpoint: leader_endpoint(identity, &request.leader_endpoints),
        has_slow_disk: request.has_slow_disk,
    }))
}

/// Returns whether a Fetch requests records to repair a damaged log.
#[must_use]
pub fn repairs(request: &fetch::FetchRequest) -> bool {
    let mut partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.any(|partition| partition.is_repair)
}

/// Builds a Fetch that asks any voter for committed records starting at `from`, to repair a damaged
/// log.
#[must_use]
pub fn repair_request(identity: &Identity, from: Offset) -> ApiRequest {
    const BYTES: i32 = 1024 * 1024;
    fetch::FetchRequest {
        cluster_id: identity.known_cluster_id().map(str::to_owned),
        max_bytes: BYTES,
        topics: vec![fetch::FetchTopic {
            topic: identity.topic_name.clone(),
            topic_id: Uuid(identity.topic_id),
            partitions: vec![fetch::FetchPartition {
                fetch_offset: from,
                partition_max_bytes: BYTES,
                is_repair: true,
                ..Default::default()
            }],
        }],
        ..Default::default()
    }
    .into()
}

#[inline]
fn fetch_request_from_wire(
    identity: &Identity,
    request: &fetch::FetchRequest,
) -> Result<Request, ErrorCode> {
    if identity.rejects_cluster_id(request.cluster_id.as_deref()) {
        return Err(ErrorCode::INCONSISTENT_CLUSTER_ID);
    }
    let [topic] = &request.topics[..] else {
        return Err(ErrorCode::INVALID_REQUEST);
    };
    let [partition] = &topic.partitions[..] else {
        return Err(ErrorCode::INVALID_REQUEST);
    };
    // As in Kafka the id decides, so versions that carry only a name are refused.
    if topic.topic_id != Uuid(identity.topic_id) || partition.partition != 0 {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    // Before version 15 the id stands in a field of its own.
    let id = request.replica_state.replica_id.max(request.replica_id);
    let high_watermark =
        (partition.high_watermark != Offset(i64::MAX)).then_some(partition.high_watermark);
    Ok(Request::Fetch(FetchRequest {
        replica: ReplicaKey::new(id, partition.replica_directory_id),
        current_leader_epoch: partition.current_leader_epoch,
        fetch_offset: partition.fetch_offset,
        last_fetched_epoch: partition.last_fetched_epoch,
        max_wait_ms: request.max_wait_ms.min(FETCH_WAIT_MAX_MS),
        max_bytes: request.max_bytes.min(FETCH_BYTES_MAX),
        high_watermark,
        wants_lag: partition.wants_lag,
        cleanup: (partition.compacted_end.0 >= 0).then(|| {
            let mut report = CleanupReport::new(partition.wall_ms, partition.compacted_end);
            report.removed_end = Some(partition.log_start_offset).filter(|end| end.0 != -1);
            report
        }),
        session: (partition.pipeline_session != 0).then_some(FetchSession {
            id: partition.pipeline_session,
            answers: partition.session_answers.unsigned_abs(),
        }),
        trouble: DiskTrouble {
            is_full: partition.is_disk_full,
            damaged: offset_range_from_wire(partition.damaged_from, partition.damaged_end),
        },
        connection: 0,
    }))
}

#[inline(never)]
fn snapshot_request_from_wire(
    identity: &Identity,
    request: &snapshot::FetchSnapshotRequest,
) -> Result<Request, ApiResponse> {
    let refuse = |error_code| {
        let response = snapshot::FetchSnapshotResponse {
            error_code,
            ..Default::default()
        };
        Err(response.into())
    };
    if identity.rejects_cluster_id(request.cluster_id.as_deref()) {
        return refuse(ErrorCode::INCONSISTENT_CLUSTER_ID);
    }
    let [topic] = &request.topics[..] else {
        return refuse(ErrorCode::INVALID_REQUEST);
    };
    let [partition] = &topic.partitions[..] else {
        return refuse(ErrorCode::INVALID_REQUEST);
    };
    if topic.name != identity.topic_name || partition.partition != 0 {
        let unknown = snapshot::FetchSnapshotPartitionResponse {
            index: partition.partition,
            error_code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            snapshot_id: partition.snapshot_id.clone(),
            ..Default::default()
        };
        let response = snapshot::FetchSnapshotResponse {
            topics: vec![snapshot::FetchSnapshotTopicResponse {
                name: topic.name.clone(),
                partitions: vec![unknown],
            }],
            ..Default::default()
        };
        return Err(response.into());
    }
    Ok(Request::FetchSnapshot(FetchSnapshotRequest {
        replica: ReplicaKey::new(request.replica_id, partition.replica_directory_id),
        current_leader_epoch: partition.current_leader_epoch,
        id: OffsetAndEpoch::new(
            partition.snapshot_id.end_offset,
            partition.snapshot_id.epoch,
        ),
        position: partition.position,
        max_bytes: request.max_bytes.clamp(1, SNAPSHOT_BYTES_MAX),
        connection: 0,
    }))
}

/// Stores in a Fetch request how many microseconds this replica spent processing the previously
/// fetched records.
pub fn say_worked(request: &mut ApiRequest, us: u64) {
    if let ApiRequest::Fetch(fetch) = request {
        let mut partitions = fetch
            .topics
            .iter_mut()
            .flat_map(|topic| &mut topic.partitions);
        if let Some(partition) = partitions.next() {
            partition.worked_us = i32::try_from(us).unwrap_or(-1);
        }
    }
}

/// Returns the follower's processing time from a Fetch, as set by [`say_worked`].
#[must_use]
pub fn worked_us(request: &ApiRequest) -> Option<u64> {
    let ApiRequest::Fetch(fetch) = request else {
        return None;
    };
    let partition = fetch.topics.first()?.partitions.first()?;
    u64::try_from(partition.worked_us).ok()
}

fn voter_key(id: NodeId, directory_id: DirectoryId) -> Option<ReplicaKey> {
    (id >= 0).then_some(ReplicaKey { id, directory_id })
}

/// Returns the leader's endpoint for the default listener, or else its first endpoint.
fn leader_endpoint(identity: &Identity, endpoints: &[LeaderEndpoint]) -> Option<Endpoint> {
    let named = endpoints
        .iter()
        .find(|endpoint| endpoint.name.eq_ignore_ascii_case(&identity.listener_name));
    let endpoint = named.or(endpoints.first())?;
    Some(Endpoint::new(&endpoint.host, endpoint.port))
}

/// Converts a Raft request for `peer` to its wire format.
#[must_use]
pub fn request_to_wire(identity: &Identity, peer: &Peer, request: &Request) -> ApiRequest {
    let cluster_id = identity.known_cluster_id().map(str::to_owned);
    let topic_name = identity.topic_name.clone();
    let voter_directory_id = match request {
        Request::Vote(request) => request.voter,
        Request::BeginQuorumEpoch(request) => request.voter,
        Request::EndQuorumEpoch(_) | Request::Fetch(_) | Request::FetchSnapshot(_) => None,
    };
    let voter_directory_id = voter_directory_id
        .unwrap_or(ReplicaKey::of(peer.id))
        .directory_id;
    match request {
        Request::Vote(request) => ApiRequest::Vote(vote::VoteRequest {
            cluster_id,
            voter_id: peer.id,
            topics: vec![vote::VoteTopic {
                topic_name,
                partitions: vec![vote::VotePartition {
                    partition_index: 0,
                    replica_epoch: request.epoch,
                    replica_id: request.replica.id,
                    replica_directory_id: request.replica.directory_id,
                    voter_directory_id,
                    last_offset_epoch: request.last.epoch,
                    last_offset: request.last.offset,
                    pre_vote: request.pre_vote,
                }],
            }],
            ..Default::default()
        }),
        Request::BeginQuorumEpoch(request) => {
            ApiRequest::BeginQuorumEpoch(begin::BeginQuorumEpochRequest {
                cluster_id,
                voter_id: peer.id,
                topics: vec![begin::BeginQuorumEpochTopic {
                    topic_name,
                    partitions: vec![begin::BeginQuorumEpochPartition {
                        partition_index: 0,
                        voter_directory_id,
                        leader_id: request.leader_id,
                        leader_epoch: request.epoch,
                    }],
                }],
                leader_endpoints: leader_endpoint_to_wire(identity, request.endpoint.as_ref()),
                holders: request.holders.iter().map(voter_process_to_wire).collect(),
                ..Default::default()
            })
        }
        Request::EndQuorumEpoch(request) => {
            let candidates = &request.preferred_candidates;
            ApiRequest::EndQuorumEpoch(end::EndQuorumEpochRequest {
                cluster_id,
                topics: vec![end::EndQuorumEpochTopic {
                    topic_name,
                    partitions: vec![end::EndQuorumEpochPartition {
                        partition_index: 0,
                        leader_id: request.leader_id,
                        leader_epoch: request.epoch,
                        preferred_successors: candidates.iter().map(|key| key.id).collect(),
                        preferred_candidates: candidates
                            .iter()
                            .map(|key| end::PreferredCandidate {
                                candidate_id: key.id,
                                candidate_directory_id: key.directory_id,
                            })
                            .collect(),
                    }],
                }],
                leader_endpoints: leader_endpoint_to_wire(identity, request.endpoint.as_ref()),
                has_slow_disk: request.has_slow_disk,
                ..Default::default()
            })
        }
        Request::Fetch(request) => ApiRequest::Fetch(fetch_to_wire(identity, request)),
        Request::FetchSnapshot(request) => {
            ApiRequest::FetchSnapshot(snapshot::FetchSnapshotRequest {
                cluster_id,
                replica_id: request.replica.id,
                max_bytes: request.max_bytes,
                topics: vec![snapshot::FetchSnapshotTopic {
                    name: topic_name,
                    partitions: vec![snapshot::FetchSnapshotPartition {
                        partition: 0,
                        current_leader_epoch: request.current_leader_epoch,
                        snapshot_id: fetch::SnapshotId {
                            end_offset: request.id.offset,
                            epoch: request.id.epoch,
                        },
                        position: request.position,
                        replica_directory_id: request.replica.directory_id,
                    }],
                }],
                ..Default::default()
            })
        }
    }
}

fn voter_process_to_wire(holder: &Holder) -> begin::VoterHolder {
    begin::VoterHolder {
        voter_id: holder.id,
        voter_directory_id: holder.directory_id,
        start_id: holder.start.cast_signed(),
    }
}

fn voter_process_from_wire(holder: &begin::VoterHolder) -> Holder {
    Holder {
        id: holder.voter_id,
        directory_id: holder.voter_directory_id,
        start: holder.start_id.cast_unsigned(),
    }
}

fn leader_endpoint_to_wire(
    identity: &Identity,
    endpoint: Option<&Endpoint>,
) -> Vec<LeaderEndpoint> {
    endpoint
        .map(|endpoint| LeaderEndpoint {
            name: identity.listener_name.clone(),
            host: endpoint.host.to_string(),
            port: endpoint.port,
        })
        .into_iter()
        .collect()
}

/// Converts two wire offsets to a range, or `None` if they are unset (-1) or the range is empty.
fn offset_range_from_wire(first: Offset, end: Offset) -> Option<OffsetRange> {
    (first >= Offset(0) && end > first).then_some(OffsetRange { first, end })
}

/// Converts a range to two wire offsets, both -1 for `None`.
fn offset_range_to_wire(range: Option<OffsetRange>) -> (Offset, Offset) {
    range.map_or((Offset(-1), Offset(-1)), |range| (range.first, range.end))
}

fn fetch_to_wire(identity: &Identity, request: &FetchRequest) -> fetch::FetchRequest {
    let damaged = offset_range_to_wire(request.trouble.damaged);
    fetch::FetchRequest {
        cluster_id: identity.known_cluster_id().map(str::to_owned),
        replica_state: fetch::ReplicaState {
            replica_id: request.replica.id,
            replica_epoch: -1,
        },
        max_wait_ms: request.max_wait_ms,
        max_bytes: request.max_bytes,
        topics: vec![fetch::FetchTopic {
            topic: identity.topic_name.clone(),
            topic_id: Uuid(identity.topic_id),
            partitions: vec![fetch::FetchPartition {
                partition: 0,
                current_leader_epoch: request.current_leader_epoch,
                fetch_offset: request.fetch_offset,
                last_fetched_epoch: request.last_fetched_epoch,
                replica_directory_id: request.replica.directory_id,
                high_watermark: request.high_watermark.unwrap_or(Offset(i64::MAX)),
                wants_lag: request.wants_lag,
                log_start_offset: request
                    .cleanup
                    .and_then(|said| said.removed_end)
                    .unwrap_or(Offset(-1)),
                wall_ms: request.cleanup.map_or(0, |said| said.wall_ms),
                compacted_end: request
                    .cleanup
                    .map_or(Offset(-1), |said| said.compacted_end),
                pipeline_session: request.session.map_or(0, |session| session.id),
                session_answers: request
                    .session
                    .map_or(0, |session| session.answers.cast_signed()),
                is_disk_full: request.trouble.is_full,
                damaged_from: damaged.0,
                damaged_end: damaged.1,
                ..Default::default()
            }],
        }],
        ..Default::default()
    }
}
