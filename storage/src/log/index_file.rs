//! The files `.index` and `.timeindex` of a sealed segment, as Kafka would have written them.
//! Quorate looks offsets up in `.index` where it has no entries in memory, and believes an entry
//! only if the batch that it names is there. `.timeindex` serves searches by time.
//!
//! `.index`, 8 bytes an entry: int32 last offset of a batch less the base offset, int32 position
//! where that batch begins. `.timeindex`, 12 bytes an entry: int64 largest timestamp so far, int32
//! offset of that batch less the base offset (Kafka's `LogSegment.append`).

use crate::disk::{DiskFile, read_full};
use quorate_format::BatchHeader;
use quorate_raft::Offset;
use std::io;
use std::ops::Range;

/// The size of an `.index` entry.
const ENTRY_BYTES: u64 = 8;

/// The entries of one block.
const ENTRIES_PER_READ: u64 = 512;

/// A builder for the `.index` and `.timeindex` files of one segment.
#[derive(Clone, Debug)]
pub(crate) struct IndexBuilder {
    base_offset: Offset,
    interval_bytes: u64,
    bytes_since_entry: u64,
    offset_index: Vec<u8>,
    time_index: Vec<u8>,
    /// Largest timestamp so far and the last offset of its batch.
    max_timestamp_and_offset: (i64, Offset),
    last_indexed_timestamp: i64,
}

impl IndexBuilder {
    /// Creates a builder for the segment at `base_offset`, with entries at least `interval_bytes`
    /// apart.
    pub(crate) fn new(base_offset: Offset, interval_bytes: u64) -> Self {
        Self {
            base_offset,
            interval_bytes,
            bytes_since_entry: 0,
            offset_index: Vec::new(),
            time_index: Vec::new(),
            max_timestamp_and_offset: (-1, base_offset),
            last_indexed_timestamp: -1,
        }
    }

    /// Creates a builder that can index `bytes` of batches without reallocating.
    pub(crate) fn with_capacity(base: Offset, interval: u64, bytes: u64) -> Self {
        // A segment is at most 1 GiB and its batches larger than 60 bytes.
        let entries = (bytes / interval.max(64)) as usize + 1;
        Self {
            offset_index: Vec::with_capacity(entries * 8),
            time_index: Vec::with_capacity(entries * 12),
            ..Self::new(base, interval)
        }
    }

    /// Adds the batch that begins at `position`.
    pub(crate) fn add_batch(&mut self, header: &BatchHeader, position: u64) {
        let last = header.last_offset();
        self.add_batch_fields(last, header.max_timestamp, header.size, position);
    }

    /// Indexes a batch of `size` bytes like [`Self::add_batch`]. `last` is its last offset.
    #[inline]
    pub(crate) fn add_batch_fields(
        &mut self,
        last: Offset,
        max_timestamp: i64,
        size: usize,
        position: u64,
    ) {
        if max_timestamp > self.max_timestamp_and_offset.0 {
            self.max_timestamp_and_offset = (max_timestamp, last);
        }
        if self.bytes_since_entry > self.interval_bytes {
            self.offset_index
                .extend_from_slice(&self.encode_relative_offset(last));
            // Segments stay below 2 GiB: `LogConfig` is checked.
            self.offset_index
                .extend_from_slice(&(position as u32).to_be_bytes());
            self.add_time_index_entry();
            self.bytes_since_entry = 0;
        }
        self.bytes_since_entry += size as u64;
    }

    fn add_time_index_entry(&mut self) {
        let (timestamp, offset) = self.max_timestamp_and_offset;
        if timestamp > self.last_indexed_timestamp {
            self.time_index.extend_from_slice(&timestamp.to_be_bytes());
            let relative = self.encode_relative_offset(offset);
            self.time_index.extend_from_slice(&relative);
            self.last_indexed_timestamp = timestamp;
        }
    }

    /// Encodes `offset` relative to the segment base. Segments roll before this exceeds 31 bits.
    fn encode_relative_offset(&self, offset: Offset) -> [u8; 4] {
        ((offset.0 - self.base_offset.0) as u32).to_be_bytes()
    }

    /// Adds the final time index entry and returns the contents of both files.
    pub(crate) fn finish(mut self) -> IndexFiles {
        self.add_time_index_entry();
        IndexFiles {
            base_offset: self.base_offset,
            offset_index: self.offset_index,
            time_index: self.time_index,
        }
    }
}

/// Contents of the two index files of a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IndexFiles {
    pub base_offset: Offset,
    pub offset_index: Vec<u8>,
    pub time_index: Vec<u8>,
}

/// An entry of `.index`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexEntry {
    /// The offset of the batch's last record.
    pub last_offset: Offset,
    /// The batch's byte position in the segment.
    pub position: u64,
}

