//! Kafka's record batch, magic 2: the unit in which records are written, replicated and read.
//! Here is its header; the records inside are `record.rs`. Never copies a batch.
//!
//! | at | bytes | field | remarks |
//! |---|---|---|---|
//! | 0 | 8 | base offset | outside the CRC |
//! | 8 | 4 | length of what follows this field | outside the CRC |
//! | 12 | 4 | partition leader epoch | outside the CRC |
//! | 16 | 1 | magic, 2 | outside the CRC |
//! | 17 | 4 | CRC-32C of byte 21 to the end | |
//! | 21 | 2 | attributes | bits 0-2 codec, 3 timestamp type, 4 transactional, 5 control |
//! | 23 | 4 | last offset delta | |
//! | 27 | 8 | base timestamp, ms | |
//! | 35 | 8 | max timestamp, ms | |
//! | 43 | 8 | producer id, or -1 | |
//! | 51 | 2 | producer epoch, or -1 | |
//! | 53 | 4 | base sequence, or -1 | |
//! | 57 | 4 | count of records | |
//! | 61 | | records | |

use crate::crc::crc32c;
use quorate_types::{BatchMeta, Epoch, ErrorCode, Offset};
use std::fmt;
use std::ops::Range;

/// The size of a batch header, and so the minimum size of a batch.
pub const BATCH_HEADER_BYTES: usize = 61;

/// Largest batch that a producer may send, in bytes (Kafka's raft limit,
/// `KafkaRaftClient.MAX_BATCH_SIZE_BYTES`).
pub const BATCH_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The maximum size of a batch in the log. It exceeds [`BATCH_BYTES_MAX`] because a Kafka leader
/// does not count the batch header against its limit.
pub const BATCH_BYTES_LIMIT: usize = BATCH_BYTES_MAX + 64 * 1024;

/// The size of the base offset and length fields, which the batch length excludes.
const LOG_OVERHEAD_BYTES: usize = 12;
const EPOCH_FIELD_POSITION: usize = 12;
const MAGIC_FIELD_POSITION: usize = 16;
const CRC_FIELD_POSITION: usize = 17;
const CRC_COVERAGE_START: usize = 21;
const MAGIC: i8 = 2;
/// The field name in a [`BatchError::Field`] that maps to `INVALID_TIMESTAMP`.
pub(super) const TIMESTAMP_TYPE_FIELD_NAME: &str = "timestamp type";

/// A batch validation error. [`BatchError::error_code`] maps it to a Kafka error code.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// The input ends before the batch does.
    #[error("the batch is truncated: it needs {needed} bytes, but has {found}")]
    Cut {
        /// The batch's size in bytes, or the header size if the length field is incomplete.
        needed: usize,
        /// The number of bytes available.
        found: usize,
    },
    /// The length field is negative or too small for a batch.
    #[error("the batch has the invalid length {0}")]
    Length(i64),
    /// The batch exceeds the size limit.
    #[error("the batch has {bytes} bytes, but the limit is {limit}")]
    TooLarge {
        /// Whole size of the batch.
        bytes: usize,
        /// The maximum allowed size in bytes.
        limit: usize,
    },
    /// The magic byte (the batch format version) is not 2.
    #[error("the batch has magic {0} instead of 2")]
    Magic(i8),
    /// The batch fails its CRC check.
    #[error("the batch has CRC {found:#010x}, but its header says {expected:#010x}")]
    Crc {
        /// The CRC stored in the header.
        expected: u32,
        /// The CRC computed from the data.
        found: u32,
    },
    /// A header field has an invalid value.
    #[error("the batch has the invalid {field} {value}")]
    Field {
        /// The name of the field.
        field: &'static str,
        /// The invalid value.
        value: i64,
    },
    /// More than one batch where there must be exactly one.
    #[error("{0} unexpected bytes follow the batch")]
    TrailingBytes(usize),
    /// A record in the batch is malformed.
    #[error("record {index} of the batch is invalid: {fault}")]
    Record {
        /// The zero-based index of the record in its batch.
        index: i32,
        /// Why the record is invalid.
        fault: &'static str,
    },
    /// The compression codec ID is not defined by Kafka.
    #[error("the batch has the unknown compression codec {0}")]
    UnknownCodec(u8),
    /// The compressed data is not a single valid stream that all Kafka clients can read.
    #[error("the compressed records are not a valid {0} stream")]
    Compression(Codec),
    /// Decompressed, the records are larger than allowed.
    #[error("the records are larger than {0} bytes when decompressed")]
    Decompressed(u64),
    /// The records are compressed and this function reads only uncompressed ones.
    #[error("the records are compressed with {0}")]
    Compressed(Codec),
}

