//! Validates batches from producers. Every record is checked, because a malformed batch with a
//! valid CRC would be committed and then block every consumer.

use crate::batch::{
    BATCH_BYTES_MAX, BATCH_HEADER_BYTES, BatchError, BatchHeader, Codec, TIMESTAMP_TYPE_FIELD_NAME,
    read_byte_array, stamp,
};
use crate::compressed::Decompressor;
use crate::crc::crc32c;
use crate::record_check::{CheckedRecords, PRODUCED_ITEMS_MAX, RecordsError, check_records};
use quorate_types::{Epoch, Offset};

/// The leader epoch of a produced batch whose base offset is a floor. Kafka's clients send -1 or 0.
const DEDUP_FLOOR_SENTINEL_EPOCH: Epoch = Epoch(-10_000);

/// The metadata of a validated producer batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchInfo {
    /// The number of records, at least 1.
    pub count: i32,
    /// The batch's size in bytes.
    pub size: usize,
    /// The compression codec. Compressed records must still be validated with
    /// [`crate::Decompressor`].
    pub codec: Codec,
    /// Timestamp of the batch in ms.
    pub base_timestamp: i64,
    /// The largest record timestamp in milliseconds, as declared by the producer.
    pub max_timestamp: i64,
    /// The producer ID, or -1 if the producer is not idempotent.
    pub producer_id: i64,
    /// The producer epoch, or -1 if the producer is not idempotent.
    pub producer_epoch: i16,
    /// The first sequence number, or -1 if the producer is not idempotent.
    pub base_sequence: i32,
    /// Whether no record has a value. For a compressed batch, only [`CheckedRecords`] can tell.
    pub has_only_tombstones: bool,
}

/// Validates a batch from a producer.
///
/// `bytes` must be exactly one magic 2 batch of at most [`BATCH_BYTES_MAX`], with base offset 0, a
/// valid CRC, a consistent record count and no attributes except the codec. Uncompressed records
/// must be well formed, and at most 1,048,576 together with their headers.
///
/// # Errors
/// Returns the first violation. Its `error_code` goes into the response.
pub fn check_produced(bytes: &[u8]) -> Result<BatchInfo, BatchError> {
    Ok(validate_and_detect_conditions(bytes)?.0)
}

/// Validates like [`check_produced`], and also returns whether any record has a conditional-append
/// header (`quorate.if.*`). The flag is always false for a compressed batch.
#[inline(always)]
pub fn validate_and_detect_conditions(bytes: &[u8]) -> Result<(BatchInfo, bool), BatchError> {
    if bytes.len() > BATCH_BYTES_MAX {
        return Err(BatchError::TooLarge {
            bytes: bytes.len(),
            limit: BATCH_BYTES_MAX,
        });
    }
    let header = BatchHeader::parse_whole(bytes)?;
    if header.size < bytes.len() {
        return Err(BatchError::TrailingBytes(bytes.len() - header.size));
    }
    check_header_fields(&header)?;
    let checked = (header.codec() == Codec::None)
        .then(|| check_uncompressed_records(&header, bytes, PRODUCED_ITEMS_MAX))
        .transpose()?;
    let info = BatchInfo {
        count: header.count,
        size: header.size,
        codec: header.codec(),
        base_timestamp: header.base_timestamp,
        max_timestamp: header.max_timestamp,
        producer_id: header.producer_id,
        producer_epoch: header.producer_epoch,
        base_sequence: header.base_sequence,
        has_only_tombstones: checked.is_some_and(|checked| checked.has_only_tombstones),
    };
    let has_conditions = checked.is_some_and(|checked| checked.has_condition_headers);
    Ok((info, has_conditions))
}

/// Returns a copy of `batch` with the given producer ID, epoch and base sequence.
#[must_use]
pub fn copy_with_producer_fields(batch: &[u8], id: i64, epoch: i16, sequence: i32) -> Vec<u8> {
    let mut copy = batch.to_vec();
    set_producer_fields(&mut copy, id, epoch, sequence);
    copy
}

/// Returns a copy of an unchecked `batch` whose producer ID is replaced by the result of `map`, or
/// `None` if it has no producer. The checksum of the copy is valid only if the original one is.
pub fn copy_with_mapped_producer_id(batch: &[u8], map: impl FnOnce(i64) -> i64) -> Option<Vec<u8>> {
    let header = batch.first_chunk::<BATCH_HEADER_BYTES>()?;
    let id = Some(i64::from_be_bytes(read_byte_array(header, 43))).filter(|id| *id >= 0)?;
    let mut copy = batch.to_vec();
    copy[43..51].copy_from_slice(&map(id).to_be_bytes());
    let change = crc32c(&batch[21..]) ^ crc32c(&copy[21..]);
    let crc = u32::from_be_bytes(read_byte_array(header, 17)) ^ change;
    copy[17..21].copy_from_slice(&crc.to_be_bytes());
    Some(copy)
}

