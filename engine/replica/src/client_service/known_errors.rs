//! Errors as clients of older versions know them. What a client does not know it takes for a fault
//! of its own; Kafka tells such clients to look for the leader as well.
//!
//! One client needs other errors than the rest, see [`tell_kafka_python`].

use super::final_errors::{is_promise, is_retriable};
use quorate_raft::ErrorCode;
use quorate_wire::ApiKey;
use quorate_wire::produce::ProducePartitionResponse;

/// What a client that speaks `version` of `api` is told for `error`.
pub(super) fn known_error(api: ApiKey, version: i16, error: ErrorCode) -> ErrorCode {
    let (since, before) = match (api, error) {
        // KIP-112
        (ApiKey::Produce, ErrorCode::KAFKA_STORAGE_ERROR) => (4, ErrorCode::NOT_LEADER_OR_FOLLOWER),
        (ApiKey::Fetch, ErrorCode::KAFKA_STORAGE_ERROR) => (6, ErrorCode::NOT_LEADER_OR_FOLLOWER),
        // KIP-207
        (ApiKey::Fetch, ErrorCode::OFFSET_NOT_AVAILABLE) => (11, ErrorCode::NOT_LEADER_OR_FOLLOWER),
        (ApiKey::ListOffsets, ErrorCode::OFFSET_NOT_AVAILABLE) => {
            (5, ErrorCode::LEADER_NOT_AVAILABLE)
        }
        _ => return error,
    };
    if version < since { before } else { error }
}

/// Kafka's UNKNOWN_PRODUCER_ID.
const UNKNOWN_PRODUCER_ID: ErrorCode = ErrorCode(59);

/// Changes the refusal of a batch of `count` records for an idempotent producer of kafka-python.
/// That producer ends for good after most final errors. After UNKNOWN_PRODUCER_ID it fails the
/// batch and continues. The message names the real error.
pub(super) fn tell_kafka_python(partition: &mut ProducePartitionResponse, count: i32) {
    let error = partition.error_code;
    let continues = match error {
        ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER | ErrorCode::INVALID_PRODUCER_EPOCH => true,
        // It splits the batch.
        ErrorCode::MESSAGE_TOO_LARGE => count > 1,
        _ => is_promise(error) || is_retriable(error),
    };
    if !continues {
        let message = partition.error_message.take().unwrap_or_default();
        partition.error_message = Some(format!("{}: {message}", error.name()));
        partition.error_code = UNKNOWN_PRODUCER_ID;
    }
}
