//! The ages of keys with a TTL, as a control record of type 10009. A leader writes such records so
//! that a later leader need not restart every TTL. `quorate-etcd` has the same bytes in its
//! commands, for leases.
//!
//! A key is named by its *position*, which is the offset of its value or the serial number of a
//! lease. Keys that were written together have the same age, so ages are stored for ranges.
//!
//! The value has two bytes for its version, which is 0, and one for its kind. All other fields are
//! unsigned varints.
//!
//! | kind | fields | log version |
//! |---|---|---|
//! | 0, a handover | ranges | 4, because a node that ignores it only restarts the TTLs |
//! | 1, saved ages | history id, examined end, ranges | 5 |
//! | 2, voided ages | count, positions | 5 |
//!
//! Ranges are ascending, and follow their count. Each has its distance from the end of the previous
//! one, its length, and its age in milliseconds.

use crate::control::{control_batch, first_control_record_value};
use crate::varint::{put_unsigned, read_unsigned};
use quorate_types::{Epoch, Offset};

const AGES_RECORD_TYPE: i16 = 10_009;

const HANDOVER_KIND: u8 = 0;
const SAVE_KIND: u8 = 1;
const VOID_KIND: u8 = 2;

/// A lower bound of the time since each key in `start..end` was written or last renewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AgeRange {
    /// The first position.
    pub start: u64,
    /// The position after the last one.
    pub end: u64,
    /// The age of the youngest key.
    pub age_ms: u64,
}

/// What a leader tells later leaders about the ages of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AgesRecord {
    /// The ages for the leader of the next epoch. They replace an earlier handover, so an empty
    /// list withdraws it.
    Handover(Vec<AgeRange>),
    /// The ages of keys with long TTLs, which replace all saved ages.
    Save {
        /// The id of the history in which the ages hold.
        history_id: u64,
        /// The position from which the leader has not looked at the keys.
        examined_end: u64,
        /// The ages.
        ranges: Vec<AgeRange>,
    },
    /// The positions of keys that are being renewed, and whose saved ages are therefore void.
    Void(Vec<u64>),
}

impl AgesRecord {
    /// Builds the control batch for this record, with no offset assigned yet.
    #[must_use]
    pub fn to_control_batch(&self, time_ms: i64) -> Vec<u8> {
        let value = [&[0, 0], &self.encode()[..]].concat();
        control_batch((Offset(0), Epoch(0)), time_ms, AGES_RECORD_TYPE, &value)
    }

    /// Decodes a batch built by [`Self::to_control_batch`]. Returns `None` for any other batch.
    #[must_use]
    pub fn from_control_batch(batch: &[u8]) -> Option<Self> {
        let value = first_control_record_value(batch, AGES_RECORD_TYPE)?;
        Self::decode_from(&mut value.strip_prefix(&[0, 0])?)
    }

    /// Returns the record's kind and fields.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        match self {
            Self::Handover(ranges) => {
                out.push(HANDOVER_KIND);
                encode_ranges(&mut out, ranges);
            }
            Self::Save {
                history_id,
                examined_end,
                ranges,
            } => {
                out.push(SAVE_KIND);
                put_unsigned(&mut out, *history_id);
                put_unsigned(&mut out, *examined_end);
                encode_ranges(&mut out, ranges);
            }
            Self::Void(positions) => {
                out.push(VOID_KIND);
                put_unsigned(&mut out, positions.len() as u64);
                for position in positions {
                    put_unsigned(&mut out, *position);
                }
            }
        }
        out
    }

    /// Decodes a record from the front of `rest`. Returns `None` if it is malformed.
    pub fn decode_from(rest: &mut &[u8]) -> Option<Self> {
        match *rest.split_off_first()? {
            HANDOVER_KIND => decode_ranges(rest).map(Self::Handover),
            SAVE_KIND => Some(Self::Save {
                history_id: read_unsigned(rest)?,
                examined_end: read_unsigned(rest)?,
                ranges: decode_ranges(rest)?,
            }),
            VOID_KIND => {
                let positions = (0..read_unsigned(rest)?).map(|_| read_unsigned(rest));
                positions.collect::<Option<_>>().map(Self::Void)
            }
            _ => None,
        }
    }
}

fn encode_ranges(out: &mut Vec<u8>, ranges: &[AgeRange]) {
    put_unsigned(out, ranges.len() as u64);
    let mut previous_end = 0;
    for range in ranges {
        assert!(previous_end <= range.start, "ranges are ascending");
        put_unsigned(out, range.start - previous_end);
        put_unsigned(out, range.end - range.start);
        put_unsigned(out, range.age_ms);
        previous_end = range.end;
    }
}

fn decode_ranges(rest: &mut &[u8]) -> Option<Vec<AgeRange>> {
    let mut ranges = Vec::new();
    let mut end = 0_u64;
    for _ in 0..read_unsigned(rest)? {
        let start = end.checked_add(read_unsigned(rest)?)?;
        end = start.checked_add(read_unsigned(rest)?)?;
        let age_ms = read_unsigned(rest)?;
        ranges.push(AgeRange { start, end, age_ms });
    }
    Some(ranges)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_round_trips_and_a_truncated_record_is_refused() {
        let range = |start, end, age_ms| AgeRange { start, end, age_ms };
        let ranges = vec![range(3, 4, 0), range(4, 1 << 60, 2_592_000_000)];
        for record in [
            AgesRecord::Handover(Vec::new()),
            AgesRecord::Handover(ranges.clone()),
            AgesRecord::Void(vec![9, 0, u64::MAX]),
            AgesRecord::Save {
                history_id: u64::MAX,
                examined_end: 77,
                ranges,
            },
        ] {
            let bytes = record.encode();
            for end in 0..bytes.len() {
                assert_eq!(AgesRecord::decode_from(&mut &bytes[..end]), None);
            }
            let batch = record.to_control_batch(0);
            assert_eq!(AgesRecord::from_control_batch(&batch), Some(record));
        }
    }
}
