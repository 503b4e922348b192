//! DescribeTopicPartitions (api key 75): topics with their leaders and replicas (KIP-966).

use crate::codec::field::{Field, WireFormat};
use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use crate::{DecodeError, EncodeError, Reader, Uuid, Writer};
use quorate_types::{Epoch, ErrorCode};

message! {
    /// The body of a DescribeTopicPartitions request.
    pub struct DescribeTopicPartitionsRequest {
        /// The topics to describe, or empty for all.
        topics: Vec<TopicName> [0 +];
        /// The maximum number of partitions in the response.
        response_partition_limit: i32 [0 +] [default 2000];
        /// The pagination cursor at which to start.
        cursor: Option<Cursor> [0 +] [nullable 0];
    }

    /// A topic entry in a DescribeTopicPartitions request.
    pub struct TopicName {
        /// The topic name.
        name: String [0 +];
    }

    /// A pagination cursor, which names the first partition of a page.
    pub struct Cursor {
        /// The topic name.
        topic_name: String [0 +];
        /// The partition index.
        partition_index: i32 [0 +];
    }

    /// The response to a DescribeTopicPartitions request.
    pub struct DescribeTopicPartitionsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The result for each topic.
        topics: Vec<DescribedTopic> [0 +];
        /// The start of the next page; null after the last one.
        next_cursor: Option<Cursor> [0 +] [nullable 0];
    }

    /// The metadata of one topic.
    pub struct DescribedTopic {
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// The topic name.
        name: Option<String> [0 +] [nullable 0];
        /// The topic ID.
        topic_id: Uuid [0 +];
        /// Whether this is an internal Kafka topic.
        is_internal: bool [0 +];
        /// The partitions of this topic.
        partitions: Vec<DescribedPartition> [0 +];
        /// A bit set of the operations that the client may perform, or `i32::MIN` if not reported.
        topic_authorized_operations: i32 [0 +] [default i32::MIN];
    }

    /// The leader and replicas of one partition.
    pub struct DescribedPartition {
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// The partition index.
        partition_index: i32 [0 +];
        /// The node ID of the leader, or -1 if unknown.
        leader_id: i32 [0 +];
        /// The leader's epoch.
        leader_epoch: Epoch [0 +] [default Epoch(-1)];
        /// The nodes that host a replica of the partition.
        replica_nodes: Vec<i32> [0 +];
        /// The in-sync replicas.
        isr_nodes: Vec<i32> [0 +];
        /// Other replicas that could lead. Java's client fails on null.
        eligible_leader_replicas: Option<Vec<i32>> [0 +] [nullable 0] [default Some(Vec::new())];
        /// The last known eligible leader replicas.
        last_known_elr: Option<Vec<i32>> [0 +] [nullable 0] [default Some(Vec::new())];
        /// The replicas that are offline.
        offline_replicas: Vec<i32> [0 +];
    }
}

/// A nullable struct is prefixed with one byte: -1 for null, otherwise 1.
impl Field for Option<Cursor> {
    fn encoded_size_min(_: WireFormat) -> usize {
        1
    }
    fn read_into(
        &mut self,
        r: &mut Reader<'_>,
        layout: WireFormat,
        at: &'static str,
    ) -> Result<(), DecodeError> {
        let is_there = i8::read(r, layout, at)? >= 0;
        *self = is_there.then(|| Cursor::read(r, layout, at)).transpose()?;
        Ok(())
    }
    fn write(
        &self,
        w: &mut Writer,
        layout: WireFormat,
        at: &'static str,
    ) -> Result<(), EncodeError> {
        let Some(cursor) = self else {
            return (-1_i8).write(w, layout, at);
        };
        1_i8.write(w, layout, at)?;
        cursor.write(w, layout, at)
    }
    fn is_null(&self) -> bool {
        self.is_none()
    }
}

impl DescribeTopicPartitionsRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(
        &self,
        refusal: &RequestRejection<'_>,
    ) -> DescribeTopicPartitionsResponse {
        let refused = self.topics.iter().map(|topic| DescribedTopic {
            name: Some(topic.name.clone()),
            error_code: refusal.error,
            ..Default::default()
        });
        DescribeTopicPartitionsResponse {
            topics: refused.collect(),
            ..Default::default()
        }
    }
}