/// Sets or clears the floor of a produced batch.
///
/// A floor is an offset that was committed before the batch was first sent, so no copy of the batch
/// can be stored below it. A leader that remembers every producer from there on knows whether the
/// batch is a duplicate. The floor travels in two header fields that the checksum does not cover
/// and the leader overwrites, so it never reaches the log.
pub fn set_dedup_floor_offset(batch: &mut [u8], floor: Option<Offset>) {
    match floor {
        Some(floor) => stamp(batch, floor, DEDUP_FLOOR_SENTINEL_EPOCH),
        None => stamp(batch, Offset(0), Epoch(-1)),
    }
}

/// Returns the floor that [`set_dedup_floor_offset`] has given a produced batch.
#[must_use]
pub fn dedup_floor_offset(header: &BatchHeader) -> Option<Offset> {
    (header.epoch == DEDUP_FLOOR_SENTINEL_EPOCH).then_some(header.base_offset)
}

fn set_producer_fields(batch: &mut [u8], id: i64, epoch: i16, sequence: i32) {
    batch[43..51].copy_from_slice(&id.to_be_bytes());
    batch[51..53].copy_from_slice(&epoch.to_be_bytes());
    batch[53..57].copy_from_slice(&sequence.to_be_bytes());
    let crc = crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
}

/// Tags a batch as a state machine proposal from the node session `session`.
///
/// The session is stored as the producer ID, with producer epoch -1. Ordinary producers are not
/// allowed to send that combination.
pub fn mark_batch_as_proposal(batch: &mut [u8], session: i64, sequence: i32) {
    set_producer_fields(batch, session, -1, sequence);
}

/// Checks the first batch of `bytes`, which another node has proposed.
///
/// # Errors
/// Fails if it is malformed, compressed or not marked as a proposal.
pub fn validate_proposed_batch(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
    let header = BatchHeader::parse_whole(bytes)?;
    check_header_fields(&BatchHeader {
        producer_id: -1,
        ..header
    })?;
    if header.codec() != Codec::None {
        return Err(BatchError::Compressed(header.codec()));
    }
    if header.producer_epoch != -1 {
        return Err(BatchError::Field {
            field: "producer epoch",
            value: header.producer_epoch.into(),
        });
    }
    check_uncompressed_records(&header, bytes, u64::MAX)?;
    Ok(header)
}

/// Returns a copy of `batch` whose max timestamp field is recomputed from its records. Some
/// producers leave that field unset, but the time index relies on it.
///
/// # Errors
/// Fails if the batch is incomplete or corrupt, or a record is malformed.
pub fn with_max_timestamp(
    batch: &[u8],
    decompressor: &mut Decompressor,
) -> Result<Vec<u8>, BatchError> {
    let size = BatchHeader::parse_whole(batch)?.size;
    let mut largest = -1;
    for record in decompressor.records(batch)? {
        largest = record?.timestamp.max(largest);
    }
    let mut copy = batch.to_vec();
    copy[35..43].copy_from_slice(&largest.to_be_bytes());
    let crc = crc32c(&copy[21..size]);
    copy[17..21].copy_from_slice(&crc.to_be_bytes());
    Ok(copy)
}

#[inline(always)]
fn check_uncompressed_records(
    header: &BatchHeader,
    batch: &[u8],
    items_max: u64,
) -> Result<CheckedRecords, BatchError> {
    let mut records = &batch[BATCH_HEADER_BYTES..header.size];
    match check_records(&mut records, header, u64::MAX, items_max) {
        Ok(checked) => Ok(checked),
        Err(RecordsError::Record { index, fault }) => Err(BatchError::Record { index, fault }),
        Err(fault) => unreachable!("reading memory: {fault:?}"),
    }
}

