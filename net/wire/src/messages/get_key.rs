//! GetKey (api key 16000): the newest committed record of a key. Not part of Kafka's protocol.

use crate::codec::message::message;
use bytes::Bytes;
use quorate_types::{Epoch, ErrorCode, Offset};

message! {
    /// A request for the latest value of a key, served after a majority has confirmed the leader.
    pub struct GetKeyRequest {
        /// The topic of the log.
        topic: String [0 +];
        /// The key to read, or `None` to get only the log's offsets.
        key: Option<Bytes> [0 +] [nullable 0];
    }

    /// A key's latest record, with the log offsets needed to start a list or watch.
    pub struct GetKeyResponse {
        /// The error code. An absent key is not an error.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The offset of the record; -1 if the key is absent.
        offset: Offset [0 +] [default Offset(-1)];
        /// The value of the record.
        value: Option<Bytes> [0 +] [nullable 0];
        /// Whether `value` holds the whole batch containing the record, because that batch is
        /// compressed.
        is_batch: bool [0 +];
        /// The exclusive end offset of the committed records that the result reflects.
        end: Offset [0 +];
        /// The epoch of the leader.
        leader_epoch: Epoch [0 +];
        /// The earliest offset for consumers.
        earliest: Offset [0 +];
        /// The latest offset for consumers.
        latest: Offset [0 +];
        /// The end offset of the compacted part of the log. Compaction has removed a record only if
        /// a newer one with the same key exists before this offset.
        snapshot_end: Offset [0 +];
        /// The offset from which a consumer that starts now must see every tombstone. Earlier
        /// tombstones do not matter, because the values that they deleted are no longer served.
        tombstones_from: Offset [0 +];
        /// The key's TTL in milliseconds, or -1 if it does not expire.
        ttl_ms: i64 [0 +] [tag 0] [default -1];
        /// The part of that TTL that is left, or -1.
        time_left_ms: i64 [0 +] [tag 1] [default -1];
    }
}
