//! Moves the end of a restored log's snapshot to the offset at which its voters have agreed to
//! continue, without copying the records.
//!
//! A snapshot has its end in its file name and in its header, and is valid only if the two agree.
//! The file first gets its new name as a hard link. One write then changes the header, which makes
//! the new name valid and the old one invalid. That write stays within the first sector, so it is
//! atomic. After a crash, recovery thus finds exactly one valid name, and removes the other.
//!
//! The snapshot of a state machine must also get a last batch with the new offset, which no atomic
//! write can add. So it is copied, as is any snapshot on a file system without hard links.

use crate::disk::{Disk, DiskFile, OpenMode, read_full, write_all};
use crate::error::{Context, Operation, RecoveryError, StorageError};
use crate::snapshot::check::check_batches;
use crate::snapshot::info::{SnapshotInfo, open_snapshot, read_header, snapshot_path};
use crate::snapshot::make::SnapshotError;
use crate::snapshot::write::SnapshotWriter;
use crate::tools::backup::derived_state_in_header;
use quorate_format::{StateMachineBatch, encode_snapshot_header};
use quorate_raft::OffsetAndEpoch;
use std::io;
use std::path::Path;

/// The size of the smallest sector, which any disk writes atomically.
const SECTOR_BYTES: usize = 512;

/// Gives the initial snapshot `from` of a restored log the end `to`. The file of `from` may be
/// invalid afterwards. The call can be repeated after a failure.
///
/// # Errors
/// Fails on corruption or an I/O error.
pub fn extend_snapshot_over_gap<D: Disk>(
    disk: &D,
    dir: &Path,
    from: &SnapshotInfo,
    to: OffsetAndEpoch,
) -> Result<SnapshotInfo, SnapshotError> {
    let path = from.path(dir);
    extend(disk, dir, &path, to).map_err(|error| match error {
        RecoveryError::Storage(error) => SnapshotError::Storage(error),
        other => SnapshotError::Corrupt {
            path,
            position: 0,
            fault: other.to_string(),
        },
    })
}

fn extend<D: Disk>(
    disk: &D,
    dir: &Path,
    path: &Path,
    to: OffsetAndEpoch,
) -> Result<SnapshotInfo, RecoveryError> {
    let (mut header, first_batch) = read_header(disk, path)?;
    let mut range = header.log_range.expect("a restored snapshot has its range");
    let state = derived_state_in_header(&header, range.snapshot_id.offset);
    let has_machine = (state.as_ref()).is_some_and(|state| state.state_machine.is_some());
    header.encoded_derived_state = state.map(|state| state.encode_for_snapshot(to.offset));
    range.snapshot_id = to;
    header.log_range = Some(range);
    let new_path = snapshot_path(dir, to);
    // The footer has a checksum of the batch's epoch, so that stays.
    let batch = encode_snapshot_header(&header, first_batch.epoch);
    let may_stay = !has_machine && batch.len() == first_batch.size;
    if may_stay && switch_in_place(disk, dir, path, &new_path, &batch)? {
        return open_snapshot(disk, &new_path);
    }
    let mut writer = SnapshotWriter::create(disk, dir, new_path, header)?;
    let mut copied = check_batches(disk, path, |header, batch| writer.copy_batch(header, batch));
    if has_machine && copied.is_ok() {
        let last = StateMachineBatch::Restore(to.offset);
        copied = writer.add_state_machine_batch(last).map_err(Into::into);
    }
    copied.inspect_err(|_| writer.abort())?;
    Ok(writer.finish()?)
}

