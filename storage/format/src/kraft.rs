//! Converts batches to the restricted form that Kafka's Raft nodes can read.
//!
//! Their reader (`org.apache.kafka.raft.internals.RecordsIterator`) crashes the node on a data
//! record with a key, a header, no value or a timestamp delta. It also mishandles short reads from
//! a decompressor, so batches must be uncompressed.

use crate::batch::{BATCH_BYTES_MAX, BATCH_HEADER_BYTES, BatchError, Codec};
use crate::compressed::Decompressor;
use crate::crc::crc32c;
use crate::produced::check_produced;
use crate::varint::read_zigzag_i64;

/// Validates a batch with [`check_produced`] and rewrites it for Kafka's Raft nodes: uncompressed,
/// with the batch's timestamp on every record.
///
/// # Errors
/// Also returns `Record` for a record with a key, headers or no value, and `Decompressed` if the
/// records exceed `bytes_max` or the batch size limit.
pub fn for_kraft(
    batch: &[u8],
    bytes_max: u64,
    decompressor: &mut Decompressor,
) -> Result<Vec<u8>, BatchError> {
    let info = check_produced(batch)?;
    let mut plain = batch[..BATCH_HEADER_BYTES].to_vec();
    if info.codec == Codec::None {
        plain.extend_from_slice(&batch[BATCH_HEADER_BYTES..]);
    } else {
        let batch_max = BATCH_BYTES_MAX - BATCH_HEADER_BYTES;
        decompressor.decompress(batch, bytes_max.min(batch_max as u64), &mut plain)?;
    }
    let mut records = &mut plain[BATCH_HEADER_BYTES..];
    for index in 0..info.count {
        let settled = zero_timestamp_delta(records);
        records = settled.map_err(|fault| BatchError::Record { index, fault })?;
    }
    let length = i32::try_from(plain.len() - 12).expect("bounded above");
    plain[8..12].copy_from_slice(&length.to_be_bytes());
    plain[21..23].fill(0); // attributes: not compressed
    plain.copy_within(27..35, 35); // greatest timestamp: that of the batch
    let crc = crc32c(&plain[21..]);
    plain[17..21].copy_from_slice(&crc.to_be_bytes());
    Ok(plain)
}

/// Zeroes the timestamp delta of the first record, which must be well formed, and returns the
/// remaining records.
fn zero_timestamp_delta(records: &mut [u8]) -> Result<&mut [u8], &'static str> {
    let mut rest = &*records;
    let length = read_varint(&mut rest);
    let end = records.len() - rest.len() + usize::try_from(length).expect("checked");
    let (record, others) = records.split_at_mut(end);
    let mut rest = &record[record.len() - length as usize + 1..]; // behind the attributes
    let delta_at = record.len() - rest.len();
    read_varint(&mut rest);
    let delta_end = record.len() - rest.len();
    read_varint(&mut rest); // offset delta
    if read_varint(&mut rest) >= 0 {
        return Err("it has a key, which Kafka's raft nodes cannot read (records=kraft)");
    }
    let value = usize::try_from(read_varint(&mut rest)).unwrap_or(0);
    if value == 0 {
        return Err("it has no value, which Kafka's raft nodes cannot read (records=kraft)");
    }
    if read_varint(&mut &rest[value..]) > 0 {
        return Err("it has headers, which Kafka's raft nodes cannot read (records=kraft)");
    }
    // Encode zero as a padded varint of the same length, so that no bytes move.
    record[delta_at..delta_end].fill(0x80);
    record[delta_end - 1] = 0;
    Ok(others)
}

