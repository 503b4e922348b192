//! OffsetForLeaderEpoch (api key 23): returns an epoch's end offset, so that consumers can detect
//! log truncation (KIP-320).

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use quorate_types::{Epoch, ErrorCode, NodeId, Offset};

message! {
    /// A request for the end offsets of leader epochs.
    pub struct OffsetForLeaderEpochRequest {
        /// The node ID of the requesting replica, or -1 for a consumer.
        replica_id: NodeId [3 +] [default -2] [ignorable];
        /// The topics to which the request applies.
        topics: Vec<OffsetForLeaderTopic> [0 +];
    }

    /// A topic entry in an OffsetForLeaderEpoch request.
    pub struct OffsetForLeaderTopic {
        /// The topic name.
        topic: String [0 +];
        /// The partitions of this topic.
        partitions: Vec<OffsetForLeaderPartition> [0 +];
    }

    /// A partition entry in an OffsetForLeaderEpoch request.
    pub struct OffsetForLeaderPartition {
        /// The partition index.
        partition: i32 [0 +];
        /// The leader epoch known to the sender, or -1 if not provided.
        current_leader_epoch: Epoch [2 +] [default Epoch(-1)] [ignorable];
        /// The epoch whose end is asked for.
        leader_epoch: Epoch [0 +];
    }

    /// The response to an OffsetForLeaderEpoch request.
    pub struct OffsetForLeaderEpochResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [2 +] [ignorable];
        /// The result for each topic.
        topics: Vec<OffsetForLeaderTopicResult> [0 +];
    }

    /// The result for one topic in an OffsetForLeaderEpoch response.
    pub struct OffsetForLeaderTopicResult {
        /// The topic name.
        topic: String [0 +];
        /// The result for each partition.
        partitions: Vec<EpochEndOffset> [0 +];
    }

    /// The result for one partition in an OffsetForLeaderEpoch response.
    pub struct EpochEndOffset {
        /// The error code, such as `NONE`, `UNKNOWN_TOPIC_OR_PARTITION`, `NOT_LEADER_OR_FOLLOWER`,
        /// `FENCED_LEADER_EPOCH`, `UNKNOWN_LEADER_EPOCH` or `OFFSET_NOT_AVAILABLE`.
        error_code: ErrorCode [0 +];
        /// The partition index.
        partition: i32 [0 +];
        /// The latest epoch that does not exceed the requested one, or -1 if there is none.
        leader_epoch: Epoch [1 +] [default Epoch(-1)] [ignorable];
        /// The exclusive end offset of the returned epoch, or -1 if there is none.
        end_offset: Offset [0 +] [default Offset(-1)];
    }
}

impl OffsetForLeaderEpochRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(
        &self,
        refusal: &RequestRejection<'_>,
    ) -> OffsetForLeaderEpochResponse {
        let refused = |partition| EpochEndOffset {
            partition,
            error_code: refusal.error,
            ..Default::default()
        };
        let topics = self.topics.iter().map(|topic| OffsetForLeaderTopicResult {
            topic: topic.topic.clone(),
            partitions: topic
                .partitions
                .iter()
                .map(|one| one.partition)
                .map(refused)
                .collect(),
        });
        OffsetForLeaderEpochResponse {
            topics: topics.collect(),
            ..Default::default()
        }
    }
}
