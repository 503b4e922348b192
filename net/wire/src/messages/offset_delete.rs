//! OffsetDelete (api key 47): removes committed offsets of a consumer group.

use crate::codec::message::message;
use crate::offset_commit::OffsetCommitTopicResponse;
use crate::offset_fetch::OffsetFetchTopic;
use quorate_types::ErrorCode;

message! {
    /// The body of an OffsetDelete request.
    pub struct OffsetDeleteRequest {
        /// The consumer group ID.
        group_id: String [0 +];
        /// The topics to which the request applies.
        topics: Vec<OffsetFetchTopic> [0 +];
    }

    /// The response to an OffsetDelete request.
    pub struct OffsetDeleteResponse {
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The result for each topic.
        topics: Vec<OffsetCommitTopicResponse> [0 +];
    }
}
