//! Validates records from a slice or a decompression stream, without allocating. See `record.rs`
//! for the layout.

use crate::batch::BatchHeader;
use crate::header_names::{
    TYPO_CHECK_NAME_BYTES_MAX, TYPO_CHECK_NAME_BYTES_MIN, is_condition_header,
};
use crate::ttl::TTL_HEADER;
use crate::varint::read_zigzag_i64;
use std::io::{BufRead, ErrorKind};

/// The most records and headers, counted together, in a produced batch. Each costs a reader about
/// 100 bytes of memory, however well it compresses. A stored batch may have more.
pub(crate) const PRODUCED_ITEMS_MAX: u64 = 1 << 20;

const TOO_MANY_ITEMS_MESSAGE: &str = "the batch has more than 1,048,576 records and headers. Send \
    smaller batches, or fewer headers";

/// A summary of a batch's validated records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckedRecords {
    /// The uncompressed size of the records.
    pub uncompressed_bytes: u64,
    /// Whether any record has a `quorate.if.` header or a likely misspelling of one.
    pub has_condition_headers: bool,
    /// Whether no record has a value.
    pub has_only_tombstones: bool,
}

/// What the check has found in the records so far.
struct Tally {
    /// The number of further records and headers that the batch may have.
    items_left: u64,
    has_values: bool,
}

/// An error from validating the records of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordsError {
    /// A record is malformed, or there are more or fewer than the batch says.
    Record {
        /// The zero-based index of the record in its batch.
        index: i32,
        /// Why the record is invalid.
        fault: &'static str,
    },
    /// The uncompressed records exceed the size limit.
    TooLarge,
    /// The compressed stream is invalid.
    Source,
}

/// Why a field can't be read.
enum FieldError {
    Malformed(&'static str),
    TooLarge,
    Source,
}

/// Validates all records in `source`, reading at most `bytes_max` bytes, and at most `items_max`
/// records and headers.
///
/// # Errors
/// Returns the first problem found.
#[inline(always)]
pub(crate) fn check_records(
    source: &mut impl BufRead,
    header: &BatchHeader,
    bytes_max: u64,
    items_max: u64,
) -> Result<CheckedRecords, RecordsError> {
    let mut stream = StreamSource {
        source,
        position: 0,
        bytes_max,
    };
    let mut tally = Tally {
        items_left: items_max,
        has_values: false,
    };
    let mut has_condition_headers = false;
    for index in 0..header.count {
        has_condition_headers |= check_next_record(&mut stream, header, index, &mut tally)
            .map_err(|fault| fault.into_records_error(index))?;
    }
    let rest = stream.peek();
    if !rest
        .map_err(|fault| fault.into_records_error(header.count))?
        .is_empty()
    {
        let fault = FieldError::Malformed("unexpected bytes follow the last record");
        return Err(fault.into_records_error(header.count));
    }
    Ok(CheckedRecords {
        uncompressed_bytes: stream.position,
        has_condition_headers,
        has_only_tombstones: !tally.has_values,
    })
}

impl FieldError {
    fn into_records_error(self, index: i32) -> RecordsError {
        match self {
            Self::Malformed(fault) => RecordsError::Record { index, fault },
            Self::TooLarge => RecordsError::TooLarge,
            Self::Source => RecordsError::Source,
        }
    }
}

/// Validates one record, in place if it is fully buffered and by streaming otherwise.
fn check_next_record<B: BufRead>(
    stream: &mut StreamSource<'_, B>,
    header: &BatchHeader,
    index: i32,
    tally: &mut Tally,
) -> Result<bool, FieldError> {
    let there = stream.peek()?;
    let mut rest = there;
    if let Some(length) = read_zigzag_i64(&mut rest).and_then(validate_length)
        && let Some(mut record) = usize::try_from(length).ok().and_then(|end| rest.get(..end))
    {
        let count = there.len() - rest.len() + record.len();
        let has_conditions = check_record(&mut record, length, header, index, tally)?;
        stream.advance(count);
        return Ok(has_conditions);
    }
    let length = read_length(stream, "its length is missing", "its length is negative")?;
    check_record(stream, length, header, index, tally)
}

/// Validates a record's body. Returns whether it has a conditional-append header (`quorate.if.*`)
/// or a likely misspelling of one.
#[inline(always)]
fn check_record(
    source: &mut impl RecordByteSource,
    length: u64,
    header: &BatchHeader,
    index: i32,
    tally: &mut Tally,
) -> Result<bool, FieldError> {
    let end = source.position() + length;
    skip_within_record(source, 1, end, "its attributes are missing")?;
    let timestamp_delta = source.read_signed_varint("its timestamp is missing")?;
    if header.base_timestamp.checked_add(timestamp_delta).is_none() {
        return Err(FieldError::Malformed("its timestamp is out of range"));
    }
    if !header.is_valid_offset_delta(index, source.read_signed_varint("its offset is missing")?) {
        return Err(FieldError::Malformed("its offset is not the next one"));
    }
    skip_nullable_field(source, end, "its key is truncated")?;
    tally.has_values |= skip_nullable_field(source, end, "its value is truncated")?;
    let headers = read_length(
        source,
        "its header count is missing",
        "its header count is negative",
    )?;
    tally.items_left = (tally.items_left.checked_sub(1 + headers))
        .ok_or(FieldError::Malformed(TOO_MANY_ITEMS_MESSAGE))?;
    let mut has_conditions = false;
    for _ in 0..headers {
        let mut length = read_length(source, "a header key is truncated", "a header has no key")?;
        if length >= TYPO_CHECK_NAME_BYTES_MIN as u64 {
            // One byte more tells a longer name from the longest misspelling.
            let mut start = [0; TYPO_CHECK_NAME_BYTES_MAX + 1];
            let start = &mut start[..length.min(TYPO_CHECK_NAME_BYTES_MAX as u64 + 1) as usize];
            source.fill(start, "a header key is truncated")?;
            has_conditions |= is_condition_header(start) || start == TTL_HEADER.as_bytes();
            length -= start.len() as u64;
        }
        skip_within_record(source, length, end, "a header key is truncated")?;
        skip_nullable_field(source, end, "a header value is truncated")?;
    }
    if source.position() == end {
        Ok(has_conditions)
    } else {
        Err(FieldError::Malformed(
            "it is shorter or longer than its length field",
        ))
    }
}

/// Skips a nullable, length-prefixed field. Returns `false` if it is null.
#[inline(always)]
fn skip_nullable_field(
    source: &mut impl RecordByteSource,
    end: u64,
    fault: &'static str,
) -> Result<bool, FieldError> {
    match source.read_signed_varint(fault)? {
        -1 => Ok(false),
        length => {
            let length = validate_length(length).ok_or(FieldError::Malformed(fault))?;
            skip_within_record(source, length, end, fault).map(|()| true)
        }
    }
}

/// Reads a length or count, which must be a non-negative `i32`.
#[inline(always)]
fn read_length(
    source: &mut impl RecordByteSource,
    missing: &'static str,
    negative: &'static str,
) -> Result<u64, FieldError> {
    let length = source.read_signed_varint(missing)?;
    validate_length(length).ok_or(FieldError::Malformed(negative))
}

fn validate_length(length: i64) -> Option<u64> {
    i32::try_from(length).ok()?;
    u64::try_from(length).ok()
}

/// Passes over `count` bytes, which must end at or before `end`.
#[inline(always)]
fn skip_within_record(
    source: &mut impl RecordByteSource,
    count: u64,
    end: u64,
    fault: &'static str,
) -> Result<(), FieldError> {
    if source.position() + count > end {
        return Err(FieldError::Malformed(fault));
    }
    source.skip(count, fault)
}

/// A source of record bytes: a slice or a stream.
trait RecordByteSource {
    /// Returns a counter that advances with each consumed byte.
    fn position(&self) -> u64;

