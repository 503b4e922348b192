//! Helpers that encode and decode record batches.

use crate::FetchResult;
use crate::fetched_batch::FetchedBatch;
use bytes::Bytes;
use quorate_format::wall_clock::unix_ms;
use quorate_format::{
    BatchBuilder, BatchError, BatchHeader, Decompressor, NewRecord, Record, keyed_records,
};
use quorate_types::Offset;

/// Builds a batch with one record per value, stamped with the current time. A batch commits
/// atomically. Use [`BatchBuilder`] for keys, headers or custom timestamps.
///
/// Without values the result is empty, and appending it is an error.
#[must_use]
pub fn batch<V: AsRef<[u8]>>(values: impl IntoIterator<Item = V>) -> Bytes {
    let now_ms = unix_ms();
    let mut values = values.into_iter();
    let Some(first) = values.next() else {
        return Bytes::new();
    };
    let mut builder = builder_with_record(NewRecord::value(now_ms, first.as_ref()));
    for value in values {
        builder.push(NewRecord::value(now_ms, value.as_ref()));
    }
    builder.build().into()
}

/// Starts a batch with `record`. The buffer has no spare capacity, so it becomes a [`Bytes`]
/// without another allocation.
pub(crate) fn builder_with_record(record: NewRecord) -> BatchBuilder {
    let mut builder = BatchBuilder::with_capacity(record.single_record_batch_bytes());
    builder.push(record);
    builder
}

/// Calls `on_record` for each fetched record at or after offset `from`. Returns the next offset to
/// fetch.
///
/// # Errors
/// Fails at a corrupt batch, after delivering the records before it.
pub fn read_records(
    fetched: &FetchResult,
    from: Offset,
    mut on_record: impl FnMut(Record<'_>),
) -> Result<Offset, BatchError> {
    let mut next = from;
    let mut decompressor = Decompressor::new();
    let mut unread = fetched.records.clone();
    while let Some(batch) = FetchedBatch::take_next(&mut unread, next)? {
        for record in batch.records(&mut decompressor)? {
            on_record(record?);
        }
        next = batch.header.end_offset();
    }
    Ok(next)
}

/// Returns whether a record of `batch` has a header whose name `is_wanted`. A malformed batch has
/// none.
pub(crate) fn has_header(batch: &[u8], is_wanted: impl Fn(&[u8]) -> bool) -> bool {
    let Ok(header) = BatchHeader::parse_whole(batch) else {
        return false;
    };
    let mut decompressor = Decompressor::new();
    let plain = decompressor.uncompressed_record_bytes(&header, batch, u64::MAX);
    let records = keyed_records(&header, plain.unwrap_or_default());
    let mut headers = records.map_while(Result::ok).flat_map(|one| one.headers());
    headers.any(|(name, _)| is_wanted(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_format::stamp;
    use quorate_types::Epoch;

    #[test]
    fn read_records_starts_at_the_given_offset_and_skips_control_batches() {
        let mut records = Vec::new();
        for (base, values) in [(4, ["a", "b"]), (6, ["c", "d"])] {
            let mut batch = batch(values).to_vec();
            stamp(&mut batch, Offset(base), Epoch(1));
            records.extend(batch);
        }
        let mut control = BatchBuilder::control(Offset(8), Epoch(1));
        control.push(NewRecord::value(0, b"for replicas"));
        records.extend(control.build());
        let fetched = FetchResult {
            records: records.into(),
            high_watermark: Offset(9),
            log_start: Offset(0),
        };
        let mut values = Vec::new();
        let next = read_records(&fetched, Offset(5), |record| {
            values.push((record.offset.0, record.value.map(<[u8]>::to_vec)));
        });
        assert_eq!(next, Ok(Offset(9)));
        let expected = [(5, "b"), (6, "c"), (7, "d")];
        assert_eq!(values, expected.map(|(at, value)| (at, Some(value.into()))));
    }
}
