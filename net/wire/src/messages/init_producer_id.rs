//! InitProducerId (api key 22): allocates the ID with which a producer's batches are deduplicated.

use crate::codec::message::message;
use quorate_types::ErrorCode;

message! {
    /// Asks for a producer id.
    pub struct InitProducerIdRequest {
        /// The transactional ID, or `None` for a producer that is only idempotent.
        transactional_id: Option<String> [0 +] [nullable 0];
        /// The transaction timeout in milliseconds. Ignored without a transactional ID.
        transaction_timeout_ms: i32 [0 +];
        /// The existing producer ID whose epoch should be bumped, or -1.
        producer_id: i64 [3 +] [default -1];
        /// The producer's current epoch, or -1.
        producer_epoch: i16 [3 +] [default -1];
        /// Whether the producer uses externally coordinated two-phase commit (KIP-939).
        enable_2pc: bool [6 +];
        /// Whether to keep a prepared transaction instead of aborting it.
        keep_prepared_txn: bool [6 +];
    }

    /// The response to an InitProducerId request.
    pub struct InitProducerIdResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +] [ignorable];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// The assigned producer ID, or -1 on an error.
        producer_id: i64 [0 +] [default -1];
        /// The assigned producer epoch.
        producer_epoch: i16 [0 +];
        /// The producer ID of the ongoing prepared transaction, or -1.
        ongoing_txn_producer_id: i64 [6 +] [default -1];
        /// The producer epoch of the ongoing prepared transaction, or -1.
        ongoing_txn_producer_epoch: i16 [6 +] [default -1];
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::message::{decode_message, encode_message};
    use crate::{Reader, Writer};

    /// Covers version 6 by hand, because the reference codec only supports up to version 5.
    #[test]
    fn version_6_field_layout_matches_the_kafka_schema() {
        let request = InitProducerIdRequest {
            transactional_id: None,
            transaction_timeout_ms: 60_000,
            producer_id: 1,
            producer_epoch: 2,
            enable_2pc: true,
            keep_prepared_txn: false,
        };
        let mut out = Writer::new();
        encode_message(&request, 6, &mut out).unwrap();
        let bytes = [
            &[0, 0, 0, 0xea, 0x60][..],
            &1_i64.to_be_bytes(),
            &[0, 2, 1, 0, 0],
        ];
        assert_eq!(out.as_bytes(), bytes.concat());
        let bytes = bytes.concat().into();
        let mut read = InitProducerIdRequest::default();
        decode_message(&mut read, 6, &mut Reader::new(&bytes)).unwrap();
        assert_eq!(read, request);
    }
}
