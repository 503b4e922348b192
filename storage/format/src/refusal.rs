//! A refused batch, as a control record of type 10003. It needs log version 2.
//!
//! | bytes | field of the value |
//! |---|---|
//! | 2 | version, 0 |
//! | 8, 2 | id and epoch of the producer; -1 if it is not idempotent |
//! | 4, 4, 4 | first and last sequence number, and CRC of the batch |
//! | 4, 4 | first sequence number and CRC of the first of several refused batches in a row |
//! | 2 | error code |
//! | 1 | the failed condition: 0 offset, 1 absent, 2 other, 3 end, 4 part, 255 none |
//! | 4, 8 | its record, and the actual offset or -1 |

use crate::conditions::{CONDITION_HEADER_NAMES, FailedCondition};
use crate::control::{control_batch, first_control_record_value};
use bytes::{Buf, BufMut};
use quorate_types::{Epoch, ErrorCode, Offset};

const REFUSAL_RECORD_TYPE: i16 = 10_003;

/// A logged rejection of a batch, which lets a later leader reject a retry in the same way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RefusedBatchRecord {
    /// The id of the batch's producer.
    pub producer_id: i64,
    /// The epoch of that producer.
    pub producer_epoch: i16,
    /// The sequence number of the batch's first record.
    pub first_sequence: i32,
    /// The sequence number of the batch's last record.
    pub last_sequence: i32,
    /// The CRC in the batch's header.
    pub crc: u32,
    /// The first sequence number in the producer's current run of consecutively rejected batches.
    pub refused_run_first_sequence: i32,
    /// The CRC of the refused batch at `refused_run_first_sequence`.
    pub refused_run_first_crc: u32,
    /// The error with which the batch was rejected.
    pub error: ErrorCode,
    /// The condition that failed, if one caused the rejection.
    pub failed_condition: Option<FailedCondition>,
}

impl RefusedBatchRecord {
    /// The encoded size of a refusal.
    pub const ENCODED_BYTES: usize = 45;

    /// Builds the control batch for this refusal, with no offset assigned yet.
    #[must_use]
    pub fn to_control_batch(&self, time_ms: i64) -> Vec<u8> {
        let mut value = vec![0, 0];
        self.encode_into(&mut value);
        control_batch((Offset(0), Epoch(0)), time_ms, REFUSAL_RECORD_TYPE, &value)
    }

    /// Decodes a batch built by [`Self::to_control_batch`]. Returns `None` for any other batch.
    #[must_use]
    pub fn from_control_batch(batch: &[u8]) -> Option<Self> {
        Self::decode_from(
            &mut first_control_record_value(batch, REFUSAL_RECORD_TYPE)?.strip_prefix(&[0, 0])?,
        )
    }

    /// Appends the encoded record to `out`.
    pub fn encode_into(&self, out: &mut Vec<u8>) {
        out.put_i64(self.producer_id);
        out.put_i16(self.producer_epoch);
        out.put_i32(self.first_sequence);
        out.put_i32(self.last_sequence);
        out.put_u32(self.crc);
        out.put_i32(self.refused_run_first_sequence);
        out.put_u32(self.refused_run_first_crc);
        out.put_i16(self.error.0);
        let failed = self
            .failed_condition
            .unwrap_or(FailedCondition::new(0, "", None));
        let kind = CONDITION_HEADER_NAMES
            .iter()
            .position(|name| *name == failed.name);
        out.put_u8(kind.map_or(u8::MAX, |kind| kind as u8));
        out.put_u32(failed.record);
        out.put_i64(failed.actual.map_or(-1, |actual| actual.0));
    }

    /// Decodes a record from the front of `rest`. Returns `None` if it is malformed.
    pub fn decode_from(rest: &mut &[u8]) -> Option<Self> {
        let mut fields = rest.split_off(..Self::ENCODED_BYTES)?;
        Some(Self {
            producer_id: fields.get_i64(),
            producer_epoch: fields.get_i16(),
            first_sequence: fields.get_i32(),
            last_sequence: fields.get_i32(),
            crc: fields.get_u32(),
            refused_run_first_sequence: fields.get_i32(),
            refused_run_first_crc: fields.get_u32(),
            error: ErrorCode(fields.get_i16()),
            failed_condition: CONDITION_HEADER_NAMES
                .get(usize::from(fields.get_u8()))
                .map(|name| {
                    let record = fields.get_u32();
                    let actual = fields.get_i64();
                    FailedCondition::new(record, name, (actual >= 0).then_some(Offset(actual)))
                }),
        })
    }
}