fn read_varint(from: &mut &[u8]) -> i64 {
    read_zigzag_i64(from).expect("the record is well formed")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BatchBuilder, NewRecord, records};
    use std::io::Write;

    fn produced(batch: BatchBuilder, timestamps: &[i64]) -> Vec<u8> {
        let mut batch = batch;
        for timestamp in timestamps {
            let value = timestamp.to_string();
            batch.push(NewRecord::value(*timestamp, value.as_bytes()));
        }
        batch.build()
    }

    fn convert_for_kraft(batch: &[u8]) -> Result<Vec<u8>, BatchError> {
        for_kraft(batch, u64::MAX, &mut Decompressor::new())
    }

    /// Returns a gzip-compressed copy of `batch`.
    fn compressed(batch: &[u8]) -> Vec<u8> {
        let mut out = batch[..BATCH_HEADER_BYTES].to_vec();
        let mut gzip = flate2::write::GzEncoder::new(&mut out, flate2::Compression::fast());
        gzip.write_all(&batch[BATCH_HEADER_BYTES..]).unwrap();
        gzip.finish().unwrap();
        let length = out.len() as i32 - 12;
        out[8..12].copy_from_slice(&length.to_be_bytes());
        out[22] = 1;
        let crc = crc32c(&out[21..]);
        out[17..21].copy_from_slice(&crc.to_be_bytes());
        out
    }

    #[test]
    fn kraft_rewrite_only_sets_record_timestamps_to_the_batch_timestamp() {
        let times = [1_000, 1_001, 999, 1_700_000_000_000, i64::MAX, 1_000];
        let sent = produced(BatchBuilder::produced().idempotent(7, 3, 40), &times);
        for batch in [sent.clone(), compressed(&sent)] {
            let plain = convert_for_kraft(&batch).unwrap();
            let info = check_produced(&plain).unwrap();
            assert_eq!(info.codec, Codec::None);
            assert_eq!((info.base_timestamp, info.max_timestamp), (1_000, 1_000));
            let of_producer = (info.producer_id, info.producer_epoch, info.base_sequence);
            assert_eq!(of_producer, (7, 3, 40));
            assert_eq!(plain.len(), sent.len());
            let found: Vec<_> = records(&plain).unwrap().map(Result::unwrap).collect();
            for (record, time) in found.iter().zip(times) {
                assert_eq!(record.timestamp, 1_000);
                assert_eq!(record.value, Some(time.to_string().as_bytes()));
            }
            assert_eq!(found.len(), times.len());
            assert_eq!(convert_for_kraft(&plain).unwrap(), plain, "settled twice");
        }
    }

    #[test]
    fn batch_that_kafka_cannot_read_is_refused_with_the_reason() {
        let good = NewRecord::value(1, b"value");
        for (record, word) in [
            (
                NewRecord {
                    key: Some(b""),
                    ..good
                },
                "key",
            ),
            (
                NewRecord {
                    value: None,
                    ..good
                },
                "value",
            ),
            (
                NewRecord {
                    value: Some(b""),
                    ..good
                },
                "value",
            ),
            (
                NewRecord {
                    headers: &[("h", None)],
                    ..good
                },
                "headers",
            ),
        ] {
            let mut batch = BatchBuilder::produced();
            batch.push(good);
            batch.push(record);
            let batch = batch.build();
            for batch in [compressed(&batch), batch] {
                let told = convert_for_kraft(&batch).unwrap_err().to_string();
                assert!(told.starts_with("record 1"), "{told}");
                assert!(told.contains(word), "{told}");
            }
        }
    }

    #[test]
    fn kraft_rewrite_refuses_a_corrupt_batch_instead_of_recomputing_its_crc() {
        let mut batch = produced(BatchBuilder::produced(), &[1, 2]);
        *batch.last_mut().unwrap() ^= 1;
        assert!(matches!(
            convert_for_kraft(&batch),
            Err(BatchError::Crc { .. })
        ));
    }

    #[test]
    fn batch_that_decompresses_beyond_the_size_limit_is_refused() {
        let value = vec![0; BATCH_BYTES_MAX];
        let mut batch = BatchBuilder::produced();
        batch.push(NewRecord::value(1, &value));
        let error = convert_for_kraft(&compressed(&batch.build())).unwrap_err();
        assert!(matches!(error, BatchError::Decompressed(_)), "{error}");
    }
}
