//! OffsetDelete (api key 47): removes committed offsets of a consumer group.

use crate::codec::message::message;
use crate::offset_commit::OffsetCommitTopicResponse;
use crate::offset_fetch::OffsetFetchTopic;
use quorate_raft::ErrorCode;

message! {
    /// The request.
    pub struct OffsetDeleteRequest {
        /// The group.
        group_id: String [0 +];
        /// The topics.
        topics: Vec<OffsetFetchTopic> [0 +];
    }

    /// The response.
    pub struct OffsetDeleteResponse {
        /// NONE, or the reason for the refusal.
        error_code: ErrorCode [0 +];
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// The topics.
        topics: Vec<OffsetCommitTopicResponse> [0 +];
    }
}
