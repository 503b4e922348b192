//! Maps error codes to ones that older versions of Kafka's clients understand.
//!
//! Clients treat an unknown code as an internal error. Like Kafka, we tell them to look for the
//! leader instead. kafka-python needs a mapping of its own, see [`adapt_for_kafka_python`].

use super::final_errors::{is_retriable, is_success_for_producer};
use quorate_raft::ErrorCode;
use quorate_wire::ApiKey;
use quorate_wire::produce::ProducePartitionResponse;

/// Returns `error`, or a substitute if `version` of `api` predates that error code.
pub(super) fn error_for_version(api: ApiKey, version: i16, error: ErrorCode) -> ErrorCode {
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

/// Rewrites the error for a batch of `count` records from an idempotent kafka-python producer.
///
/// Most non-retriable errors stop that producer permanently, but after `UNKNOWN_PRODUCER_ID` it
/// fails the batch and continues. The message still names the real error.
pub(super) fn adapt_for_kafka_python(partition: &mut ProducePartitionResponse, count: i32) {
    let error = partition.error_code;
    let continues = match error {
        ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER | ErrorCode::INVALID_PRODUCER_EPOCH => true,
        // The producer splits the batch and retries.
        ErrorCode::MESSAGE_TOO_LARGE => count > 1,
        _ => is_success_for_producer(error) || is_retriable(error),
    };
    if !continues {
        let message = partition.error_message.take().unwrap_or_default();
        partition.error_message = Some(format!("{}: {message}", error.name()));
        partition.error_code = ErrorCode::UNKNOWN_PRODUCER_ID;
    }
}