    /// Reads a zigzag-encoded varint of up to 64 bits (at most ten bytes).
    fn read_signed_varint(&mut self, fault: &'static str) -> Result<i64, FieldError>;

    /// Reads exactly enough bytes to fill `into`.
    fn fill(&mut self, into: &mut [u8], fault: &'static str) -> Result<(), FieldError>;

    /// Skips `count` bytes.
    fn skip(&mut self, count: u64, fault: &'static str) -> Result<(), FieldError>;
}

/// Reads records from memory. The position is `SLICE_VIRTUAL_END_POSITION` minus the number of
/// unread bytes.
impl RecordByteSource for &[u8] {
    fn position(&self) -> u64 {
        SLICE_VIRTUAL_END_POSITION - self.len() as u64
    }

    #[inline(always)]
    fn read_signed_varint(&mut self, fault: &'static str) -> Result<i64, FieldError> {
        read_zigzag_i64(self).ok_or(FieldError::Malformed(fault))
    }

    fn fill(&mut self, into: &mut [u8], fault: &'static str) -> Result<(), FieldError> {
        into.copy_from_slice(
            self.split_off(..into.len())
                .ok_or(FieldError::Malformed(fault))?,
        );
        Ok(())
    }

    fn skip(&mut self, count: u64, fault: &'static str) -> Result<(), FieldError> {
        let rest = usize::try_from(count).ok().and_then(|at| self.get(at..));
        *self = rest.ok_or(FieldError::Malformed(fault))?;
        Ok(())
    }
}

/// The virtual end position of a slice source, small enough that adding a length cannot overflow.
const SLICE_VIRTUAL_END_POSITION: u64 = 1 << 62;

struct StreamSource<'a, B> {
    source: &'a mut B,
    /// Bytes taken so far.
    position: u64,
    bytes_max: u64,
}

impl<B: BufRead> StreamSource<'_, B> {
    /// Returns the buffered bytes without consuming them, or an empty slice at the end.
    fn peek(&mut self) -> Result<&[u8], FieldError> {
        let bytes = self.source.fill_buf().map_err(|error| match error.kind() {
            ErrorKind::FileTooLarge => FieldError::TooLarge,
            _ => FieldError::Source,
        })?;
        if self.position + bytes.len() as u64 > self.bytes_max {
            return Err(FieldError::TooLarge);
        }
        Ok(bytes)
    }

    fn advance(&mut self, count: usize) {
        self.source.consume(count);
        self.position += count as u64;
    }
}

impl<B: BufRead> RecordByteSource for StreamSource<'_, B> {
    fn position(&self) -> u64 {
        self.position
    }