impl BatchError {
    /// Returns the Kafka error code for the Produce response. After `MESSAGE_TOO_LARGE`, some
    /// clients retry with smaller batches.
    #[must_use]
    pub fn error_code(&self) -> ErrorCode {
        match self {
            Self::Cut { .. } | Self::Length(_) | Self::Crc { .. } => ErrorCode::CORRUPT_MESSAGE,
            Self::TooLarge { .. } | Self::Decompressed(_) => ErrorCode::MESSAGE_TOO_LARGE,
            Self::UnknownCodec(_) => ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
            Self::Field {
                field: TIMESTAMP_TYPE_FIELD_NAME,
                ..
            } => ErrorCode::INVALID_TIMESTAMP,
            Self::Magic(_)
            | Self::Field { .. }
            | Self::TrailingBytes(_)
            | Self::Record { .. }
            | Self::Compression(_)
            | Self::Compressed(_) => ErrorCode::INVALID_RECORD,
        }
    }
}

/// How the records of a batch are compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Codec {
    /// No compression.
    None,
    /// gzip (codec ID 1).
    Gzip,
    /// Snappy (codec ID 2).
    Snappy,
    /// LZ4 (codec ID 3).
    Lz4,
    /// Zstandard (codec ID 4).
    Zstd,
    /// A codec ID that Kafka has not assigned (5 to 7).
    Unknown(u8),
}

impl fmt::Display for Codec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("none"),
            Self::Gzip => f.write_str("gzip"),
            Self::Snappy => f.write_str("snappy"),
            Self::Lz4 => f.write_str("lz4"),
            Self::Zstd => f.write_str("zstd"),
            Self::Unknown(id) => write!(f, "codec {id}"),
        }
    }
}

/// The header of a batch whose fields are in range. The CRC is not checked yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    /// The offset of the first record. It is non-negative, and small enough that computing the
    /// batch's end offset cannot overflow.
    pub base_offset: Offset,
    /// Whole size of the batch in bytes, at least [`BATCH_HEADER_BYTES`].
    pub size: usize,
    /// The partition leader epoch, which is arbitrary until the leader assigns it.
    pub epoch: Epoch,
    /// The CRC-32C stored in the header.
    pub crc: u32,
    /// The attribute bits.
    pub attributes: i16,
    /// The offset of the last record minus the base offset. Never negative.
    pub last_offset_delta: i32,
    /// Timestamp that the records' deltas are relative to, in ms.
    pub base_timestamp: i64,
    /// Largest timestamp of the batch, in ms.
    pub max_timestamp: i64,
    /// The producer ID, or -1 if there is none.
    pub producer_id: i64,
    /// The producer epoch, or -1 if the producer is not idempotent.
    pub producer_epoch: i16,
    /// Sequence number of the first record of an idempotent producer, else -1.
    pub base_sequence: i32,
    /// The record count declared in the header, not yet verified.
    pub count: i32,
}

impl BatchHeader {
    /// Parses the header at the start of `bytes`. The rest of the batch may be absent.
    ///
    /// # Errors
    /// Returns `Cut` for fewer than 61 bytes, `TooLarge` above [`BATCH_BYTES_LIMIT`], and `Length`,
    /// `Magic` or `Field` for an invalid value.
    pub fn parse(bytes: &[u8]) -> Result<Self, BatchError> {
        let size = batch_size(bytes)?;
        if let Some(&magic) = bytes.get(MAGIC_FIELD_POSITION)
            && magic.cast_signed() != MAGIC
        {
            return Err(BatchError::Magic(magic.cast_signed()));
        }
        if size < BATCH_HEADER_BYTES {
            return Err(BatchError::Length(size as i64));
        }
        let Some(header) = bytes.first_chunk::<BATCH_HEADER_BYTES>() else {
            return Err(BatchError::Cut {
                needed: size,
                found: bytes.len(),
            });
        };
        let parsed = Self::decode_fields(header, size);
        parsed.check_field_ranges()?;
        Ok(parsed)
    }

    /// Reads the header of a batch that fills `batch`, without checking any field. Returns `None`
    /// if there are fewer than 61 bytes.
    #[inline(always)]
    #[must_use]
    pub fn read_unchecked(batch: &[u8]) -> Option<Self> {
        Some(Self::decode_fields(batch.first_chunk()?, batch.len()))
    }

