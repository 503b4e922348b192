//! Builds uncompressed Kafka record batches.

use crate::batch::{BATCH_HEADER_BYTES, BatchHeader, stamp};
use crate::crc::crc32c;
use crate::varint::{
    put_signed, put_unsigned, read_nullable_bytes, read_zigzag_i32, read_zigzag_i64,
    signed_encoded_len,
};
use quorate_types::{Epoch, Offset};

/// A record header: a key and an optional value.
pub type Header<'a> = (&'a str, Option<&'a [u8]>);

/// A record to be put into a batch.
#[derive(Clone, Copy, Debug, Default)]
pub struct NewRecord<'a> {
    /// The record's timestamp in milliseconds.
    pub timestamp: i64,
    /// The record's key, if any.
    pub key: Option<&'a [u8]>,
    /// The record's value, if any.
    pub value: Option<&'a [u8]>,
    /// The record's headers, in order.
    pub headers: &'a [Header<'a>],
}

impl<'a> NewRecord<'a> {
    /// Creates a record with no key or headers.
    #[must_use]
    pub fn value(timestamp: i64, value: &'a [u8]) -> Self {
        Self {
            timestamp,
            value: Some(value),
            ..Self::default()
        }
    }

    /// Returns the size of a batch that has only this record.
    #[must_use]
    pub fn single_record_batch_bytes(&self) -> usize {
        let length = self.encoded_length(0, 0);
        BATCH_HEADER_BYTES + signed_encoded_len(length as i64) + length
    }

    /// Returns the value of the record's length field.
    fn encoded_length(&self, timestamp_delta: i64, offset_delta: i32) -> usize {
        let header_bytes = |(key, value): &Header<'_>| {
            nullable_field_size(Some(key.as_bytes())) + nullable_field_size(*value)
        };
        1 + signed_encoded_len(timestamp_delta)
            + signed_encoded_len(offset_delta.into())
            + nullable_field_size(self.key)
            + nullable_field_size(self.value)
            + signed_encoded_len(self.headers.len() as i64)
            + self.headers.iter().map(header_bytes).sum::<usize>()
    }
}

/// A batch that is being filled.
#[derive(Clone, Debug)]
pub struct BatchBuilder {
    base_offset: Offset,
    epoch: Epoch,
    attributes: i16,
    base_timestamp: i64,
    max_timestamp: i64,
    producer: (i64, i16, i32),
    count: i32,
    /// Space for the header, followed by the encoded records.
    bytes: Vec<u8>,
}

impl BatchBuilder {
    /// Starts a data batch at `base_offset` in `epoch`.
    #[must_use]
    pub fn new(base_offset: Offset, epoch: Epoch) -> Self {
        Self {
            base_offset,
            epoch,
            ..Self::produced()
        }
    }

    /// Starts a batch like [`Self::produced`], with memory for a total size of `capacity` bytes.
    #[must_use]
    pub fn with_capacity(capacity: usize) -> Self {
        let mut bytes = Vec::with_capacity(capacity);
        bytes.extend_from_slice(&[0; BATCH_HEADER_BYTES]);
        Self {
            base_offset: Offset(0),
            epoch: Epoch(-1),
            attributes: 0,
            base_timestamp: -1,
            max_timestamp: -1,
            producer: (-1, -1, -1),
            count: 0,
            bytes,
        }
    }

    /// Starts a batch as a producer sends it, with base offset 0 and no epoch.
    #[must_use]
    pub fn produced() -> Self {
        Self::with_capacity(4 * BATCH_HEADER_BYTES)
    }

    /// Starts a control batch at `base_offset` in `epoch`.
    #[must_use]
    pub fn control(base_offset: Offset, epoch: Epoch) -> Self {
        Self {
            attributes: 0x20,
            ..Self::new(base_offset, epoch)
        }
    }

    /// Sets the ID, epoch and base sequence of an idempotent producer.
    #[must_use]
    pub fn idempotent(mut self, id: i64, epoch: i16, base_sequence: i32) -> Self {
        self.producer = (id, epoch, base_sequence);
        self
    }

    /// Adds a record. The first one's timestamp is the batch's base timestamp.
    ///
    /// # Panics
    /// Panics if the batch has 2^31 - 1 records, or a length exceeds 2^31 - 1.
    pub fn push(&mut self, record: NewRecord<'_>) {
        let time = self.timestamp_delta(record.timestamp);
        // The length comes first, so it is computed, and each byte is copied once.
        let length = record.encoded_length(time, self.count);
        let out = &mut self.bytes;
        let end = out.len() + signed_encoded_len(length as i64) + length;
        out.reserve(end - out.len());
        put_length(out, length);
        out.push(0);
        put_signed(out, time);
        put_signed(out, self.count.into());
        put_nullable_bytes(out, record.key);
        put_nullable_bytes(out, record.value);
        put_length(out, record.headers.len());
        for (key, value) in record.headers {
            put_nullable_bytes(out, Some(key.as_bytes()));
            put_nullable_bytes(out, *value);
        }
        assert_eq!(out.len(), end, "the computed length of a record");
        self.count = self.count.checked_add(1).expect("records of one batch");
    }

