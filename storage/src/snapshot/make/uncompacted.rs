//! Reads a snapshot that may hold several records of a key, and leaves out the replaced ones.
//!
//! A restore and `quorate recover` copy records into a snapshot without compacting them. If an old
//! value stayed there, it would come back when the tombstone of its key expires.

use super::pieces::read_batches;
use super::{Pace, SnapshotError};
use crate::disk::Disk;
use crate::snapshot::info::SnapshotInfo;
use crate::snapshot::key_map::KeyMap;
use crate::snapshot::latest::Latest;
use quorate_format::{BatchError, BatchHeader, Retainer};
use quorate_raft::Offset;
use std::path::Path;

/// No record with a key is shorter.
const RECORD_BYTES_MIN: u64 = 7;

/// Calls `see` for each batch of `snapshot` with the latest records of their keys, until it returns
/// false. It remembers `keys_max` keys at once.
pub(super) fn read_latest<D: Disk>(
    disk: &D,
    path: &Path,
    snapshot: &SnapshotInfo,
    keys_max: usize,
    pace: Pace<'_>,
    mut see: impl FnMut(&BatchHeader, &[u8]) -> Result<bool, BatchError>,
) -> Result<(), SnapshotError> {
    // Only compaction notes the first tombstone.
    if snapshot.first_tombstone.is_some() {
        return read_batches(disk, path, snapshot, pace, see);
    }
    let replaced = find_replaced(disk, path, snapshot, keys_max, pace)?;
    let (mut retainer, mut number) = (Retainer::default(), -1);
    read_batches(disk, path, snapshot, pace, |header, batch| {
        let stays = retainer.retain(header, batch, |_| {
            number += 1;
            !replaced.has(Offset(number))
        })?;
        match stays {
            Some(batch) => see(&BatchHeader::parse(&batch)?, &batch),
            None => Ok(true),
        }
    })
}

/// The records that a later one replaces. They are numbered from 0, because offsets have gaps.
fn find_replaced<D: Disk>(
    disk: &D,
    path: &Path,
    snapshot: &SnapshotInfo,
    keys_max: usize,
    pace: Pace<'_>,
) -> Result<Latest, SnapshotError> {
    let fitting = usize::try_from(snapshot.bytes / RECORD_BYTES_MIN).unwrap_or(usize::MAX);
    let (mut replaced, mut retainer) = (Latest::new(Offset(0)), Retainer::default());
    let mut first = Some(Offset(0));
    // Each round takes as many keys as fit, and compares the records before them too.
    while let Some(from) = first.take() {
        let mut keys = KeyMap::new(from, fitting.min(keys_max).max(1));
        let mut number = Offset(0);
        read_batches(disk, path, snapshot, pace, |header, batch| {
            retainer.look_at(header, batch, |record| {
                let key = record.key.filter(|_| number >= from && first.is_none());
                match key {
                    Some(key) if keys.has_room(1) && number < keys.end() => {
                        if let Some(older) = keys.get(key) {
                            replaced.add(older);
                        }
                        keys.insert(key, number);
                    }
                    Some(_) => first = Some(number),
                    None => {}
                }
                number.0 += 1;
            })?;
            Ok(first.is_none())
        })?;
        number = Offset(0);
        read_batches(disk, path, snapshot, pace, |header, batch| {
            retainer.look_at(header, batch, |record| {
                if number < from && record.key.is_some_and(|key| keys.get(key).is_some()) {
                    replaced.add(number);
                }
                number.0 += 1;
            })?;
            Ok(number < from)
        })?;
    }
    Ok(replaced)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim_disk::SimDisk;
    use crate::snapshot::write::SnapshotWriter;
    use quorate_format::{BatchBuilder, NewRecord, SnapshotHeader, SnapshotPlace};
    use quorate_raft::{Epoch, OffsetAndEpoch};

    #[test]
    fn only_the_latest_record_of_each_key_is_read_however_few_keys_fit() {
        let (disk, dir, path) = (SimDisk::new(), Path::new("/log"), Path::new("/log/copy"));
        disk.create_dir_all(dir).unwrap();
        let id = OffsetAndEpoch::new(Offset(1 << 50), Epoch(1));
        let readable_from = Offset(0);
        let header = SnapshotHeader {
            place: Some(SnapshotPlace { id, readable_from }),
            ..SnapshotHeader::default()
        };
        let mut writer = SnapshotWriter::create(&disk, dir, path.into(), header).unwrap();
        // A dash stands for a record without a key.
        for (base, keys) in [(0, "ab-a"), (4, "cdb"), (1 << 40, "ec-a")] {
            let mut builder = BatchBuilder::new(Offset(base), Epoch(1));
            for key in keys.as_bytes().chunks(1) {
                let key = (key != b"-").then_some(key);
                builder.push(NewRecord {
                    key,
                    ..NewRecord::default()
                });
            }
            writer.add(&builder.build()).unwrap();
        }
        let snapshot = writer.finish().unwrap();
        for keys_max in 1..8 {
            let mut offsets = Vec::new();
            let see = |header: &BatchHeader, batch: &[u8]| {
                let note = |record: quorate_format::KeyedRecord<'_>| offsets.push(record.offset.0);
                Retainer::default().look_at(header, batch, note)?;
                Ok(true)
            };
            read_latest(&disk, path, &snapshot, keys_max, &mut |_| true, see).unwrap();
            let late = (0..4).map(|n| (1 << 40) + n);
            let expected: Vec<i64> = [2, 5, 6].into_iter().chain(late).collect();
            assert_eq!(offsets, expected, "{keys_max} keys");
        }
    }
}