    #[inline(always)]
    fn decode_fields(bytes: &[u8; BATCH_HEADER_BYTES], size: usize) -> Self {
        Self {
            base_offset: Offset(i64::from_be_bytes(read_byte_array(bytes, 0))),
            size,
            epoch: Epoch(i32::from_be_bytes(read_byte_array(
                bytes,
                EPOCH_FIELD_POSITION,
            ))),
            crc: u32::from_be_bytes(read_byte_array(bytes, CRC_FIELD_POSITION)),
            attributes: i16::from_be_bytes(read_byte_array(bytes, 21)),
            last_offset_delta: i32::from_be_bytes(read_byte_array(bytes, 23)),
            base_timestamp: i64::from_be_bytes(read_byte_array(bytes, 27)),
            max_timestamp: i64::from_be_bytes(read_byte_array(bytes, 35)),
            producer_id: i64::from_be_bytes(read_byte_array(bytes, 43)),
            producer_epoch: i16::from_be_bytes(read_byte_array(bytes, 51)),
            base_sequence: i32::from_be_bytes(read_byte_array(bytes, 53)),
            count: i32::from_be_bytes(read_byte_array(bytes, 57)),
        }
    }

    fn check_field_ranges(&self) -> Result<(), BatchError> {
        let offset = self.base_offset.0;
        let delta = self.last_offset_delta;
        // The end must be an offset too: below the largest number.
        if offset < 0 || offset >= i64::MAX - i64::from(i32::MAX) {
            return Err(BatchError::Field {
                field: "base offset",
                value: offset,
            });
        }
        if delta < 0 {
            return Err(BatchError::Field {
                field: "last offset delta",
                value: delta.into(),
            });
        }
        Ok(())
    }

    /// Parses the header, and verifies that the batch is complete and has a valid CRC.
    ///
    /// # Errors
    /// See [`BatchHeader::parse`] and [`BatchHeader::check_whole`].
    #[inline(always)]
    pub fn parse_whole(bytes: &[u8]) -> Result<Self, BatchError> {
        let header = Self::parse(bytes)?;
        header.check_whole(bytes)?;
        Ok(header)
    }

    /// Validates the batch at the start of `bytes` against this header.
    ///
    /// # Errors
    /// Returns `Cut` if it is incomplete, `Crc` if it is corrupt, and `UnknownCodec` or `Field` for
    /// an invalid codec or record count.
    #[inline(always)]
    pub fn check_whole(&self, bytes: &[u8]) -> Result<(), BatchError> {
        let Some(batch) = bytes.get(..self.size) else {
            return Err(BatchError::Cut {
                needed: self.size,
                found: bytes.len(),
            });
        };
        let found = crc32c(&batch[CRC_COVERAGE_START..]);
        if found != self.crc {
            return Err(BatchError::Crc {
                expected: self.crc,
                found,
            });
        }
        self.check_codec_and_record_count()
    }

    /// Checks the codec and record count. This runs after the CRC check, so that bit flips are
    /// reported as corruption.
    fn check_codec_and_record_count(&self) -> Result<(), BatchError> {
        if let Codec::Unknown(id) = self.codec() {
            return Err(BatchError::UnknownCodec(id));
        }
        // A Kafka log that was compacted may have batches with fewer records than offsets.
        let offsets = i64::from(self.last_offset_delta) + 1;
        if !(0..=offsets).contains(&i64::from(self.count)) {
            return Err(BatchError::Field {
                field: "record count",
                value: self.count.into(),
            });
        }
        Ok(())
    }

    /// Returns the offset of the last record.
    #[must_use]
    pub fn last_offset(&self) -> Offset {
        Offset(self.base_offset.0 + i64::from(self.last_offset_delta))
    }

    /// Returns the offset after the last record (exclusive end).
    #[must_use]
    pub fn end_offset(&self) -> Offset {
        Offset(self.last_offset().0 + 1)
    }

    /// Returns whether `offset_delta` is possible for record `index`, allowing for records removed
    /// by compaction.
    pub(super) fn is_valid_offset_delta(&self, index: i32, offset_delta: i64) -> bool {
        let gone = i64::from(self.last_offset_delta) + 1 - i64::from(self.count);
        let index = i64::from(index);
        (index..=index + gone).contains(&offset_delta)
    }

