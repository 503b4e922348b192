//! OffsetFetch (api key 9): a consumer asks for the offsets that its group has committed.

use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use quorate_raft::{Epoch, ErrorCode, Offset};

message! {
    /// Asks for committed offsets.
    pub struct OffsetFetchRequest {
        /// The group.
        group_id: String [0 - 7];
        /// Its partitions; null asks for all that it has committed.
        topics: Option<Vec<OffsetFetchTopic>> [0 - 7] [nullable 2] [default Some(Vec::new())];
        /// Several groups.
        groups: Vec<OffsetFetchGroup> [8 +];
        /// Whether offsets of open transactions are refused.
        require_stable: bool [7 +];
    }

    /// A group that is asked for.
    pub struct OffsetFetchGroup {
        /// The group.
        group_id: String [8 +];
        /// The member that asks; null for none.
        member_id: Option<String> [9 +] [nullable 9] [ignorable];
        /// Its epoch; -1 for none.
        member_epoch: i32 [9 +] [default -1] [ignorable];
        /// Its partitions; null asks for all that it has committed.
        topics: Option<Vec<OffsetFetchTopic>> [8 +] [nullable 8] [default Some(Vec::new())];
    }

    /// Partitions of one topic.
    pub struct OffsetFetchTopic {
        /// The topic.
        name: String [0 +];
        /// Its partitions.
        partition_indexes: Vec<i32> [0 +];
    }

    /// Committed offsets.
    pub struct OffsetFetchResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [3 +] [ignorable];
        /// Offsets by topic.
        topics: Vec<OffsetFetchTopicResponse> [0 - 7];
        /// NONE, or the error of the group.
        error_code: ErrorCode [2 - 7] [ignorable];
        /// Offsets of several groups.
        groups: Vec<OffsetFetchGroupResponse> [8 +];
    }

    /// Committed offsets of one group.
    pub struct OffsetFetchGroupResponse {
        /// The group.
        group_id: String [8 +];
        /// Offsets by topic.
        topics: Vec<OffsetFetchTopicResponse> [8 +];
        /// NONE, or the error of the group.
        error_code: ErrorCode [8 +];
    }

    /// Committed offsets of one topic.
    pub struct OffsetFetchTopicResponse {
        /// The topic.
        name: String [0 +];
        /// Its partitions.
        partitions: Vec<OffsetFetchPartitionResponse> [0 +];
    }

    /// The committed offset of one partition.
    pub struct OffsetFetchPartitionResponse {
        /// The partition.
        partition_index: i32 [0 +];
        /// The offset; -1 if none is committed.
        committed_offset: Offset [0 +];
        /// The epoch of the last record before it; -1 if unknown.
        committed_leader_epoch: Epoch [5 +] [default Epoch(-1)] [ignorable];
        /// Text that the consumer left with it.
        metadata: Option<String> [0 +] [nullable 0] [default Some(String::new())];
        /// NONE, or the error of the partition.
        error_code: ErrorCode [0 +];
    }
}

impl OffsetFetchRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> OffsetFetchResponse {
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
        let topics = self.topics.iter().flatten().filter(|_| refusal.version < 2);
        let topics = topics.map(|topic| OffsetFetchTopicResponse {
            name: topic.name.clone(),
            partitions: topic.partition_indexes.iter().map(refused).collect(),
        });
        OffsetFetchResponse {
            topics: topics.collect(),
            error_code: match self.groups.is_empty() {
                true => refusal.error,
                false => ErrorCode::NONE,
            },
            groups: groups.collect(),
            ..Default::default()
        }
    }
}
