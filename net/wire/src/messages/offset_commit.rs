//! OffsetCommit (api key 8): a consumer stores how far its group has read.

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use quorate_types::{Epoch, ErrorCode, Offset};

message! {
    /// Stores offsets for a group.
    pub struct OffsetCommitRequest {
        /// The consumer group ID.
        group_id: String [0 +];
        /// The group's generation, or the member's epoch; -1 outside of a group.
        generation_id_or_member_epoch: i32 [1 +] [default -1] [ignorable];
        /// The member ID, or empty for a consumer that has not joined the group.
        member_id: String [1 +] [ignorable];
        /// The static membership ID (`group.instance.id`), if any.
        group_instance_id: Option<String> [7 +] [nullable 7];
        /// How long to keep the offsets, in ms; -1 for the server's default.
        retention_time_ms: i64 [2 - 4] [default -1] [ignorable];
        /// Offsets by topic.
        topics: Vec<OffsetCommitTopic> [0 +];
    }

    /// Offsets of one topic.
    pub struct OffsetCommitTopic {
        /// The topic name.
        name: String [0 +];
        /// The partitions of this topic.
        partitions: Vec<OffsetCommitPartition> [0 +];
    }

    /// The offset of one partition.
    pub struct OffsetCommitPartition {
        /// The partition index.
        partition_index: i32 [0 +];
        /// The next offset to read.
        committed_offset: Offset [0 +];
        /// The leader epoch of the last consumed record, or -1 if unknown.
        committed_leader_epoch: Epoch [6 +] [default Epoch(-1)] [ignorable];
        /// Arbitrary client metadata to store with the offset.
        committed_metadata: Option<String> [0 +] [nullable 0] [default Some(String::new())];
    }

    /// The response to an OffsetCommit request.
    pub struct OffsetCommitResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [3 +] [ignorable];
        /// Results by topic.
        topics: Vec<OffsetCommitTopicResponse> [0 +];
    }

    /// The result for one topic in an OffsetCommit response.
    pub struct OffsetCommitTopicResponse {
        /// The topic name.
        name: String [0 +];
        /// The result for each partition.
        partitions: Vec<OffsetCommitPartitionResponse> [0 +];
    }

    /// The result for one partition in an OffsetCommit response.
    pub struct OffsetCommitPartitionResponse {
        /// The partition index.
        partition_index: i32 [0 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
    }
}

impl OffsetCommitRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> OffsetCommitResponse {
        let refused = |partition_index| OffsetCommitPartitionResponse {
            partition_index,
            error_code: refusal.error,
        };
        let topics = self.topics.iter().map(|topic| OffsetCommitTopicResponse {
            name: topic.name.clone(),
            partitions: topic
                .partitions
                .iter()
                .map(|one| one.partition_index)
                .map(refused)
                .collect(),
        });
        OffsetCommitResponse {
            topics: topics.collect(),
            ..Default::default()
        }
    }
}