fn check_header_fields(header: &BatchHeader) -> Result<(), BatchError> {
    let refuse = |field, value| Err(BatchError::Field { field, value });
    if header.attributes & 0x08 != 0 {
        return refuse(TIMESTAMP_TYPE_FIELD_NAME, 1);
    }
    // Codec bits only: control, transactional and delete horizon are the log's.
    if header.attributes & !0x07 != 0 {
        return refuse("attributes", header.attributes.into());
    }
    if let Codec::Unknown(number) = header.codec() {
        return Err(BatchError::UnknownCodec(number));
    }
    // Kafka's LogValidator.validateBatch asks for 0.
    if header.base_offset.0 != 0 && dedup_floor_offset(header).is_none() {
        return refuse("base offset", header.base_offset.0);
    }
    if header.count < 1 {
        return refuse("record count", header.count.into());
    }
    if header.last_offset_delta != header.count - 1 {
        return refuse("last offset delta", header.last_offset_delta.into());
    }
    if header.producer_id >= 0 && (header.producer_epoch < 0 || header.base_sequence < 0) {
        return refuse("base sequence", header.base_sequence.into());
    }
    // Compressed to nothing, yet with records: no codec has an empty frame.
    if header.size == BATCH_HEADER_BYTES {
        return refuse("record count", header.count.into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BatchBuilder, NewRecord, crc32c};
    use quorate_types::ErrorCode;

    fn two_records() -> Vec<u8> {
        let mut builder = BatchBuilder::produced();
        builder.push(NewRecord::value(1000, b"one"));
        builder.push(NewRecord {
            key: Some(b"key"),
            ..NewRecord::value(1001, b"two")
        });
        builder.build()
    }

    fn sign(batch: &mut [u8]) {
        let crc = crc32c(&batch[21..]);
        batch[17..21].copy_from_slice(&crc.to_be_bytes());
    }

    fn code_after(at: usize, bytes: &[u8]) -> ErrorCode {
        let mut batch = two_records();
        batch[at..at + bytes.len()].copy_from_slice(bytes);
        if at > 20 {
            sign(&mut batch);
        }
        check_produced(&batch).unwrap_err().error_code()
    }

    #[test]
    fn valid_batch_is_accepted() {
        let info = check_produced(&two_records()).unwrap();
        assert_eq!((info.count, info.codec), (2, Codec::None));
        assert_eq!((info.base_timestamp, info.max_timestamp), (1000, 1001));
    }

    #[test]
    fn mapped_producer_id_keeps_a_checksum_valid_or_invalid() {
        assert_eq!(copy_with_mapped_producer_id(&two_records(), |_| 7), None);
        let mut batch = copy_with_producer_fields(&two_records(), 5, 0, 0);
        let mapped = |batch: &[u8]| copy_with_mapped_producer_id(batch, |id| id + 2).unwrap();
        assert_eq!(check_produced(&mapped(&batch)).unwrap().producer_id, 7);
        batch[70] ^= 1;
        let error = check_produced(&mapped(&batch)).unwrap_err();
        assert_eq!(error.error_code(), ErrorCode::CORRUPT_MESSAGE);
    }

    #[test]
    fn invalid_batches_get_kafkas_error_codes() {
        assert_eq!(code_after(17, &[0; 4]), ErrorCode::CORRUPT_MESSAGE);
        assert_eq!(code_after(16, &[1]), ErrorCode::INVALID_RECORD);
        let invalid = ErrorCode::INVALID_RECORD;
        assert_eq!(code_after(21, &[0, 0x20]), invalid, "control");
        assert_eq!(code_after(21, &[0, 0x10]), invalid, "transactional");
        let codec = ErrorCode::UNSUPPORTED_COMPRESSION_TYPE;
        assert_eq!(code_after(21, &[0, 0x05]), codec, "codec 5");
        assert_eq!(code_after(0, &1_i64.to_be_bytes()), invalid, "base offset");
        assert_eq!(code_after(23, &5_i32.to_be_bytes()), invalid, "delta");
        assert_eq!(code_after(57, &0_i32.to_be_bytes()), invalid, "count 0");
        assert_eq!(code_after(57, &3_i32.to_be_bytes()), invalid, "count 3");
        assert_eq!(code_after(43, &7_i64.to_be_bytes()), invalid, "no sequence");
    }

    #[test]
    fn produced_data_must_be_exactly_one_batch() {
        let batch = two_records();
        let twice = [batch.clone(), batch.clone()].concat();
        let error = check_produced(&twice).unwrap_err();
        assert_eq!(error, BatchError::TrailingBytes(batch.len()));
        for end in 0..batch.len() {
            let error = check_produced(&batch[..end]).unwrap_err();
            assert_eq!(error.error_code(), ErrorCode::CORRUPT_MESSAGE, "{end}");
        }
        let large = vec![0; BATCH_BYTES_MAX + 1];
        let error = check_produced(&large).unwrap_err();
        assert_eq!(error.error_code(), ErrorCode::MESSAGE_TOO_LARGE);
    }

    #[test]
    fn record_with_wrong_length_fields_is_refused_despite_a_valid_crc() {
        let good = two_records();
        let mut refused = 0;
        for at in 61..good.len() {
            let mut batch = good.clone();
            batch[at] = batch[at].wrapping_add(2);
            sign(&mut batch);
            refused += i32::from(check_produced(&batch).is_err());
        }
        // Lengths, offset deltas and header counts; not the text, attributes or timestamps.
        assert_eq!(refused, 10);
    }
}