    /// Adds all records of another batch, and keeps their timestamps.
    ///
    /// # Panics
    /// Panics unless `batch` is uncompressed and has passed
    /// [`check_produced`](crate::check_produced).
    pub fn push_batch(&mut self, batch: &[u8]) {
        let header = BatchHeader::parse(batch).expect("a checked batch");
        let mut rest = &batch[BATCH_HEADER_BYTES..];
        for _ in 0..header.count {
            self.copy_record(header.base_timestamp, &mut rest)
                .expect("a checked record");
        }
    }

    /// Adds all records of another batch like [`Self::push_batch`], and gives the first of them one
    /// more header.
    ///
    /// # Panics
    /// Panics like [`Self::push_batch`].
    pub fn push_batch_with_header(&mut self, batch: &[u8], header: Header<'_>) {
        let parsed = BatchHeader::parse(batch).expect("a checked batch");
        let mut rest = &batch[BATCH_HEADER_BYTES..];
        let first = with_further_header(&mut rest, header).expect("a checked record");
        self.copy_record(parsed.base_timestamp, &mut &first[..])
            .expect("a checked record");
        for _ in 1..parsed.count {
            self.copy_record(parsed.base_timestamp, &mut rest)
                .expect("a checked record");
        }
    }

    /// Returns one builder for each record of `batch`.
    ///
    /// # Panics
    /// Panics like [`Self::push_batch`].
    pub fn split(batch: &[u8]) -> impl Iterator<Item = Self> {
        let header = BatchHeader::parse(batch).expect("a checked batch");
        let mut rest = &batch[BATCH_HEADER_BYTES..];
        (0..header.count).map(move |_| {
            let mut single = Self::produced();
            single
                .copy_record(header.base_timestamp, &mut rest)
                .expect("a checked record");
            single
        })
    }

    /// Moves the first record of `rest` into this batch, with new timestamp and offset deltas.
    fn copy_record(&mut self, base_timestamp: i64, rest: &mut &[u8]) -> Option<()> {
        let length = usize::try_from(read_zigzag_i32(rest)?).ok()?;
        let (attributes, mut fields) = rest.split_off(..length)?.split_first()?;
        let time = self.timestamp_delta(base_timestamp.wrapping_add(read_zigzag_i64(&mut fields)?));
        read_zigzag_i32(&mut fields)?;
        let out = &mut self.bytes;
        let index = self.count.into();
        put_length(
            out,
            1 + signed_encoded_len(time) + signed_encoded_len(index) + fields.len(),
        );
        out.push(*attributes);
        put_signed(out, time);
        put_signed(out, index);
        out.extend_from_slice(fields);
        self.count = self.count.checked_add(1)?;
        Some(())
    }

    /// Accounts for the timestamp of the next record, and returns its distance from the first.
    fn timestamp_delta(&mut self, timestamp: i64) -> i64 {
        if self.count == 0 {
            self.base_timestamp = timestamp;
            self.max_timestamp = timestamp;
        }
        self.max_timestamp = self.max_timestamp.max(timestamp);
        timestamp.wrapping_sub(self.base_timestamp)
    }

    /// Returns the number of records added.
    #[must_use]
    pub fn count(&self) -> i32 {
        self.count
    }

    /// Returns the current size in bytes, including the header.
    #[must_use]
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the finished batch.
    ///
    /// # Panics
    /// Panics if it has no record, or is longer than 2 GiB.
    #[must_use]
    pub fn build(self) -> Vec<u8> {
        let mut bytes = self.build_without_crc();
        let crc = crc32c(&bytes[21..]);
        bytes[17..21].copy_from_slice(&crc.to_be_bytes());
        bytes
    }