/// Reads the last `.index` entry of the segment at `base`.
///
/// # Errors
/// Returns any I/O error, or `InvalidData` if the file is not an index.
pub(crate) fn last_entry(file: &impl DiskFile, base: Offset) -> io::Result<Option<IndexEntry>> {
    match entry_count(file)? {
        0 => Ok(None),
        count => Ok(read_entries(file, base, count - 1..count)?.pop()),
    }
}

/// Finds the last index entry whose batch ends at or before `offset`, and the entry after it.
///
/// # Errors
/// See [`last_entry`].
pub(crate) fn find_entry_and_next(
    file: &impl DiskFile,
    base: Offset,
    offset: Offset,
) -> io::Result<[Option<IndexEntry>; 2]> {
    let mut found = [None; 2];
    let (mut low, mut high) = (0, entry_count(file)?);
    // Single entries narrow the search down to one block, which is then read at once.
    while low < high {
        let is_short = high - low <= ENTRIES_PER_READ;
        let middle = low + (high - low) / 2;
        let numbers = if is_short {
            low..high
        } else {
            middle..middle + 1
        };
        let entries = read_entries(file, base, numbers.clone())?;
        let count = entries.partition_point(|entry| entry.last_offset <= offset);
        if let Some(entry) = entries[..count].last() {
            (found[0], low) = (Some(*entry), numbers.start + count as u64);
        }
        if let Some(entry) = entries.get(count) {
            (found[1], high) = (Some(*entry), numbers.start + count as u64);
        }
    }
    Ok(found)
}

/// Decodes a `.timeindex` file into pairs of an offset and the largest timestamp before it. Returns
/// `None` unless both increase strictly.
pub(crate) fn decode_time_index(content: &[u8], base: Offset) -> Option<Vec<(Offset, i64)>> {
    let (entries, rest) = content.as_chunks::<12>();
    let decode = |&[time @ .., a, b, c, d]: &[u8; 12]| {
        let last = base
            .0
            .saturating_add(u32::from_be_bytes([a, b, c, d]).into());
        (Offset(last.saturating_add(1)), i64::from_be_bytes(time))
    };
    let times: Vec<_> = entries.iter().map(decode).collect();
    let is_sound = rest.is_empty() && times.is_sorted_by(|a, b| a.0 < b.0 && a.1 < b.1);
    is_sound.then_some(times)
}

fn entry_count(file: &impl DiskFile) -> io::Result<u64> {
    let bytes = file.len()?;
    if bytes.is_multiple_of(ENTRY_BYTES) {
        return Ok(bytes / ENTRY_BYTES);
    }
    Err(io::Error::from(io::ErrorKind::InvalidData))
}

fn read_entries(
    file: &impl DiskFile,
    base: Offset,
    numbers: Range<u64>,
) -> io::Result<Vec<IndexEntry>> {
    let mut bytes = vec![0; ((numbers.end - numbers.start) * ENTRY_BYTES) as usize];
    if read_full(file, &mut bytes, numbers.start * ENTRY_BYTES)? < bytes.len() {
        return Err(io::Error::from(io::ErrorKind::UnexpectedEof));
    }
    let decode = |&[a, b, c, d, position @ ..]: &[u8; ENTRY_BYTES as usize]| IndexEntry {
        last_offset: Offset(
            base.0
                .saturating_add(u32::from_be_bytes([a, b, c, d]).into()),
        ),
        position: u32::from_be_bytes(position).into(),
    };
    Ok(bytes.as_chunks().0.iter().map(decode).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_format::{BatchBuilder, NewRecord};
    use quorate_raft::Epoch;

    #[test]
    fn index_entries_match_kafkas_positions() {
        let mut builder = IndexBuilder::new(Offset(100), 150);
        let mut position = 0;
        for (index, timestamp) in [10, 30, 20, 20, 40, 5].into_iter().enumerate() {
            let mut batch = BatchBuilder::new(Offset(100 + index as i64), Epoch(1));
            batch.push(NewRecord::value(timestamp, &[1; 32]));
            let bytes = batch.build();
            assert_eq!(bytes.len(), 100);
            builder.add_batch(&BatchHeader::parse(&bytes).unwrap(), position);
            position += 100;
        }
        let files = builder.finish();
        // More than 150 bytes lie before the third batch and again before the fifth.
        let entries: Vec<u32> = (files.offset_index.chunks(4))
            .map(|number| u32::from_be_bytes(number.try_into().unwrap()))
            .collect();
        assert_eq!(entries, [2, 200, 4, 400]);
        let expected = [
            &30_i64.to_be_bytes()[..],
            &1_u32.to_be_bytes(),
            &40_i64.to_be_bytes(),
            &4_u32.to_be_bytes(),
        ];
        assert_eq!(files.time_index, expected.concat());
    }
}
