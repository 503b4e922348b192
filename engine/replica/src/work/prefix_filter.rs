//! Picks the records whose keys have a prefix out of one slice of the log.

use bytes::Bytes;
use quorate_format::{BatchHeader, Codec, Decompressor, KeyedRecord, select_records};
use quorate_raft::Offset;

/// The raft loop filters so many bytes itself. A handover to a thread would cost it more.
pub(crate) const AT_ONCE_BYTES_MAX: usize = 8 << 10;

/// A slice ends after the batch that exceeds this, so that other readers get their turn.
const PLAIN_BYTES_MAX: usize = 8 << 20;

/// The result of [`filter`].
#[derive(Debug)]
pub(crate) struct Filtered {
    /// Whole batches. They are never longer than the slice.
    pub records: Bytes,
    /// The filter has seen all records before this offset.
    pub end: Offset,
}

fn batches_in(slice: &[Bytes]) -> impl Iterator<Item = (BatchHeader, &[u8])> {
    slice.iter().flat_map(|part| {
        let mut rest = &part[..];
        std::iter::from_fn(move || {
            let header = BatchHeader::parse(rest).ok()?;
            Some((header, rest.split_off(..header.size)?))
        })
    })
}

/// Whether the slice is short, is not compressed, and reaches `end`.
pub(crate) fn is_quick(slice: &[Bytes], end: Offset) -> bool {
    let (mut bytes, mut reached) = (0, Offset(0));
    for (header, _) in batches_in(slice) {
        (bytes, reached) = (bytes + header.size, header.end_offset());
        if bytes > AT_ONCE_BYTES_MAX || header.codec() != Codec::None {
            return false;
        }
    }
    reached >= end
}

/// Keeps the data records from offset `from` on whose keys begin with `prefix`.
pub(crate) fn filter(
    slice: &[Bytes],
    from: Offset,
    prefix: &[u8],
    decompressor: &mut Decompressor,
) -> Filtered {
    let wanted = |record: KeyedRecord<'_>| {
        record.offset >= from && record.key.is_some_and(|key| key.starts_with(prefix))
    };
    let (mut records, mut end, mut plain_bytes) = (Vec::new(), from, 0);
    for (header, batch) in batches_in(slice) {
        end = end.max(header.end_offset());
        if header.is_control() {
            continue;
        }
        let Ok(plain) = decompressor.plain(&header, batch, u64::MAX) else {
            // The client reports the fault, as it does without a filter.
            records.extend_from_slice(batch);
            break;
        };
        select_records(&header, batch, plain, wanted, &mut records);
        plain_bytes += plain.len();
        if plain_bytes >= PLAIN_BYTES_MAX {
            break;
        }
    }
    // The budget for responses counts lengths.
    records.shrink_to_fit();
    Filtered {
        records: records.into(),
        end,
    }
}
