//! What is known of a snapshot file without reading its records.

use crate::disk::{Disk, DiskFile, OpenMode, read_full};
use crate::error::{Context, Operation, RecoveryError, StorageError};
use crate::log::scan::{ScanError, Scanner};
use crate::log::voter_sets::LoggedSet;
use crate::segment::{parse_snapshot_id, snapshot_name};
use quorate_format::SavedState;
use quorate_format::{BatchHeader, Cleanup, SnapshotFooter, SnapshotHeader};
use quorate_raft::{Offset, OffsetAndEpoch};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A whole snapshot on the disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotInfo {
    /// Its end offset (exclusive), and the epoch of the last record before it.
    pub id: OffsetAndEpoch,
    /// Size of the file.
    pub bytes: u64,
    /// Timestamp of the last record that it covers, in ms.
    pub last_timestamp_ms: i64,
    /// The first offset that consumers can ask for. `None`: the snapshot is not for consumers,
    /// because Kafka has numbered its records anew.
    pub readable_from: Option<Offset>,
    /// The id of the cluster, if the file says it.
    pub cluster_id: Option<String>,
    /// The voters, and how much of the log is kept, at the end of the snapshot.
    pub voters: Option<LoggedSet>,
    /// The state that stands before its batches.
    #[doc(hidden)]
    pub state: Option<SavedState>,
    /// Ends of earlier snapshots, ascending, and when they were made, in ms.
    pub(crate) earlier: Vec<(Offset, i64)>,
    /// See [`SnapshotHeader::first_tombstone`].
    pub(crate) first_tombstone: Option<Offset>,
    /// No tombstone at or after this offset was removed.
    #[doc(hidden)]
    pub tombstones_from: Offset,
    /// Offsets of some batches, ascending, and where they stand.
    pub(crate) index: Arc<Vec<(Offset, u64)>>,
    /// Offsets, ascending, and the largest timestamp before each.
    pub(crate) times: Arc<Vec<(Offset, i64)>>,
    /// Checksums of the offsets and epochs in each part of the file (`scan.rs`).
    pub(crate) sums: Arc<Vec<u32>>,
    /// Where the records begin and end.
    pub(crate) data: (u64, u64),
}

/// The path of the snapshot `id` in `dir`.
pub(crate) fn path_of(dir: &Path, id: OffsetAndEpoch) -> PathBuf {
    dir.join(snapshot_name(id.offset, id.epoch))
}

impl SnapshotInfo {
    /// Its file in the directory of the log.
    #[must_use]
    pub fn path(&self, dir: &Path) -> PathBuf {
        path_of(dir, self.id)
    }

    /// When it was made, in ms since 1970. Kafka's snapshots do not say it.
    #[must_use]
    pub fn made_ms(&self) -> Option<i64> {
        self.earlier.last().map(|(_, made_ms)| *made_ms)
    }

    /// Bytes of the batches that it has from the log.
    #[doc(hidden)]
    #[must_use]
    pub fn record_bytes(&self) -> u64 {
        self.data.1.saturating_sub(self.data.0)
    }

    /// Whether it holds any batch of the log.
    #[doc(hidden)]
    #[must_use]
    pub fn has_records(&self) -> bool {
        self.data.0 < self.data.1
    }

    /// Whether consumers read the offsets before its end from it. If it holds only a state, they
    /// read what the segments still have.
    #[doc(hidden)]
    #[must_use]
    pub fn serves_consumers(&self) -> bool {
        self.readable_from.is_some() && self.state.is_none_or(|state| state.end < self.id.offset)
    }

    /// The end of the snapshot that it was made from, or 0.
    #[doc(hidden)]
    #[must_use]
    pub fn previous_end(&self) -> Offset {
        self.earlier
            .iter()
            .nth_back(1)
            .map_or(Offset(0), |(end, _)| *end)
    }

    /// The start of the log for consumers. From `readable_from` to here were only control records.
    #[doc(hidden)]
    #[must_use]
    pub fn earliest_offset(&self) -> Option<Offset> {
        let policy = self.voters.as_ref().and_then(|set| set.voters.policy);
        let deletes = policy.is_some_and(|policy| policy.cleanup == Cleanup::Delete);
        let is_emptied = |from: &Offset| !self.has_records() && (deletes || *from > Offset(0));
        let emptied = self.readable_from.filter(is_emptied);
        emptied
            .map(|_| self.id.offset)
            .or(self.readable_from)
            .filter(|_| self.serves_consumers())
    }

    /// No tombstone before this offset can expire.
    #[doc(hidden)]
    #[must_use]
    pub fn first_tombstone(&self) -> Offset {
        let first = self.first_tombstone.or(self.readable_from);
        first.unwrap_or(Offset(i64::MAX))
    }

