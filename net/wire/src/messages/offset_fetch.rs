//! OffsetFetch (api key 9): a consumer asks for the offsets that its group has committed.

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use quorate_types::{Epoch, ErrorCode, Offset};

message! {
    /// Asks for committed offsets.
    pub struct OffsetFetchRequest {
        /// The consumer group ID.
        group_id: String [0 - 7];
        /// The partitions to look up, or `None` for all that have committed offsets.
        topics: Option<Vec<OffsetFetchTopic>> [0 - 7] [nullable 2] [default Some(Vec::new())];
        /// The groups to look up, from version 8.
        groups: Vec<OffsetFetchGroup> [8 +];
        /// Whether to return an error for offsets that are pending in open transactions.
        require_stable: bool [7 +];
    }

    /// A consumer group whose committed offsets are requested.
    pub struct OffsetFetchGroup {
        /// The consumer group ID.
        group_id: String [8 +];
        /// The ID of the requesting member, if any.
        member_id: Option<String> [9 +] [nullable 9] [ignorable];
        /// The epoch of the requesting member, or -1.
        member_epoch: i32 [9 +] [default -1] [ignorable];
        /// The partitions to look up, or `None` for all that have committed offsets.
        topics: Option<Vec<OffsetFetchTopic>> [8 +] [nullable 8] [default Some(Vec::new())];
    }

    /// Partitions of one topic.
    pub struct OffsetFetchTopic {
        /// The topic name.
        name: String [0 +];
        /// The requested partition indexes.
        partition_indexes: Vec<i32> [0 +];
    }

    /// The response to an OffsetFetch request.
    pub struct OffsetFetchResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [3 +] [ignorable];
        /// Offsets by topic.
        topics: Vec<OffsetFetchTopicResponse> [0 - 7];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [2 - 7] [ignorable];
        /// Offsets of several groups.
        groups: Vec<OffsetFetchGroupResponse> [8 +];
    }

    /// Committed offsets of one group.
    pub struct OffsetFetchGroupResponse {
        /// The consumer group ID.
        group_id: String [8 +];
        /// Offsets by topic.
        topics: Vec<OffsetFetchTopicResponse> [8 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [8 +];
    }

    /// Committed offsets of one topic.
    pub struct OffsetFetchTopicResponse {
        /// The topic name.
        name: String [0 +];
        /// The result for each partition.
        partitions: Vec<OffsetFetchPartitionResponse> [0 +];
    }

    /// The committed offset of one partition.
    pub struct OffsetFetchPartitionResponse {
        /// The partition index.
        partition_index: i32 [0 +];
        /// The offset; -1 if none is committed.
        committed_offset: Offset [0 +];
        /// The leader epoch of the last consumed record, or -1 if unknown.
        committed_leader_epoch: Epoch [5 +] [default Epoch(-1)] [ignorable];
        /// The client metadata that was committed with the offset.
        metadata: Option<String> [0 +] [nullable 0] [default Some(String::new())];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
    }
}

impl OffsetFetchRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> OffsetFetchResponse {
        let groups = self.groups.iter().map(|group| OffsetFetchGroupResponse {
            group_id: group.group_id.clone(),
            error_code: refusal.error,
            ..Default::default()
        });
        // Version 1 has errors only for partitions.
        let refused = |index: &i32| OffsetFetchPartitionResponse {
            partition_index: *index,
            committed_offset: Offset(-1),
            error_code: refusal.error,
            ..Default::default()
        };
        let topics = self
            .topics
            .iter()
            .flatten()
            .filter(|_| refusal.request_version < 2);
        let topics = topics.map(|topic| OffsetFetchTopicResponse {
            name: topic.name.clone(),
            partitions: topic.partition_indexes.iter().map(refused).collect(),
        });
        OffsetFetchResponse {
            topics: topics.collect(),
            error_code: if self.groups.is_empty() {
                refusal.error
            } else {
                ErrorCode::NONE
            },
            groups: groups.collect(),
            ..Default::default()
        }
    }
}
