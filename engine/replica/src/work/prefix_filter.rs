//! Filters a slice of the log by key prefix, and leaves out the records that a list does not need.

use super::page_keys::PageKeys;
use crate::key_index::KeyIndex;
use bytes::Bytes;
use quorate_format::{
    BatchHeader, BatchRecordFilter, Codec, Decompressor, KeyedRecord, copy_matching_records,
    copy_without_values,
};
use quorate_raft::Offset;
use quorate_wire::fetch::KeyFilter;
use std::cell::RefCell;

/// Maximum bytes filtered inline on the raft loop, where using a worker thread would cost more.
pub(crate) const INLINE_FILTER_BYTES_MAX: usize = 8 << 10;

/// Decompressed size after which a filter job stops early, so that other readers are not starved.
const DECOMPRESSED_BYTES_MAX: usize = 8 << 20;

/// The number of live values after which a slice ends at the next batch.
const LIVE_OFFSETS_MAX: usize = 1 << 16;

/// The records that a reader wants from a slice.
#[derive(Debug)]
pub(crate) struct RecordSelection {
    pub from: Offset,
    pub filter: KeyFilter,
    pub live_values: Option<LiveValues>,
    /// Whether the reader has no right to the other records, so that none may come along.
    pub is_confined: bool,
    /// The lowest keys of the Fetch so far, if the reader keeps only some.
    pub page_keys: Option<Box<PageKeys>>,
    /// The matches of the Fetch's earlier slices, if lower keys can displace them.
    pub collected: Vec<Bytes>,
}

impl RecordSelection {
    fn includes_key(&self, key: &[u8]) -> bool {
        let filter = &self.filter;
        filter.after_key.as_deref().is_none_or(|after| key > after)
            && filter.end_key.as_deref().is_none_or(|end| key < end)
            && key.starts_with(filter.prefix.as_deref().unwrap_or_default())
    }
}

/// The live values in a slice, for the first round of a list.
///
/// The list gets no other record from before its start. In particular, it never gets a value whose
/// tombstone is left out.
#[derive(Debug)]
pub(crate) struct LiveValues {
    /// The end of the log when the list began. The list needs all records from here on.
    list_start: Offset,
    /// The offsets of the slice's live values below `known_end`, ascending.
    offsets: Vec<Offset>,
    known_end: Offset,
}

impl LiveValues {
    /// Looks up the live values of `slice` from offset `from` on, at least for its first batch.
    pub(crate) fn find(
        index: &KeyIndex,
        slice: &[Bytes],
        from: Offset,
        list_start: Offset,
    ) -> Self {
        let mut live = index.live_offsets_from(from).peekable();
        let mut known_end = from;
        let mut offsets = Vec::new();
        for (header, _) in iter_batches(slice) {
            if offsets.len() >= LIVE_OFFSETS_MAX {
                break;
            }
            // The slice leaves out the parts of the log in which no key matches.
            if live.peek().is_some_and(|next| *next < header.base_offset) {
                live = index.live_offsets_from(header.base_offset).peekable();
            }
            known_end = header.end_offset().min(list_start);
            offsets.extend(std::iter::from_fn(|| {
                live.next_if(|next| *next < known_end)
            }));
        }
        Self {
            list_start,
            offsets,
            known_end,
        }
    }

    fn covers(&self, batch: &BatchHeader) -> bool {
        batch.end_offset().min(self.list_start) <= self.known_end
    }

    fn needs_batch(&self, batch: &BatchHeader) -> bool {
        let first = self.offsets.partition_point(|at| *at < batch.base_offset);
        let has_value = (self.offsets.get(first)).is_some_and(|at| *at < batch.end_offset());
        has_value || batch.end_offset() > self.list_start
    }
}

/// The result of [`filter_by_key_prefix`].
#[derive(Debug)]
pub(crate) struct FilterResult {
    /// The matching records as complete batches, about as large as the input at most.
    pub records: Bytes,
    /// The offset below which all records have been scanned.
    pub scanned_end_offset: Offset,
    /// Whether the scan has stopped at a batch whose unwanted records cannot be taken out.
    pub has_failed: bool,
    pub page_keys: Option<Box<PageKeys>>,
    /// Whether `records` begins with what remains of [`RecordSelection::collected`].
    pub includes_collected: bool,
}

