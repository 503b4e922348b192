//! Produce (api key 0): a client appends records.
//!
//! From version 13 on a topic goes by its id, before by its name.

use crate::codec::field::{Field, read_length32};
use crate::codec::message::{layout_of, message};
use crate::codec::refusal::Refusal;
use crate::{BrokerEndpoint, Few, LeaderIdAndEpoch, Name, Reader, Uuid};
use bytes::Bytes;
use quorate_raft::{ErrorCode, Offset};

impl ProduceRequest {
    /// Reads a request up to the first `bytes` of its records. The records are absent if `r` has
    /// fewer. `None` unless the request has exactly one partition.
    #[doc(hidden)]
    pub fn decode_start(version: i16, r: &mut Reader<'_>, bytes: usize) -> Option<Self> {
        let (layout, at) = (layout_of::<Self>(version), "ProduceRequest");
        let one = |r: &mut Reader<'_>| {
            read_length32(r, layout, at)
                .ok()?
                .filter(|count| *count == 1)
        };
        let mut request = Self {
            transactional_id: Field::read(r, layout, at).ok()?,
            acks: Field::read(r, layout, at).ok()?,
            timeout_ms: Field::read(r, layout, at).ok()?,
            topic_data: Few::new(),
        };
        one(r)?;
        let mut topic = ProduceTopic::default();
        match version {
            ..13 => topic.name = Field::read(r, layout, at).ok()?,
            _ => topic.topic_id = Field::read(r, layout, at).ok()?,
        }
        one(r)?;
        let index = Field::read(r, layout, at).ok()?;
        let length = read_length32(r, layout, at).ok().flatten();
        let records = length
            .filter(|length| *length >= bytes)
            .and_then(|_| r.slice(bytes, at).ok());
        topic
            .partition_data
            .push(ProducePartition { index, records });
        request.topic_data.push(topic);
        Some(request)
    }
}

message! {
    /// Records to append.
    pub struct ProduceRequest {
        /// Of a transactional producer; Quorate has no transactions.
        transactional_id: Option<String> [3 +] [nullable 3];
        /// -1: respond when committed; 0: do not respond; 1: from Quorate the same as -1.
        acks: i16 [0 +];
        /// How long the client waits, in ms.
        timeout_ms: i32 [0 +];
        /// What to append, and where.
        topic_data: Few<ProduceTopic> [0 +];
    }

    /// A topic to append to.
    pub struct ProduceTopic {
        /// Its name, before v13.
        name: Name [0 - 12] [ignorable];
        /// Its id, from v13 on.
        topic_id: Uuid [13 +] [ignorable];
        /// Its partitions.
        partition_data: Few<ProducePartition> [0 +];
    }

    /// A partition to append to.
    pub struct ProducePartition {
        /// The partition.
        index: i32 [0 +];
        /// One record batch, as received; not looked into here.
        records: Option<Bytes> [0 +] [nullable 0] [varies records];
    }

    /// Response to a Produce.
    pub struct ProduceResponse {
        /// As in the request.
        responses: Few<ProduceTopicResponse> [0 +];
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// Endpoints of the leaders named in the response.
        node_endpoints: Vec<BrokerEndpoint> [10 +] [tag 0] [ignorable];
    }

    /// A topic of the response.
    pub struct ProduceTopicResponse {
        /// Its name, before v13.
        name: Name [0 - 12] [ignorable];
        /// Its id, from v13 on.
        topic_id: Uuid [13 +] [ignorable];
        /// As in the request.
        partition_responses: Few<ProducePartitionResponse> [0 +];
    }

    /// What became of one batch.
    pub struct ProducePartitionResponse {
        /// The partition.
        index: i32 [0 +];
        /// NONE: committed.
        error_code: ErrorCode [0 +];
        /// Offset of the batch's first record; -1 with an error.
        base_offset: Offset [0 +];
        /// -1: the batch keeps its producer's timestamps.
        log_append_time_ms: i64 [2 +] [default -1] [ignorable];
        /// First offset of the log; -1 with an error.
        log_start_offset: Offset [5 +] [default Offset(-1)] [ignorable];
        /// Which records are refused.
        record_errors: Vec<RecordError> [8 +] [ignorable];
        /// Why, for people.
        error_message: Option<String> [8 +] [nullable 8] [ignorable];
        /// The leader, for whoever asked the wrong node. Dropped for versions that lack it.
        current_leader: LeaderIdAndEpoch [10 +] [tag 0] [ignorable];
    }

    /// A record that is refused.
    pub struct RecordError {
        /// Its place in the batch, from 0.
        batch_index: i32 [8 +];
        /// Why, for people.
        batch_index_error_message: Option<String> [8 +] [nullable 8];
    }
}

impl ProduceRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> ProduceResponse {
        let refused = |index| ProducePartitionResponse {
            index,
            base_offset: Offset(-1),
            error_code: refusal.error,
            error_message: refusal.message(),
            ..Default::default()
        };
        let topics = self.topic_data.iter().map(|topic| ProduceTopicResponse {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partition_responses: topic
                .partition_data
                .iter()
                .map(|one| one.index)
                .map(refused)
                .collect(),
        });
        ProduceResponse {
            responses: topics.collect(),
            ..Default::default()
        }
    }
}
