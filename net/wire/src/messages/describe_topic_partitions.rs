//! DescribeTopicPartitions (api key 75): topics with their leaders and replicas (KIP-966).

use crate::codec::field::{Field, Layout};
use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use crate::{DecodeError, EncodeError, Reader, Uuid, Writer};
use quorate_raft::{Epoch, ErrorCode};

message! {
    /// The request.
    pub struct DescribeTopicPartitionsRequest {
        /// The topics; empty for all.
        topics: Vec<TopicName> [0 +];
        /// The most partitions in one response.
        response_partition_limit: i32 [0 +] [default 2000];
        /// The start of this page.
        cursor: Option<Cursor> [0 +] [nullable 0];
    }

    /// A topic of the request.
    pub struct TopicName {
        /// Its name.
        name: String [0 +];
    }

    /// The first partition of a page.
    pub struct Cursor {
        /// The topic.
        topic_name: String [0 +];
        /// The partition.
        partition_index: i32 [0 +];
    }

    /// The response.
    pub struct DescribeTopicPartitionsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// The topics.
        topics: Vec<DescribedTopic> [0 +];
        /// The start of the next page; null after the last one.
        next_cursor: Option<Cursor> [0 +] [nullable 0];
    }

    /// One topic.
    pub struct DescribedTopic {
        /// NONE, or the reason for the refusal.
        error_code: ErrorCode [0 +];
        /// Its name.
        name: Option<String> [0 +] [nullable 0];
        /// The topic's id.
        topic_id: Uuid [0 +];
        /// Whether tools hide it.
        is_internal: bool [0 +];
        /// Its partitions.
        partitions: Vec<DescribedPartition> [0 +];
        /// The client's rights as bits; the default if they are not reported.
        topic_authorized_operations: i32 [0 +] [default i32::MIN];
    }

    /// One partition.
    pub struct DescribedPartition {
        /// NONE, or the reason for the refusal.
        error_code: ErrorCode [0 +];
        /// The partition.
        partition_index: i32 [0 +];
        /// Its leader; -1 for none.
        leader_id: i32 [0 +];
        /// The leader's epoch.
        leader_epoch: Epoch [0 +] [default Epoch(-1)];
        /// Its replicas.
        replica_nodes: Vec<i32> [0 +];
        /// The replicas that are in sync.
        isr_nodes: Vec<i32> [0 +];
        /// Other replicas that could lead. Java's client fails on null.
        eligible_leader_replicas: Option<Vec<i32>> [0 +] [nullable 0] [default Some(Vec::new())];
        /// The last such replicas.
        last_known_elr: Option<Vec<i32>> [0 +] [nullable 0] [default Some(Vec::new())];
        /// The replicas that are down.
        offline_replicas: Vec<i32> [0 +];
    }
}

/// One byte stands before a struct that may be null: -1 for null, else 1.
impl Field for Option<Cursor> {
    fn size_min(_: Layout) -> usize {
        1
    }
    fn read_into(
        &mut self,
        r: &mut Reader<'_>,
        layout: Layout,
        at: &'static str,
    ) -> Result<(), DecodeError> {
        let is_there = i8::read(r, layout, at)? >= 0;
        *self = is_there.then(|| Cursor::read(r, layout, at)).transpose()?;
        Ok(())
    }
    fn write(&self, w: &mut Writer, layout: Layout, at: &'static str) -> Result<(), EncodeError> {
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
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> DescribeTopicPartitionsResponse {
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
