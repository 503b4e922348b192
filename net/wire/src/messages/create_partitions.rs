//! CreatePartitions (api key 37): a client wants more partitions. Quorate refuses it.

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use quorate_types::ErrorCode;

message! {
    /// The body of a CreatePartitions request.
    pub struct CreatePartitionsRequest {
        /// The topics to which the request applies.
        topics: Vec<CreatePartitionsTopic> [0 +];
        /// The request timeout in milliseconds.
        timeout_ms: i32 [0 +];
        /// Whether to validate the request without applying it.
        validate_only: bool [0 +];
    }

    /// A topic entry in a CreatePartitions request.
    pub struct CreatePartitionsTopic {
        /// The topic name.
        name: String [0 +];
        /// The new partition count.
        count: i32 [0 +];
        /// The replicas of each new partition.
        assignments: Option<Vec<PartitionReplicas>> [0 +] [nullable 0];
    }

    /// The replicas of a partition.
    pub struct PartitionReplicas {
        /// The node IDs of the replicas.
        broker_ids: Vec<i32> [0 +];
    }

    /// The response to a CreatePartitions request.
    pub struct CreatePartitionsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The result for each topic.
        results: Vec<CreatePartitionsResult> [0 +];
    }

    /// The result for one topic in a CreatePartitions response.
    pub struct CreatePartitionsResult {
        /// The topic name.
        name: String [0 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
    }
}

impl CreatePartitionsRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(
        &self,
        refusal: &RequestRejection<'_>,
    ) -> CreatePartitionsResponse {
        let refused = self.topics.iter().map(|topic| CreatePartitionsResult {
            name: topic.name.clone(),
            error_code: refusal.error,
            error_message: refusal.error_message(),
        });
        CreatePartitionsResponse {
            results: refused.collect(),
            ..Default::default()
        }
    }
}