    /// Whether it may hold a value beside its tombstone, as one does that a restore has written.
    #[doc(hidden)]
    #[must_use]
    pub fn may_repeat_keys(&self) -> bool {
        self.first_tombstone.is_none() && self.first_tombstone() < self.id.offset
    }

    /// Takes what the first batch says, for a file of `bytes` bytes.
    pub(crate) fn new(
        header: SnapshotHeader,
        id: OffsetAndEpoch,
        bytes: u64,
        footer: SnapshotFooter,
        data: (u64, u64),
    ) -> Self {
        let offset = Offset(id.offset.0 - 1);
        let voters = header.voters;
        Self {
            id,
            bytes,
            last_timestamp_ms: header.last_timestamp,
            readable_from: header.place.map(|place| place.readable_from),
            cluster_id: header.cluster_id,
            voters: voters.map(|voters| LoggedSet { offset, voters }),
            state: header.state,
            earlier: header.earlier,
            first_tombstone: header.first_tombstone,
            tombstones_from: header.tombstones_from.unwrap_or(id.offset),
            index: Arc::new(footer.index),
            times: Arc::new(footer.times),
            sums: Arc::new(footer.sums),
            data,
        }
    }
}

fn corrupt(path: &Path, position: u64, expected: &str, found: impl ToString) -> RecoveryError {
    RecoveryError::Corrupt {
        segment: path.to_path_buf(),
        position,
        expected: expected.into(),
        found: found.to_string(),
    }
}

/// Reads the first batch of a snapshot, with its size.
pub(crate) fn read_header<D: Disk>(
    disk: &D,
    path: &Path,
) -> Result<(SnapshotHeader, BatchHeader), RecoveryError> {
    let file = disk.open(path, OpenMode::Read);
    let file = file.during(Operation::Open, path)?;
    let mut scanner = Scanner::new(&file, 0, u64::MAX).during(Operation::Read, path)?;
    const EXPECTED: &str = "the header of a snapshot";
    match scanner.next() {
        Ok(Some(batch)) => match SnapshotHeader::decode(batch.bytes) {
            Some(header) => Ok((header, batch.header)),
            None => Err(corrupt(path, 0, EXPECTED, "another batch")),
        },
        Ok(None) => Err(corrupt(path, 0, EXPECTED, "an empty file")),
        Err(ScanError::Io(source)) => {
            Err(StorageError::new(Operation::Read, path, 0, source).into())
        }
        Err(ScanError::Fault(fault)) => Err(corrupt(path, 0, EXPECTED, fault)),
    }
}

/// The index in the footer and where that begins. `None` if the file has none: Kafka wrote it.
fn read_footer(file: &impl DiskFile, bytes: u64) -> Option<(SnapshotFooter, u64)> {
    let mut last_bytes = [0; 5];
    read_full(file, &mut last_bytes, bytes.checked_sub(5)?).ok()?;
    let start = bytes.checked_sub(SnapshotFooter::size_at_end(last_bytes)?)?;
    let mut scanner = Scanner::new(file, start, bytes).ok()?;
    let batch = scanner.next().ok()??;
    Some((SnapshotFooter::decode(batch.bytes)?, start))
}

/// Reads what the snapshot at `path` says of itself.
///
/// # Errors
/// If it has no whole header, or the header and the file's name disagree.
pub fn open_snapshot<D: Disk>(disk: &D, path: &Path) -> Result<SnapshotInfo, RecoveryError> {
    let (header, first) = read_header(disk, path)?;
    let file = disk.open(path, OpenMode::Read);
    let file = file.during(Operation::Open, path)?;
    let bytes = file.len().during(Operation::Read, path)?;
    let name = path.file_name().and_then(|name| name.to_str());
    let named = name.and_then(parse_snapshot_id);
    let said = header.place.map(|place| place.id);
    let id = match (said, named) {
        (Some(said), Some(named)) if said != named => {
            let expected = format!("the snapshot of offset {} that the name says", named.offset);
            let found = format!("that of offset {}, epoch {}", said.offset, said.epoch);
            return Err(corrupt(path, 0, &expected, found));
        }
        (said, named) => said.or(named),
    };
    let Some(id) = id else {
        let found = "neither its name nor its header says it";
        return Err(corrupt(path, 0, "the end offset of the snapshot", found));
    };
    let (footer, data_end) = match read_footer(&file, bytes) {
        Some((footer, start)) => (footer, start),
        None if said.is_none() => (SnapshotFooter::default(), bytes),
        None => {
            let found = "other bytes, or a file that is cut off";
            return Err(corrupt(path, bytes, "the footer of the snapshot", found));
        }
    };
    let data = (first.size as u64, data_end);
    Ok(SnapshotInfo::new(header, id, bytes, footer, data))
}