/// Gives the file at `path` the name `new_path` and a new `header` batch of the same size. Returns
/// `false`, with the file unchanged, if that cannot be done atomically.
fn switch_in_place<D: Disk>(
    disk: &D,
    dir: &Path,
    path: &Path,
    new_path: &Path,
    header: &[u8],
) -> Result<bool, StorageError> {
    let (sector, rest) = header.split_at(SECTOR_BYTES.min(header.len()));
    let mut stored = vec![0; rest.len()];
    let file = disk.open(path, OpenMode::Read);
    (file.and_then(|file| read_full(&file, &mut stored, sector.len() as u64)))
        .during(Operation::Read, path)?;
    if stored != rest {
        return Ok(false);
    }
    match disk.hard_link(path, new_path) {
        // An existing file is that of an earlier attempt.
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Ok(false),
        _ => disk.sync_dir(dir).during(Operation::FlushDir, dir)?,
    }
    let file = (disk.open(new_path, OpenMode::Update)).during(Operation::Open, new_path)?;
    write_all(&file, sector, 0).during(Operation::Write, new_path)?;
    file.sync_data().during(Operation::Flush, new_path)?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim_disk::{CrashRules, EntryOrder, SimDisk};
    use crate::snapshot::check::check_snapshot;
    use crate::{Backup, DerivedState, GapRule, NewVoters, ProducerLimits, Restore};
    use quorate_format::{BatchBuilder, LoggedVoters, NewRecord};
    use quorate_raft::{Epoch, Offset};

    const DIR: &str = "/log";
    const END: OffsetAndEpoch = OffsetAndEpoch {
        offset: Offset(1 << 50),
        epoch: Epoch(100_000_000),
    };

    /// Returns a disk with a restored log whose gap is open, and that log's snapshot.
    fn restored(cluster_id: &str) -> (SimDisk, SnapshotInfo) {
        let (disk, dir, path) = (SimDisk::new(), Path::new(DIR), Path::new("/log/backup"));
        disk.create_dir_all(dir).unwrap();
        let state = DerivedState::new(ProducerLimits::default(), Offset(i64::MAX));
        let voters = LoggedVoters::default();
        let begun =
            Backup::begin_with_state(&disk, path, Offset(0), "", voters, (state, None), 0, 0);
        let (mut backup, mut batch) = (begun.unwrap(), BatchBuilder::new(Offset(0), Epoch(3)));
        batch.push(NewRecord::value(0, &[7; 10_000]));
        backup.add(&batch.build()).unwrap();
        backup.finish(Offset(1)).unwrap();
        let restore = Restore {
            path,
            dir,
            cluster_id: Some(cluster_id),
            voters: NewVoters::Configured(&[1]),
            gap: GapRule::Clock { wall_ms: 0 },
        };
        let info = restore.run(&disk, &mut drop).unwrap();
        (disk, info)
    }

    #[test]
    fn snapshot_is_copied_only_if_its_header_changes_beyond_one_sector() {
        for (id_bytes, is_copied) in [(22, false), (600, true)] {
            let (disk, old) = restored(&"c".repeat(id_bytes));
            let (dir, used) = (Path::new(DIR), disk.used_room());
            for _ in 0..2 {
                let new = extend_snapshot_over_gap(&disk, dir, &old, END).unwrap();
                assert_eq!((new.id, new.record_bytes()), (END, old.record_bytes()));
                check_snapshot(&disk, &new.path(dir)).unwrap();
                let (header, _) = read_header(&disk, &new.path(dir)).unwrap();
                assert!(derived_state_in_header(&header, END.offset).is_some());
            }
            assert_eq!(disk.used_room() > used, is_copied);
        }
    }

    #[test]
    fn crash_after_any_operation_leaves_exactly_one_valid_name() {
        let rules = CrashRules {
            sector_bytes: SECTOR_BYTES,
            entries: EntryOrder::Any,
        };
        let (dir, mut new_count) = (Path::new(DIR), 0);
        for (operations, keeps) in (0..8).flat_map(|count| [(count, false), (count, true)]) {
            let (disk, old) = restored("cluster");
            disk.crash_after(disk.operations() + operations);
            let is_done = extend_snapshot_over_gap(&disk, dir, &old, END).is_ok();
            disk.crash_keeping(rules, &mut |_| keeps);
            let [is_old, is_new] = [old.id, END].map(|id| snapshot_path(dir, id)).map(|path| {
                open_snapshot(&disk, &path).is_ok() && check_snapshot(&disk, &path).is_ok()
            });
            assert!(is_old != is_new && (is_new || !is_done), "{operations}");
            new_count += usize::from(is_new);
        }
        assert!((1..16).contains(&new_count));
    }
}