    fn read_signed_varint(&mut self, fault: &'static str) -> Result<i64, FieldError> {
        let mut bytes = [0; 10];
        for index in 0..bytes.len() {
            let byte = *self.peek()?.first().ok_or(FieldError::Malformed(fault))?;
            self.advance(1);
            bytes[index] = byte;
            if byte & 0x80 == 0 {
                return read_zigzag_i64(&mut &bytes[..=index]).ok_or(FieldError::Malformed(fault));
            }
        }
        Err(FieldError::Malformed(fault))
    }

    fn fill(&mut self, into: &mut [u8], fault: &'static str) -> Result<(), FieldError> {
        for byte in into {
            *byte = *self.peek()?.first().ok_or(FieldError::Malformed(fault))?;
            self.advance(1);
        }
        Ok(())
    }

    fn skip(&mut self, count: u64, fault: &'static str) -> Result<(), FieldError> {
        let mut left = count;
        while left > 0 {
            let there = self.peek()?.len();
            if there == 0 {
                return Err(FieldError::Malformed(fault));
            }
            let step = usize::try_from(left).map_or(there, |left| left.min(there));
            self.advance(step);
            left -= step as u64;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BATCH_HEADER_BYTES, BatchBuilder, NewRecord, records};
    use std::io::BufReader;

    fn three_records() -> Vec<u8> {
        let mut builder = BatchBuilder::produced();
        builder.push(NewRecord::value(i64::MAX - 3, b"a value of some length"));
        builder.push(NewRecord::default());
        builder.push(NewRecord {
            timestamp: i64::MAX - 1,
            key: Some(b"key"),
            value: None,
            headers: &[("one", Some(b"1")), ("none", None)],
        });
        builder.build()
    }

    /// Returns whether the records are valid, asserting that slice, streaming and iterator checks
    /// agree.
    fn verdict(batch: &[u8]) -> bool {
        let header = BatchHeader::parse(batch).unwrap();
        let bytes = &batch[BATCH_HEADER_BYTES..];
        let limit = bytes.len() as u64;
        let in_memory = check_records(&mut &*bytes, &header, limit, u64::MAX);
        for piece in [1, 3, 11] {
            let mut pieces = BufReader::with_capacity(piece, bytes);
            let by_pieces = check_records(&mut pieces, &header, limit, u64::MAX);
            assert_eq!(by_pieces.is_ok(), in_memory.is_ok(), "{in_memory:?}");
        }
        let read = records(batch).unwrap().all(|record| record.is_ok());
        assert_eq!(in_memory.is_ok(), read, "{in_memory:?}");
        read
    }

    #[test]
    fn in_memory_and_streaming_validation_agree_on_every_corrupted_byte() {
        let good = three_records();
        assert!(verdict(&good));
        let mut accepted = 0;
        for at in 57..good.len() {
            for value in 0..=255 {
                let mut batch = good.clone();
                batch[at] = value;
                accepted += i32::from(verdict(&batch));
            }
        }
        // Text, attributes and timestamps may be anything; lengths and offsets may not.
        assert!((8_000..12_000).contains(&accepted), "{accepted}");
    }

    #[test]
    fn records_and_headers_share_one_limit() {
        let good = three_records();
        let header = BatchHeader::parse(&good).unwrap();
        let check = |max| check_records(&mut &good[BATCH_HEADER_BYTES..], &header, u64::MAX, max);
        assert!(!check(5).unwrap().has_only_tombstones);
        let fault = TOO_MANY_ITEMS_MESSAGE;
        assert_eq!(check(4), Err(RecordsError::Record { index: 2, fault }));
        assert_eq!(check(1), Err(RecordsError::Record { index: 1, fault }));
    }

    #[test]
    fn validation_reads_nothing_beyond_the_size_limit() {
        let good = three_records();
        let header = BatchHeader::parse(&good).unwrap();
        let bytes = &good[BATCH_HEADER_BYTES..];
        let limit = bytes.len() as u64;
        assert_eq!(
            check_records(&mut &*bytes, &header, limit, u64::MAX)
                .map(|checked| checked.uncompressed_bytes),
            Ok(limit)
        );
        for limit in 0..limit {
            let mut pieces = BufReader::with_capacity(5, bytes);
            let found = check_records(&mut pieces, &header, limit, u64::MAX);
            assert_eq!(found, Err(RecordsError::TooLarge), "{limit}");
        }
    }
}
