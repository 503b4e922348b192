//! Produce (api key 0): appends records.
//!
//! Topics are identified by name before version 13 and by ID from then on.

use crate::codec::field::{Field, read_length32};
use crate::codec::message::{message, wire_format_for_version};
use crate::codec::refusal::RequestRejection;
use crate::key_rights::KeyRights;
use crate::{BrokerEndpoint, Few, LeaderIdAndEpoch, Name, Reader, Uuid};
use bytes::Bytes;
use quorate_types::{ErrorCode, Offset};
use std::sync::Arc;

/// The value of `acks` that marks a Produce request as the carrier of a renewal.
pub(crate) const RENEWAL_ACKS: i16 = 16_000;

impl ProduceRequest {
    /// Decodes the beginning of a Produce request whose remainder is not available. Returns `None`
    /// unless the request has exactly one partition.
    ///
    /// The result holds only the first `bytes` bytes of the records, or no records if there are
    /// fewer or if the request carries a renewal.
    pub fn decode_prefix(version: i16, r: &mut Reader<'_>, bytes: usize) -> Option<Self> {
        let layout = wire_format_for_version::<Self>(version);
        let at = "ProduceRequest";
        let one = |r: &mut Reader<'_>| {
            read_length32(r, layout, at)
                .ok()?
                .filter(|count| *count == 1)
        };
        let mut request = Self {
            transactional_id: Field::read(r, layout, at).ok()?,
            acks: Field::read(r, layout, at).ok()?,
            timeout_ms: Field::read(r, layout, at).ok()?,
            ..Self::default()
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
            .filter(|length| *length >= bytes && request.acks != RENEWAL_ACKS)
            .and_then(|_| r.read_shared_bytes(bytes, at).ok());
        topic
            .partition_data
            .push(ProducePartition { index, records });
        request.topic_data.push(topic);
        Some(request)
    }
}

message! {
    /// A request to append record batches.
    pub struct ProduceRequest {
        /// The producer's transactional ID. Quorate does not support transactions.
        transactional_id: Option<String> [3 +] [nullable 3];
        /// The acknowledgement mode: -1 responds after the commit, and 0 sends no response. Quorate
        /// treats 1 like -1.
        acks: i16 [0 +];
        /// The request timeout in milliseconds.
        timeout_ms: i32 [0 +];
        /// The batches to append, by topic.
        topic_data: Few<ProduceTopic> [0 +];
        /// The rights of a sender who may write only some keys. The listener fills it in, and it is
        /// never encoded.
        key_rights: Option<Arc<KeyRights>> [32767] [ignorable];
    }

    /// A topic to append to.
    pub struct ProduceTopic {
        /// The topic name, used before version 13.
        name: Name [0 - 12] [ignorable];
        /// The topic ID, used from version 13.
        topic_id: Uuid [13 +] [ignorable];
        /// The partitions of this topic.
        partition_data: Few<ProducePartition> [0 +];
    }

    /// A partition to append to.
    pub struct ProducePartition {
        /// The partition index.
        index: i32 [0 +];
        /// The raw record batch, which the codec does not validate.
        records: Option<Bytes> [0 +] [nullable 0] [varies records];
    }

    /// The response to a Produce request.
    pub struct ProduceResponse {
        /// The result for each topic.
        responses: Few<ProduceTopicResponse> [0 +];
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// Endpoints of the leaders named in the response.
        node_endpoints: Vec<BrokerEndpoint> [10 +] [tag 0] [ignorable];
    }

    /// The result for one topic in a Produce response.
    pub struct ProduceTopicResponse {
        /// The topic name, used before version 13.
        name: Name [0 - 12] [ignorable];
        /// The topic ID, used from version 13.
        topic_id: Uuid [13 +] [ignorable];
        /// The result for each partition.
        partition_responses: Few<ProducePartitionResponse> [0 +];
    }

    /// The result of appending one batch.
    pub struct ProducePartitionResponse {
        /// The partition index.
        index: i32 [0 +];
        /// The error code, or `NONE` if the batch was committed.
        error_code: ErrorCode [0 +];
        /// Offset of the batch's first record. With an error it is -1, or a committed offset (see
        /// [`Self::is_committed_rejection`]).
        base_offset: Offset [0 +];
        /// The broker's append time, or negative if the producer's timestamps are kept, as they are
        /// by Quorate. See also [`Self::has_extended_dedup_window`].
        log_append_time_ms: i64 [2 +] [default -1] [ignorable];
        /// First offset of the log; -1 with an error.
        log_start_offset: Offset [5 +] [default Offset(-1)] [ignorable];
        /// The records that caused the batch to be rejected.
        record_errors: Vec<RecordError> [8 +] [ignorable];
        /// A human-readable description of the error.
        error_message: Option<String> [8 +] [nullable 8] [ignorable];
        /// The current leader as known to the responding node.
        current_leader: LeaderIdAndEpoch [10 +] [tag 0] [ignorable];
    }

    /// A record that is refused.
    pub struct RecordError {
        /// The zero-based index of the record in its batch.
        batch_index: i32 [8 +];
        /// A human-readable description of the error.
        batch_index_error_message: Option<String> [8 +] [nullable 8];
    }
}

impl ProduceRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> ProduceResponse {
        let refused = |index| ProducePartitionResponse {
            index,
            base_offset: Offset(-1),
            error_code: refusal.error,
            error_message: refusal.error_message(),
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

/// The value of `log_append_time_ms` that announces the extended window for retries.
const EXTENDED_DEDUP_WINDOW_MARKER: i64 = -2;

/// What the response to a batch with a floor (`quorate_format::set_dedup_floor_offset`) tells
/// Quorate's client. Kafka's clients send no such batches.
impl ProducePartitionResponse {
    /// Returns whether every voter can find the offset of a retry that is older than its producer's
    /// last five batches. The client may then have more than five in flight.
    ///
    /// Each acknowledgement repeats this, because the voters can change while a connection lasts.
    #[must_use]
    pub fn has_extended_dedup_window(&self) -> bool {
        self.log_append_time_ms == EXTENDED_DEDUP_WINDOW_MARKER
    }

    /// Makes [`Self::has_extended_dedup_window`] true.
    #[inline]
    pub fn set_extended_dedup_window(&mut self) {
        self.log_append_time_ms = EXTENDED_DEDUP_WINDOW_MARKER;
    }

    /// Returns whether the batch was refused for good, so that no attempt has stored it or will.
    /// The base offset is then that of the committed record of the refusal.
    ///
    /// UNKNOWN_PRODUCER_ID also comes with a committed offset, but is not final: the leader has not
    /// appended the batch, and cannot tell whether the log already has it.
    #[must_use]
    pub fn is_committed_rejection(&self) -> bool {
        !matches!(
            self.error_code,
            ErrorCode::NONE | ErrorCode::UNKNOWN_PRODUCER_ID
        ) && self.base_offset >= Offset(0)
    }
}
