//! Filters a slice of the log by key prefix.

use bytes::Bytes;
use quorate_format::{BatchHeader, Codec, Decompressor, KeyedRecord, copy_matching_records};
use quorate_raft::Offset;

/// Maximum bytes filtered inline on the raft loop, where using a worker thread would cost more.
pub(crate) const INLINE_FILTER_BYTES_MAX: usize = 8 << 10;

/// Decompressed size after which a filter job stops early, so that other readers are not starved.
const DECOMPRESSED_BYTES_MAX: usize = 8 << 20;

/// The result of [`filter_by_key_prefix`].
#[derive(Debug)]
pub(crate) struct FilterResult {
    /// The matching records as complete batches, never larger than the input.
    pub records: Bytes,
    /// The offset below which all records have been scanned.
    pub scanned_end_offset: Offset,
}

fn iter_batches(slice: &[Bytes]) -> impl Iterator<Item = (BatchHeader, &[u8])> {
    slice.iter().flat_map(|part| {
        let mut rest = &part[..];
        std::iter::from_fn(move || {
            let header = BatchHeader::parse(rest).ok()?;
            Some((header, rest.split_off(..header.size)?))
        })
    })
}

/// Returns whether the slice can be filtered inline: it is small, uncompressed and reaches `end`.
pub(crate) fn can_run_inline(slice: &[Bytes], end: Offset) -> bool {
    let mut bytes = 0;
    let mut reached = Offset(0);
    for (header, _) in iter_batches(slice) {
        (bytes, reached) = (bytes + header.size, header.end_offset());
        if bytes > INLINE_FILTER_BYTES_MAX || header.codec() != Codec::None {
            return false;
        }
    }
    reached >= end
}

/// Keeps the data records from offset `from` on whose keys begin with `prefix`.
pub(crate) fn filter_by_key_prefix(
    slice: &[Bytes],
    from: Offset,
    prefix: &[u8],
    decompressor: &mut Decompressor,
) -> FilterResult {
    let wanted = |record: KeyedRecord<'_>| {
        record.offset >= from && record.key.is_some_and(|key| key.starts_with(prefix))
    };
    let mut records = Vec::new();
    let mut scanned_end_offset = from;
    let mut plain_bytes = 0;
    for (header, batch) in iter_batches(slice) {
        scanned_end_offset = scanned_end_offset.max(header.end_offset());
        if header.is_control() {
            continue;
        }
        let Ok(plain) = decompressor.uncompressed_record_bytes(&header, batch, u64::MAX) else {
            // Pass the batch on, so that the client reports the error as it would without a filter.
            records.extend_from_slice(batch);
            break;
        };
        copy_matching_records(&header, batch, plain, wanted, &mut records);
        plain_bytes += plain.len();
        if plain_bytes >= DECOMPRESSED_BYTES_MAX {
            break;
        }
    }
    // The response memory budget counts length, not capacity.
    records.shrink_to_fit();
    FilterResult {
        records: records.into(),
        scanned_end_offset,
    }
}