    /// Returns whether this is a control batch.
    #[must_use]
    pub fn is_control(&self) -> bool {
        self.attributes & 0x20 != 0
    }

    /// Returns whether the batch belongs to a transaction.
    #[must_use]
    pub fn is_transactional(&self) -> bool {
        self.attributes & 0x10 != 0
    }

    /// Returns the compression codec.
    #[must_use]
    pub fn codec(&self) -> Codec {
        match self.attributes & 0x07 {
            0 => Codec::None,
            1 => Codec::Gzip,
            2 => Codec::Snappy,
            3 => Codec::Lz4,
            4 => Codec::Zstd,
            other => Codec::Unknown(other as u8),
        }
    }

    /// Returns the offsets and epoch that the Raft core needs.
    #[must_use]
    pub fn meta(&self) -> BatchMeta {
        BatchMeta {
            base_offset: self.base_offset,
            end_offset: self.end_offset(),
            epoch: self.epoch,
        }
    }
}

/// Returns whether an oversized batch could be a snapshot header, which may be larger because it
/// holds all users and ACL rules.
#[cold]
fn may_be_snapshot_header(bytes: &[u8], size: usize) -> bool {
    const BYTES_MAX: usize = 64 * 1024 * 1024;
    let header = bytes
        .first_chunk()
        .map(|it| BatchHeader::decode_fields(it, size));
    size <= BYTES_MAX && header.is_some_and(|it| it.is_control() && it.base_offset == Offset(0))
}

/// Returns the whole size of the batch at the front of `bytes`, from its length field.
fn batch_size(bytes: &[u8]) -> Result<usize, BatchError> {
    if bytes.len() < LOG_OVERHEAD_BYTES {
        return Err(BatchError::Cut {
            needed: BATCH_HEADER_BYTES,
            found: bytes.len(),
        });
    }
    let length = i32::from_be_bytes(read_byte_array(bytes, 8));
    let Ok(length) = usize::try_from(length) else {
        return Err(BatchError::Length(length.into()));
    };
    let size = length + LOG_OVERHEAD_BYTES;
    if size > BATCH_BYTES_LIMIT && !may_be_snapshot_header(bytes, size) {
        return Err(BatchError::TooLarge {
            bytes: size,
            limit: BATCH_BYTES_LIMIT,
        });
    }
    Ok(size)
}

/// Copies `N` bytes starting at `at`.
///
/// # Panics
/// Panics if the range is out of bounds.
pub(crate) fn read_byte_array<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    let mut out = [0; N];
    out.copy_from_slice(&bytes[at..at + N]);
    out
}

/// Sets a batch's base offset and leader epoch. The CRC covers neither, so it stays valid.
///
/// # Panics
/// Panics if `batch` is shorter than a header.
pub fn stamp(batch: &mut [u8], base_offset: Offset, epoch: Epoch) {
    assert!(
        batch.len() >= BATCH_HEADER_BYTES,
        "a batch of {} bytes",
        batch.len()
    );
    batch[..8].copy_from_slice(&base_offset.0.to_be_bytes());
    batch[EPOCH_FIELD_POSITION..EPOCH_FIELD_POSITION + 4].copy_from_slice(&epoch.0.to_be_bytes());
}

/// Iterates over the batches in `bytes`, checking each CRC.
///
/// A truncated last batch is ignored, as in Kafka's Fetch responses. Iteration stops after an
/// error.
pub fn batches(bytes: &[u8]) -> Batches<'_> {
    Batches { bytes, position: 0 }
}

/// The iterator returned by [`batches`].
#[derive(Clone, Debug)]
pub struct Batches<'a> {
    bytes: &'a [u8],
    position: usize,
}

