//! CreatePartitions (api key 37): a client wants more partitions. Quorate refuses it.

use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use quorate_raft::ErrorCode;

message! {
    /// The request.
    pub struct CreatePartitionsRequest {
        /// The topics.
        topics: Vec<CreatePartitionsTopic> [0 +];
        /// How long the client waits, in ms.
        timeout_ms: i32 [0 +];
        /// Whether the request is only checked.
        validate_only: bool [0 +];
    }

    /// A topic of the request.
    pub struct CreatePartitionsTopic {
        /// Its name.
        name: String [0 +];
        /// The new number of its partitions.
        count: i32 [0 +];
        /// The replicas of each new partition.
        assignments: Option<Vec<PartitionReplicas>> [0 +] [nullable 0];
    }

    /// The replicas of a partition.
    pub struct PartitionReplicas {
        /// The nodes.
        broker_ids: Vec<i32> [0 +];
    }

    /// The response.
    pub struct CreatePartitionsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// One for each entry of the request.
        results: Vec<CreatePartitionsResult> [0 +];
    }

    /// The result for one topic.
    pub struct CreatePartitionsResult {
        /// Its name.
        name: String [0 +];
        /// NONE, or the reason for the refusal.
        error_code: ErrorCode [0 +];
        /// The reason as a text.
        error_message: Option<String> [0 +] [nullable 0];
    }
}

impl CreatePartitionsRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> CreatePartitionsResponse {
        let refused = self.topics.iter().map(|topic| CreatePartitionsResult {
            name: topic.name.clone(),
            error_code: refusal.error,
            error_message: refusal.message(),
        });
        CreatePartitionsResponse {
            results: refused.collect(),
            ..Default::default()
        }
    }
}