/// Returns the header and the bytes of each batch in `slice`.
pub(crate) fn iter_batches(slice: &[Bytes]) -> impl Iterator<Item = (BatchHeader, &[u8])> {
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

/// Keeps the data records that `selection` describes.
pub(crate) fn filter_by_key_prefix(
    slice: &[Bytes],
    mut selection: RecordSelection,
    decompressor: &mut Decompressor,
) -> FilterResult {
    let page_keys = selection.page_keys.take();
    let mut result = copy_selected_records(slice, &selection, page_keys, decompressor);
    let end_key = (result.page_keys.as_mut()).and_then(|page| page.finish_slice());
    if end_key.is_none() || result.has_failed {
        return result;
    }
    let mut matches = std::mem::take(&mut selection.collected);
    matches.push(result.records.clone());
    selection.filter.end_key = end_key;
    (selection.from, selection.live_values) = (Offset(0), None);
    let page = copy_selected_records(&matches, &selection, None, decompressor);
    let matches_end = iter_batches(&matches).map(|(header, _)| header.end_offset());
    if Some(page.scanned_end_offset) == matches_end.last() {
        (result.records, result.includes_collected) = (page.records, true);
    }
    result
}

fn copy_selected_records(
    slice: &[Bytes],
    selection: &RecordSelection,
    page_keys: Option<Box<PageKeys>>,
    decompressor: &mut Decompressor,
) -> FilterResult {
    let live_values = selection.live_values.as_ref();
    let page_keys = RefCell::new(page_keys);
    let wanted = |KeyedRecord { offset, key, .. }: KeyedRecord<'_>| {
        let mut page = page_keys.borrow_mut();
        let end_key = page.as_ref().and_then(|page| page.end_key());
        let is_wanted = |key: &&[u8]| {
            offset >= selection.from
                && end_key.is_none_or(|end| *key < end)
                && selection.includes_key(key)
        };
        let Some(key) = key.filter(is_wanted) else {
            return false;
        };
        let Some(live) = live_values.filter(|live| offset < live.list_start) else {
            return true;
        };
        live.offsets.binary_search(&offset).is_ok()
            && page.as_mut().is_none_or(|page| page.admit(key))
    };
    let mut records = Vec::new();
    let mut scanned_end_offset = selection.from;
    let mut plain_bytes = 0;
    let mut has_failed = false;
    for (header, batch) in iter_batches(slice) {
        if plain_bytes >= DECOMPRESSED_BYTES_MAX
            || live_values.is_some_and(|live| !live.covers(&header))
        {
            break;
        }
        let start = records.len();
        if header.is_control() || live_values.is_some_and(|live| !live.needs_batch(&header)) {
            // The reader needs nothing of this batch.
        } else if let Ok(plain) = decompressor.uncompressed_record_bytes(&header, batch, u64::MAX) {
            copy_matching_records(&header, batch, plain, selection.from, wanted, &mut records);
            plain_bytes += plain.len();
            // The whole batch stands in for a copy that would be larger, but it has other records.
            let has_dead_values = live_values.is_some() && header.codec() != Codec::None;
            if (has_dead_values || selection.is_confined) && records[start..] == *batch {
                records.truncate(start);
                let Ok(kept) = BatchRecordFilter::default().retain(&header, batch, wanted) else {
                    has_failed = true;
                    break;
                };
                records.extend_from_slice(&kept.unwrap_or_default());
            }
            if selection.filter.omits_values
                && let Some(keys) = copy_without_values(&records[start..])
            {
                records.truncate(start);
                records.extend_from_slice(&keys);
            }
        } else if selection.is_confined {
            has_failed = true;
            break;
        } else {
            // Pass the batch on, so that the client reports the error as it would without a filter.
            records.extend_from_slice(batch);
            plain_bytes = DECOMPRESSED_BYTES_MAX;
        }
        scanned_end_offset = scanned_end_offset.max(header.end_offset());
    }
    // The response memory budget counts length, not capacity.
    records.shrink_to_fit();
    FilterResult {
        records: records.into(),
        scanned_end_offset,
        has_failed,
        page_keys: page_keys.into_inner(),
        includes_collected: false,
    }
}
