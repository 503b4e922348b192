//! GetKey (api key 16000): the newest committed record of a key. Not part of Kafka's protocol.

use crate::codec::message::message;
use bytes::Bytes;
use quorate_raft::{Epoch, ErrorCode, Offset};

message! {
    /// Asks the leader for a key. A majority confirms the leader first.
    pub struct GetKeyRequest {
        /// The topic of the log.
        topic: String [0 +];
        /// Null asks only for the offsets of the log.
        key: Option<Bytes> [0 +] [nullable 0];
    }

    /// The record, and the offsets that a list or a watch needs.
    pub struct GetKeyResponse {
        /// NONE, also for an absent key.
        error_code: ErrorCode [0 +];
        /// Why, for people.
        error_message: Option<String> [0 +] [nullable 0];
        /// The offset of the record; -1 if the key is absent.
        offset: Offset [0 +] [default Offset(-1)];
        /// Its value.
        value: Option<Bytes> [0 +] [nullable 0];
        /// `value` is the whole batch that has the record, because that is compressed.
        is_batch: bool [0 +];
        /// The key had this state after all records before this offset. They are committed.
        end: Offset [0 +];
        /// The epoch of the leader.
        leader_epoch: Epoch [0 +];
        /// The earliest offset for consumers.
        earliest: Offset [0 +];
        /// The latest offset for consumers.
        latest: Offset [0 +];
        /// Consumers miss only records that another one before this offset replaces.
        snapshot_end: Offset [0 +];
        /// A consumer that starts now needs no tombstone before this offset.
        tombstones_from: Offset [0 +];
    }
}