    /// Builds like [`Self::build`], for a caller that changes the batch and computes the CRC then.
    #[must_use]
    pub fn build_without_crc(self) -> Vec<u8> {
        assert!(self.count > 0, "a batch without records");
        let mut bytes = self.bytes;
        let length = i32::try_from(bytes.len() - 12).expect("length of a batch");
        let (id, producer_epoch, sequence) = self.producer;
        stamp(&mut bytes, self.base_offset, self.epoch);
        bytes[8..12].copy_from_slice(&length.to_be_bytes());
        bytes[16] = 2;
        bytes[21..23].copy_from_slice(&self.attributes.to_be_bytes());
        bytes[23..27].copy_from_slice(&(self.count - 1).to_be_bytes());
        bytes[27..35].copy_from_slice(&self.base_timestamp.to_be_bytes());
        bytes[35..43].copy_from_slice(&self.max_timestamp.to_be_bytes());
        bytes[43..51].copy_from_slice(&id.to_be_bytes());
        bytes[51..53].copy_from_slice(&producer_epoch.to_be_bytes());
        bytes[53..57].copy_from_slice(&sequence.to_be_bytes());
        bytes[57..61].copy_from_slice(&self.count.to_be_bytes());
        bytes
    }
}

/// Takes the first record of `rest`, and returns a copy that has `header` after its own headers.
fn with_further_header(rest: &mut &[u8], (name, value): Header<'_>) -> Option<Vec<u8>> {
    let length = usize::try_from(read_zigzag_i32(rest)?).ok()?;
    let body = rest.split_off(..length)?;
    let mut fields = body.get(1..)?;
    read_zigzag_i64(&mut fields)?; // the timestamp
    read_zigzag_i32(&mut fields)?; // the offset
    read_nullable_bytes(&mut fields, "").ok()?; // the key
    read_nullable_bytes(&mut fields, "").ok()?; // the value
    let mut new_body = body[..body.len() - fields.len()].to_vec();
    let header_count = read_zigzag_i32(&mut fields)?;
    put_signed(&mut new_body, i64::from(header_count) + 1);
    new_body.extend_from_slice(fields);
    put_nullable_bytes(&mut new_body, Some(name.as_bytes()));
    put_nullable_bytes(&mut new_body, value);
    let mut record = Vec::new();
    put_length(&mut record, new_body.len());
    record.append(&mut new_body);
    Some(record)
}

fn nullable_field_size(bytes: Option<&[u8]>) -> usize {
    bytes.map_or(1, |bytes| {
        signed_encoded_len(bytes.len() as i64) + bytes.len()
    })
}

fn put_nullable_bytes(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    match bytes {
        Some(bytes) => {
            put_length(out, bytes.len());
            out.extend_from_slice(bytes);
        }
        None => put_signed(out, -1),
    }
}

fn put_length(out: &mut Vec<u8>, length: usize) {
    let length = i32::try_from(length).expect("a length inside a batch");
    put_unsigned(out, u64::from(length.unsigned_abs()) << 1);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::tests::GOLDEN_LOG;
    use crate::{BatchHeader, records};

    /// Conformance 277. The builder produces the same bytes for a data batch as Kafka does.
    #[test]
    fn a_built_data_batch_matches_kafka_byte_for_byte() {
        let golden = BatchHeader::parse_whole(&GOLDEN_LOG[91..]).unwrap();
        let mut builder = BatchBuilder::new(Offset(1), Epoch(1));
        builder.push(NewRecord::value(golden.base_timestamp, &[0; 32]));
        assert_eq!(builder.build(), &GOLDEN_LOG[91..91 + golden.size]);
    }

    #[test]
    fn keys_values_headers_and_timestamps_round_trip() {
        let mut builder = BatchBuilder::new(Offset(40), Epoch(3)).idempotent(9, 1, 100);
        builder.push(NewRecord {
            timestamp: 500,
            key: Some(b"k"),
            value: None,
            headers: &[("a", Some(b"1")), ("b", None)],
        });
        builder.push(NewRecord::value(450, b""));
        let batch = builder.build();
        let header = BatchHeader::parse_whole(&batch).unwrap();
        assert_eq!((header.producer_id, header.base_sequence), (9, 100));
        assert_eq!((header.base_timestamp, header.max_timestamp), (500, 500));
        assert_eq!(header.last_offset(), Offset(41));
        let read: Vec<_> = records(&batch).unwrap().map(Result::unwrap).collect();
        assert_eq!(
            Vec::from_iter(&read[0].headers),
            [(&b"a"[..], Some(&b"1"[..])), (b"b", None)]
        );
        assert_eq!(
            Vec::from_iter(read[0].headers.copy_to_owned()),
            [("a".into(), Some("1".into())), ("b".into(), None)]
        );
        assert_eq!((read[0].key, read[0].value), (Some(&b"k"[..]), None));
        assert_eq!((read[1].offset, read[1].timestamp), (Offset(41), 450));
        assert_eq!(read[1].value, Some(&b""[..]));
    }
}
