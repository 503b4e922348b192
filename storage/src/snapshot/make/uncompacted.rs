//! Reads a snapshot that may hold several records of a key, and leaves out the replaced ones.
//!
//! A restore and `quorate recover` copy records into a snapshot without compacting them. If an old
//! value stayed there, it would come back when the tombstone of its key expires.

use super::pieces::{for_each_snapshot_batch, iter_validated_batches};
use super::{Pace, SnapshotError};
use crate::disk::Disk;
use crate::snapshot::info::SnapshotInfo;
use crate::snapshot::superseded::SupersededRecords;
use quorate_format::{BatchError, BatchHeader};
use std::path::Path;

/// The minimum encoded size of a keyed record.
const RECORD_BYTES_MIN: u64 = 7;

/// Passes the snapshot's batches, without superseded records, to `see` until it returns `false`. At
/// most `keys_max` keys are held in memory.
pub(super) fn read_latest_record_per_key<D: Disk>(
    disk: &D,
    path: &Path,
    snapshot: &SnapshotInfo,
    keys_max: usize,
    pace: Pace<'_>,
    mut see: impl FnMut(&BatchHeader, &[u8]) -> Result<bool, BatchError>,
) -> Result<(), SnapshotError> {
    // Only compaction notes the first tombstone.
    if snapshot.first_tombstone_offset.is_some() {
        return for_each_snapshot_batch(disk, path, snapshot, pace, see);
    }
    let fitting = usize::try_from(snapshot.bytes / RECORD_BYTES_MIN).unwrap_or(usize::MAX);
    let capacity = fitting.min(keys_max).max(1);
    let mut superseded = SupersededRecords::find_with_capacity(capacity..=capacity, |visit| {
        for_each_snapshot_batch(disk, path, snapshot, pace, visit)
    })?;
    for_each_snapshot_batch(disk, path, snapshot, pace, |header, batch| {
        let latest = superseded.remove_from(header, batch, |_| true)?;
        for (header, part) in iter_validated_batches(&latest) {
            if !see(&header, part)? {
                return Ok(false);
            }
        }
        Ok(true)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim_disk::SimDisk;
    use crate::snapshot::write::SnapshotWriter;
    use quorate_format::{
        BATCH_HEADER_BYTES, BatchBuilder, BatchRecordFilter, NewRecord, SnapshotHeader,
        SnapshotLogRange, crc32c,
    };
    use quorate_raft::{Epoch, Offset, OffsetAndEpoch};

    /// Builds a batch with one record for each letter. A dash stands for a record without a key.
    fn batch(base: i64, keys: &str, value: Option<&[u8]>) -> Vec<u8> {
        let mut builder = BatchBuilder::new(Offset(base), Epoch(1));
        for key in keys.as_bytes().chunks(1) {
            builder.push(NewRecord {
                key: (key != b"-").then_some(key),
                value,
                ..NewRecord::default()
            });
        }
        builder.build()
    }

    /// Writes a snapshot, and returns the offsets in each batch that `read_latest_record_per_key`
    /// passes on.
    fn latest_offsets(stored: &[Vec<u8>], keys_max: usize) -> Vec<Vec<i64>> {
        let disk = SimDisk::new();
        let dir = Path::new("/log");
        let path = Path::new("/log/copy");
        disk.create_dir_all(dir).unwrap();
        let snapshot_id = OffsetAndEpoch::new(Offset(1 << 50), Epoch(1));
        let first_readable_offset = Offset(0);
        let header = SnapshotHeader {
            log_range: Some(SnapshotLogRange {
                snapshot_id,
                first_readable_offset,
            }),
            ..SnapshotHeader::default()
        };
        let mut writer = SnapshotWriter::create(&disk, dir, path.into(), header).unwrap();
        for batch in stored {
            writer.add_batch(batch).unwrap();
        }
        let snapshot = writer.finish().unwrap();
        let mut found = Vec::new();
        let see = |header: &BatchHeader, batch: &[u8]| {
            let mut offsets = Vec::new();
            BatchRecordFilter::default()
                .for_each_record(header, batch, |record| offsets.push(record.offset.0))?;
            found.push(offsets);
            Ok(true)
        };
        read_latest_record_per_key(&disk, path, &snapshot, keys_max, &mut |_| true, see).unwrap();
        found
    }

    #[test]
    fn only_the_latest_record_of_each_key_is_read_even_with_a_small_key_map() {
        let stored = [(0, "ab-a"), (4, "cdb"), (1 << 40, "ec-a")];
        let stored = stored.map(|(base, keys)| batch(base, keys, None));
        let late = (0..4).map(|n| (1 << 40) + n);
        let expected: Vec<i64> = [2, 5, 6].into_iter().chain(late).collect();
        for keys_max in 1..8 {
            let offsets = latest_offsets(&stored, keys_max).concat();
            assert_eq!(offsets, expected, "{keys_max} keys");
        }
    }

    /// The client's long zstd window finds the repeated value. Ours does not, so the batch grows.
    #[test]
    fn batch_split_by_recompression_is_read_completely() {
        const ZSTD: u8 = 4;
        let mut value = vec![0; 3 << 20];
        getrandom::fill(&mut value).unwrap();
        let mut batch = batch(0, "abac", Some(&value));
        let records = batch.split_off(BATCH_HEADER_BYTES);
        let mut compressor = zstd::bulk::Compressor::new(1).unwrap();
        compressor.long_distance_matching(true).unwrap();
        compressor.window_log(24).unwrap();
        batch.extend(compressor.compress(&records).unwrap());
        let length = i32::try_from(batch.len() - 12).unwrap();
        batch[8..12].copy_from_slice(&length.to_be_bytes());
        batch[22] = ZSTD;
        let crc = crc32c(&batch[21..]);
        batch[17..21].copy_from_slice(&crc.to_be_bytes());

        assert_eq!(latest_offsets(&[batch], 8), [vec![1], vec![2, 3]]);
    }
}
