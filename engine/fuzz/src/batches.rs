//! Fuzzes the parsing of record batches, and of the marks that record write groups in an active
//! segment.

use crate::checksums::{fix_batch_crcs, fix_segment_mark_crc};
use crate::source::FuzzInput;
use quorate_format::{
    BatchHeader, Codec, Condition, ConditionSettings, Decompressor, LogIdentity, MARK_BYTES, Mark,
    RefusedBatchRecord, batches as walk, decode_control_record, keyed_records, records,
    validate_and_detect_conditions,
};
use quorate_raft::Offset;

/// The decompression limit, which keeps the time per input to a few milliseconds.
const DECOMPRESSED_BYTES_MAX: u64 = 1024 * 1024;

/// Fuzzes batch parsing and validation. The input is a flag byte followed by batches. If the flag's
/// low bit is set, the CRCs are recomputed so that mutations pass the checksum.
pub fn batches(data: &[u8]) {
    let mut source = FuzzInput::new(data);
    let fixes_crc = source.take_byte() & 1 != 0;
    let mut bytes = source.take_remaining().to_vec();
    if fixes_crc {
        fix_batch_crcs(&mut bytes);
    }
    let mut end = 0;
    for found in walk(&bytes) {
        let Ok((header, range)) = found else { break };
        assert_eq!(range.start, end, "batches follow each other");
        assert_eq!(range.len(), header.size);
        end = range.end;
        decode_batch_records(&bytes[range]);
    }
    assert!(end <= bytes.len());
    decode_batch_records(&bytes);
    let Ok((info, has_conditions)) = validate_and_detect_conditions(&bytes) else {
        return;
    };
    assert_eq!(info.size, bytes.len());
    let header = BatchHeader::parse_whole(&bytes).expect("it was checked");
    assert_eq!(header.end_offset(), Offset(i64::from(info.count)));
    assert!(!header.is_control() && !header.is_transactional());
    let checked = Decompressor::new().check(&bytes, DECOMPRESSED_BYTES_MAX);
    assert!(checked.is_err() || checked.is_ok_and(|count| count <= DECOMPRESSED_BYTES_MAX));
    if info.codec == Codec::None {
        let all: Result<Vec<_>, _> = records(&bytes).expect("they were checked").collect();
        assert_eq!(all.map(|all| all.len()), Ok(info.count as usize));
        // Validation and the key index must see the same conditions, or one would be ignored.
        let records = keyed_records(&header, &bytes[quorate_format::BATCH_HEADER_BYTES..]);
        let mut headers = records.flat_map(|record| record.expect("it was checked").headers());
        assert_eq!(
            headers.any(
                |(name, value)| Condition::parse(name, value, drop).is_some()
                    || quorate_format::is_misspelt_header(name)
                    || name == quorate_format::TTL_HEADER.as_bytes()
            ),
            has_conditions
        );
    }
}

fn decode_batch_records(batch: &[u8]) {
    let _ = BatchHeader::parse(batch);
    let _ = (
        RefusedBatchRecord::from_control_batch(batch),
        ConditionSettings::from_control_batch(batch),
    );
    // Readers allow far more, so only a batch within the limit is read as they read it.
    let mut decompressor = Decompressor::new();
    if records(batch).is_err() && decompressor.check(batch, DECOMPRESSED_BYTES_MAX).is_err() {
        return;
    }
    for record in decompressor
        .records(batch)
        .expect("a readable batch")
        .flatten()
    {
        let _ = decode_control_record(&record);
        assert_eq!(record.headers.iter().count(), record.headers.len());
    }
}

/// Checks that a decoded segment mark survives a round trip. The input is a flag byte, whose low
/// bit recomputes the checksum, followed by the mark's block.
pub fn marks(data: &[u8]) {
    const IDENTITY: LogIdentity = LogIdentity([7; 16]);
    const BASE: Offset = Offset(100);
    let mut source = FuzzInput::new(data);
    let fixes_crc = source.take_byte() & 1 != 0;
    let mut block = source.take_remaining().to_vec();
    block.resize(MARK_BYTES, 0);
    if fixes_crc {
        fix_segment_mark_crc(&mut block);
    }
    let Some(mark) = Mark::decode(&block, IDENTITY, BASE) else {
        return;
    };
    if mark.slots() == 2 {
        // This format of release 0.1 is read but never written.
        return;
    }
    let mut again = vec![0; MARK_BYTES];
    mark.encode(IDENTITY, &mut again);
    assert_eq!(Mark::decode(&again, IDENTITY, BASE), Some(mark));
}
