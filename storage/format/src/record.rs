//! The records inside an uncompressed batch. Reads in place, trusts nothing.
//!
//! | field | encoding |
//! |---|---|
//! | length of what follows | zigzag varint |
//! | attributes | int8 |
//! | timestamp delta | zigzag varint, 64 bits |
//! | offset delta | zigzag varint |
//! | key length, key | zigzag varint, -1 for none |
//! | value length, value | zigzag varint, -1 for none |
//! | header count | zigzag varint |
//! | per header: key length, key, value length, value | zigzag varints; the key is always there |

use crate::batch::{BATCH_HEADER_BYTES, BatchError, BatchHeader, Codec};
use crate::headers::Headers;
use crate::varint::{read_nullable_bytes, read_zigzag_i32, read_zigzag_i64};
use quorate_types::Offset;

/// One record, pointing into its batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// The record's offset.
    pub offset: Offset,
    /// The record's timestamp in ms.
    pub timestamp: i64,
    /// The record's key, if it has one.
    pub key: Option<&'a [u8]>,
    /// The record's value, if it has one.
    pub value: Option<&'a [u8]>,
    /// The record's headers, in order.
    pub headers: Headers<&'a [u8]>,
}

/// Iterates over the records of an uncompressed batch, without checking its CRC.
///
/// # Errors
/// Returns errors from [`BatchHeader::parse`], `Cut` if the batch is incomplete, or `Compressed`.
pub fn records(batch: &[u8]) -> Result<Records<'_>, BatchError> {
    let header = BatchHeader::parse(batch)?;
    if header.codec() != Codec::None {
        return Err(BatchError::Compressed(header.codec()));
    }
    let Some(bytes) = batch.get(BATCH_HEADER_BYTES..header.size) else {
        return Err(BatchError::Cut {
            needed: header.size,
            found: batch.len(),
        });
    };
    Ok(Records::new(header, bytes))
}

/// The iterator returned by [`records`]. It stops after the first error. Extra bytes after the last
/// record are an error.
#[derive(Clone, Debug)]
pub struct Records<'a> {
    header: BatchHeader,
    bytes: &'a [u8],
    next_record_index: i32,
    /// The next record has at least this offset delta.
    next_offset_delta_min: i32,
}

impl<'a> Iterator for Records<'a> {
    type Item = Result<Record<'a>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.next_record_index >= self.header.count {
            let left_over = !self.bytes.is_empty();
            self.bytes = &[];
            return left_over
                .then(|| self.malformed_record_error("unexpected bytes follow the last record"));
        }
        match self.decode_next_record() {
            Ok(record) => {
                self.next_record_index += 1;
                Some(Ok(record))
            }
            Err(fault) => {
                let error = self.malformed_record_error(fault);
                self.bytes = &[];
                self.next_record_index = i32::MAX;
                Some(error)
            }
        }
    }
}

impl<'a> Records<'a> {
    /// Creates an iterator over `bytes`, the uncompressed records of the batch with `header`.
    pub(super) fn new(header: BatchHeader, bytes: &'a [u8]) -> Self {
        Self {
            header,
            bytes,
            next_record_index: 0,
            next_offset_delta_min: 0,
        }
    }

    fn malformed_record_error<T>(&self, fault: &'static str) -> Result<T, BatchError> {
        Err(BatchError::Record {
            index: self.next_record_index,
            fault,
        })
    }

    fn decode_next_record(&mut self) -> Result<Record<'a>, &'static str> {
        let length = read_zigzag_i32(&mut self.bytes).ok_or("its length is missing")?;
        let length = usize::try_from(length).map_err(|_| "its length is negative")?;
        let (mut bytes, rest) = self
            .bytes
            .split_at_checked(length)
            .ok_or("it is longer than the batch")?;
        self.bytes = rest;
        let record = self.decode_record_body(&mut bytes)?;
        if !bytes.is_empty() {
            return Err("it is shorter than its length field");
        }
        Ok(record)
    }

    fn decode_record_body(&mut self, bytes: &mut &'a [u8]) -> Result<Record<'a>, &'static str> {
        let (_attributes, rest) = bytes.split_first().ok_or("its attributes are missing")?;
        *bytes = rest;
        let timestamp_delta = read_zigzag_i64(bytes).ok_or("its timestamp is missing")?;
        let offset_delta = read_zigzag_i32(bytes).ok_or("its offset is missing")?;
        let is_next = self
            .header
            .is_valid_offset_delta(self.next_record_index, offset_delta.into());
        if !is_next || offset_delta < self.next_offset_delta_min {
            return Err("its offset is not the next one");
        }
        self.next_offset_delta_min = offset_delta.saturating_add(1);
        Ok(Record {
            offset: Offset(self.header.base_offset.0 + i64::from(offset_delta)),
            timestamp: self
                .header
                .base_timestamp
                .checked_add(timestamp_delta)
                .ok_or("its timestamp is out of range")?,
            key: read_nullable_bytes(bytes, "its key is truncated")?,
            value: read_nullable_bytes(bytes, "its value is truncated")?,
            headers: Headers::take_from(bytes)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::tests::GOLDEN_LOG;

    /// Conformance 278. Control and data records written by Kafka are decoded correctly.
    #[test]
    fn records_of_kafkas_batches_are_read() {
        let change: Vec<_> = records(GOLDEN_LOG).unwrap().collect();
        assert_eq!(change.len(), 1);
        let record = change[0].as_ref().unwrap();
        assert_eq!(record.key, Some(&[0, 0, 0, 2][..]));
        assert_eq!(record.value.unwrap().len(), 19);
        let data: Vec<_> = records(&GOLDEN_LOG[91..]).unwrap().collect();
        let record = data[0].as_ref().unwrap();
        assert_eq!((record.offset, record.key), (Offset(1), None));
        assert_eq!(record.value, Some(&[0; 32][..]));
    }

    #[test]
    fn corrupt_record_byte_causes_no_panic_and_no_read_past_the_batch() {
        for at in 57..91 {
            for value in 0..=255 {
                let mut batch = GOLDEN_LOG[..91].to_vec();
                batch[at] = value;
                if let Ok(walk) = records(&batch) {
                    assert!(walk.take(1000).count() < 1000);
                }
            }
        }
    }
}