impl Iterator for Batches<'_> {
    type Item = Result<(BatchHeader, Range<usize>), BatchError>;

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        let start = self.position;
        match BatchHeader::parse_whole(&self.bytes[start..]) {
            Ok(header) => {
                self.position += header.size;
                Some(Ok((header, start..self.position)))
            }
            Err(error) => {
                self.position = self.bytes.len();
                match error {
                    BatchError::Cut { .. } => None,
                    other => Some(Err(other)),
                }
            }
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Segment 0 of a single-voter Kafka 4.4.0 raft node.
    pub(crate) const GOLDEN_LOG: &[u8] =
        include_bytes!("../testdata/testraftserver-single-node.log");

    #[test]
    fn log_written_by_kafka_parses_into_complete_batches() {
        let mut end = 0;
        let mut next = Offset(0);
        for batch in batches(GOLDEN_LOG) {
            let (header, range) = batch.unwrap();
            assert_eq!(header.base_offset, next);
            assert_eq!(range.start, end);
            assert_eq!(header.epoch, Epoch(1));
            (next, end) = (header.end_offset(), range.end);
        }
        assert_eq!(end, GOLDEN_LOG.len());
        let first = BatchHeader::parse_whole(GOLDEN_LOG).unwrap();
        assert!(first.is_control());
        assert_eq!((first.size, first.crc, first.count), (91, 0xa174_0fe5, 1));
        assert_eq!(first.codec(), Codec::None);
    }

    #[test]
    fn any_flipped_bit_covered_by_the_crc_is_detected() {
        let first = &GOLDEN_LOG[..91];
        for at in CRC_FIELD_POSITION..first.len() {
            for bit in 0..8 {
                let mut changed = first.to_vec();
                changed[at] ^= 1 << bit;
                let error = BatchHeader::parse_whole(&changed).unwrap_err();
                let named = matches!(error, BatchError::Crc { .. } | BatchError::Field { .. });
                assert!(named, "{at} {bit}: {error}");
            }
        }
    }

    #[test]
    fn undecodable_batch_is_refused_despite_a_valid_checksum() {
        let with = |at: usize, bytes: &[u8]| {
            let mut changed = GOLDEN_LOG[..91].to_vec();
            changed[at..at + bytes.len()].copy_from_slice(bytes);
            let crc = crc32c(&changed[CRC_COVERAGE_START..]);
            changed[CRC_FIELD_POSITION..CRC_COVERAGE_START].copy_from_slice(&crc.to_be_bytes());
            BatchHeader::parse_whole(&changed)
        };
        for count in [-1, i32::MIN, 2, i32::MAX] {
            let error = with(57, &count.to_be_bytes()).unwrap_err();
            assert!(matches!(error, BatchError::Field { .. }), "{error}");
        }
        for codec in 5..8 {
            assert_eq!(with(22, &[codec]), Err(BatchError::UnknownCodec(codec)));
        }
        assert!(with(57, &1_i32.to_be_bytes()).is_ok());
    }

    #[test]
    fn truncated_last_batch_is_ignored_and_a_corrupt_one_ends_iteration() {
        for end in 91..191 {
            assert_eq!(batches(&GOLDEN_LOG[..end]).count(), 1);
        }
        assert_eq!(batches(&GOLDEN_LOG[..191]).count(), 2);
        let mut bad = GOLDEN_LOG[..300].to_vec();
        bad[120] ^= 1;
        let walked: Vec<_> = batches(&bad).collect();
        assert_eq!(walked.len(), 2);
        assert!(matches!(walked[1], Err(BatchError::Crc { .. })));
    }

    #[test]
    fn assigning_offset_and_epoch_keeps_the_crc_valid() {
        let mut batch = GOLDEN_LOG[..91].to_vec();
        stamp(&mut batch, Offset(77), Epoch(5));
        let header = BatchHeader::parse_whole(&batch).unwrap();
        assert_eq!((header.base_offset, header.epoch), (Offset(77), Epoch(5)));
        assert_eq!(header.end_offset(), Offset(78));
    }

    #[test]
    fn malformed_batch_headers_are_errors() {
        let batch = &GOLDEN_LOG[..91];
        let with = |at: usize, bytes: &[u8]| {
            let mut changed = batch.to_vec();
            changed[at..at + bytes.len()].copy_from_slice(bytes);
            BatchHeader::parse(&changed).unwrap_err()
        };
        assert_eq!(with(8, &(-1_i32).to_be_bytes()), BatchError::Length(-1));
        assert_eq!(with(8, &48_i32.to_be_bytes()), BatchError::Length(60));
        assert!(matches!(
            with(8, &i32::MAX.to_be_bytes()),
            BatchError::TooLarge { .. }
        ));
        assert_eq!(with(16, &[1]), BatchError::Magic(1));
        for (at, bytes) in [
            (0, &i64::MAX.to_be_bytes()[..]),
            (0, &(-1_i64).to_be_bytes()[..]),
            (23, &(-1_i32).to_be_bytes()[..]),
        ] {
            assert!(matches!(with(at, bytes), BatchError::Field { .. }));
        }
        for end in 0..61 {
            assert!(BatchHeader::parse(&batch[..end]).is_err());
        }
    }
}
