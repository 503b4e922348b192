//! Builds the Produce requests of the simulated clients.

use crate::world::setup::TOPIC_ID;
use bytes::Bytes;
use quorate_wire::produce::{ProducePartition, ProduceRequest, ProduceTopic};
use quorate_wire::{ApiRequest, Uuid};

/// The Produce API version that clients use. It identifies topics by id.
pub(crate) const PRODUCE_VERSION: i16 = 13;
/// How long a producer lets a node wait for the commit.
const PRODUCE_TIMEOUT_MS: i32 = 600;

pub(crate) fn produce_request(batch: Bytes) -> ApiRequest {
    let partition = ProducePartition {
        index: 0,
        records: Some(batch),
    };
    let topic = ProduceTopic {
        topic_id: Uuid(TOPIC_ID),
        partition_data: [partition].into(),
        ..Default::default()
    };
    let request = ProduceRequest {
        acks: -1,
        timeout_ms: PRODUCE_TIMEOUT_MS,
        topic_data: [topic].into(),
        ..Default::default()
    };
    request.into()
}
