//! Completes the response to a consumer's Fetch with its offsets, its error and a leader hint.

use super::continuity;
use crate::client_service::broker::Broker;
use crate::client_service::known_errors::error_for_version;
use crate::client_service::reader::ConsumerFetch;
use crate::client_service::replica_reads::FetchSource;
use crate::replica::Replica;
use crate::work::response::Answer;
use quorate_net::connection_set::Origin;
use quorate_raft::{ErrorCode, Offset};
use quorate_wire::fetch::FetchResponse;
use quorate_wire::{ApiKey, ApiResponse};

/// Builds the response for a Fetch that ends without new records. `error` may be `NONE`.
pub(super) fn fetch_error_response(
    broker: &Broker,
    replica: &Replica,
    mut reader: ConsumerFetch,
    error: ErrorCode,
) -> Answer {
    let is_replica = matches!(
        reader.source(broker, replica),
        Some(FetchSource::Replica { .. })
    );
    let is_ahead = Some(reader.requested_offset) > replica.raft().high_watermark();
    let error = match error {
        ErrorCode::OFFSET_OUT_OF_RANGE if is_replica => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        // The offset may not exist, so the reader must not wait here for ever.
        ErrorCode::NONE if is_replica && is_ahead => ErrorCode::OFFSET_NOT_AVAILABLE,
        error => error,
    };
    let origin = reader.requester.origin;
    // Report the filter's progress first. The client's next Fetch gets the error.
    if !reader.has_skipped_records() {
        reader.partition_mut().error_code = error_for_version(ApiKey::Fetch, origin.version, error);
        if !error.is_none() && reader.replica_limit.is_some() {
            let (partition, node) = (reader.partition_mut(), broker.fallback_read_node());
            partition.preferred_read_replica = node.unwrap_or(-1);
            // kafka-python reads that field only in a response without an error.
            if node.is_some() && origin.slot.is_kafka_python() {
                partition.error_code = ErrorCode::NONE;
            }
        }
    }
    fill_response_offsets(broker, replica, &mut reader);
    add_leader_hint_to_fetch(broker, replica, origin, &mut reader.response);
    reader
        .requester
        .to_client_response(ApiResponse::Fetch(reader.response))
}

/// Adds the current leader to a Fetch response that has a stale-leader error.
///
/// As in Kafka, this is skipped before version 16, which introduced the leader's address.
/// kafka-python stalls on the id of a node that it does not know.
pub(super) fn add_leader_hint_to_fetch(
    broker: &Broker,
    replica: &Replica,
    origin: Origin,
    response: &mut FetchResponse,
) {
    if origin.version < 16 {
        return;
    }
    let leader = &replica.raft().leader_for_clients();
    let mut named = false;
    for partition in response
        .responses
        .iter_mut()
        .flat_map(|topic| &mut topic.partitions)
    {
        let stale = matches!(
            partition.error_code,
            ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::FENCED_LEADER_EPOCH
        );
        if stale {
            partition.current_leader = broker.leader_id_and_epoch(leader);
            named = true;
        }
    }
    if named {
        response.node_endpoints = broker.leader_endpoints(origin, leader);
    }
}

/// Builds the response for a Fetch that stops waiting without any records.
pub(super) fn empty_response(broker: &Broker, replica: &Replica, reader: ConsumerFetch) -> Answer {
    let error = match replica.raft().high_watermark() {
        // The response would replace the reader's seen end without a comparison.
        Some(_) if reader.unverified_end.is_some() => ErrorCode::OFFSET_NOT_AVAILABLE,
        Some(_) if reader.source(broker, replica).is_some() => ErrorCode::NONE,
        Some(_) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        None => ErrorCode::OFFSET_NOT_AVAILABLE,
    };
    fetch_error_response(broker, replica, reader, error)
}

/// Sets the start and the end of the log in the response, and the lag if this node is a replica.
pub(super) fn fill_response_offsets(
    broker: &Broker,
    replica: &Replica,
    reader: &mut ConsumerFetch,
) {
    let source = reader.source(broker, replica);
    let end = match source.and(reader.readable_end_offset(replica)) {
        // Only hidden batches follow. The client must not expect more.
        Some(end) if end == reader.response_start_offset => Some(reader.requested_offset),
        end => end,
    };
    let lag_ms = match source {
        Some(FetchSource::Replica { behind_ms }) => Some(behind_ms),
        // The node has stopped serving since the read, so the reader must not count on it.
        None if reader.replica_limit.is_some() => replica.raft().behind_ms(broker.lease_checked_at),
        _ => None,
    };
    if reader.wants_committed_end {
        continuity::report_committed_end(replica, reader.partition_mut());
    }
    let is_kafka_python = reader.requester.origin.slot.is_kafka_python();
    let partition = reader.partition_mut();
    if let Some(lag_ms) = lag_ms {
        partition.report_replica_lag(lag_ms);
        // kafka-python goes back to the leader after each response that names no replica.
        if is_kafka_python && partition.preferred_read_replica < 0 {
            partition.preferred_read_replica = broker.identity.node_id;
        }
    }
    let earliest = replica.earliest_offset();
    partition.log_start_offset = end.map_or(earliest, |end| end.min(earliest));
    let end = end.unwrap_or(Offset(-1));
    (partition.high_watermark, partition.last_stable_offset) = (end, end);
}
