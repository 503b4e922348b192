//! Snapshot metadata, read from the header and footer.

use crate::disk::{Disk, DiskFile, OpenMode, read_full};
use crate::error::{Context, Operation, RecoveryError, StorageError};
use crate::log::derived::DerivedState;
use crate::log::producers::ProducerLimits;
use crate::log::scan::{BatchScanner, ScanError};
use crate::log::voter_sets::LoggedSet;
use crate::segment::{parse_snapshot_id, snapshot_name};
use quorate_format::StateImageMetadata;
use quorate_format::{BATCH_HEADER_BYTES, BatchHeader, Cleanup, SnapshotFooter, SnapshotHeader};
use quorate_raft::{Epoch, Offset, OffsetAndEpoch};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The metadata of a complete snapshot file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotInfo {
    /// The snapshot's end offset (exclusive) and last epoch.
    pub id: OffsetAndEpoch,
    /// Size of the file.
    pub bytes: u64,
    /// The timestamp of the last record that the snapshot covers, in milliseconds.
    pub last_timestamp_ms: i64,
    /// The first offset that consumers can fetch. `None` for Kafka's snapshots, whose records are
    /// renumbered.
    pub readable_from: Option<Offset>,
    /// The end of the backup's data records, if the snapshot comes from a restore or a recovery.
    /// Otherwise this is the snapshot's end.
    pub restored_data_end: Offset,
    /// The cluster ID, if the file records one.
    pub cluster_id: Option<String>,
    /// The voter set and cleanup policy at the snapshot's end.
    pub voters: Option<LoggedSet>,
    /// The metadata of the state machine image that precedes the batches, if any.
    pub state: Option<StateImageMetadata>,
    /// The end offset and creation time (in milliseconds) of earlier snapshots and this one, oldest
    /// first.
    pub(crate) snapshot_creation_times: Vec<(Offset, i64)>,
    /// The offset of the first tombstone that can expire. See
    /// [`SnapshotHeader::first_tombstone_offset`].
    pub(crate) first_tombstone_offset: Option<Offset>,
    /// The offset from which compaction has kept all tombstones.
    pub tombstones_kept_from_offset: Offset,
    /// The epoch of the first batch after the header, if that is a batch of data records.
    pub first_batch_epoch: Option<Epoch>,
    /// A sparse index of batch offsets and file positions, ascending.
    pub(crate) offset_index: Arc<Vec<(Offset, u64)>>,
    /// The time index, sorted by offset. Each entry holds an offset and the largest timestamp of
    /// the records before it.
    pub(crate) time_index: Arc<Vec<(Offset, i64)>>,
    /// Checksums of the batches' offsets and epochs: one for the header, one per index interval and
    /// one for the footer.
    pub(crate) region_checksums: Arc<Vec<u32>>,
    /// The start and end file positions of the batches between header and footer.
    pub(crate) data_byte_range: (u64, u64),
}

/// Returns the path of the snapshot `id` in `dir`.
pub(crate) fn snapshot_path(dir: &Path, id: OffsetAndEpoch) -> PathBuf {
    dir.join(snapshot_name(id.offset, id.epoch))
}

impl SnapshotInfo {
    /// Returns the snapshot's path in the log directory `dir`.
    #[must_use]
    pub fn path(&self, dir: &Path) -> PathBuf {
        snapshot_path(dir, self.id)
    }

    /// Returns the creation time in Unix milliseconds, which Kafka's snapshots lack.
    #[must_use]
    pub fn made_ms(&self) -> Option<i64> {
        self.snapshot_creation_times
            .last()
            .map(|(_, made_ms)| *made_ms)
    }

    /// Returns the size of the batches between header and footer.
    #[must_use]
    pub fn record_bytes(&self) -> u64 {
        self.data_byte_range
            .1
            .saturating_sub(self.data_byte_range.0)
    }

    /// Returns whether the snapshot has any batch besides header and footer.
    #[must_use]
    pub fn has_records(&self) -> bool {
        self.data_byte_range.0 < self.data_byte_range.1
    }

    /// Returns whether consumers read old offsets from this snapshot. If it holds only a state
    /// machine image, they read the remaining segments instead.
    #[must_use]
    pub fn is_readable_by_consumers(&self) -> bool {
        self.readable_from.is_some()
            && self
                .state
                .is_none_or(|state| state.applied_end_offset < self.id.offset)
    }

    /// Returns the end offset of the previous snapshot, or 0.
    #[must_use]
    pub fn previous_snapshot_end_offset(&self) -> Offset {
        self.snapshot_creation_times
            .iter()
            .nth_back(1)
            .map_or(Offset(0), |(end, _)| *end)
    }

    /// Returns the log start offset to report to consumers, or `None` if they do not read from this
    /// snapshot. The result exceeds `readable_from` only if the offsets in between held no data
    /// records.
    #[must_use]
    pub fn earliest_offset(&self) -> Option<Offset> {
        let policy = self.voters.as_ref().and_then(|set| set.voters.policy);
        let deletes = policy.is_some_and(|policy| policy.cleanup == Cleanup::Delete);
        let is_emptied = |from: &Offset| !self.has_records() && (deletes || *from > Offset(0));
        let emptied = self.readable_from.filter(is_emptied);
        emptied
            .map(|_| self.id.offset)
            .or(self.readable_from)
            .filter(|_| self.is_readable_by_consumers())
    }

    /// Returns a lower bound on the offset of the first tombstone that can expire.
    #[must_use]
    pub fn first_tombstone_offset(&self) -> Offset {
        let first = self.first_tombstone_offset.or(self.readable_from);
        first.unwrap_or(Offset(i64::MAX))
    }

    /// Returns whether the snapshot may contain several records per key, as after a restore.
    #[must_use]
    pub fn may_have_duplicate_keys(&self) -> bool {
        self.first_tombstone_offset.is_none() && self.first_tombstone_offset() < self.id.offset
    }

    /// Builds the metadata from the header and footer of a file of size `bytes`.
    pub(crate) fn new(
        header: SnapshotHeader,
        id: OffsetAndEpoch,
        bytes: u64,
        footer: SnapshotFooter,
        data_byte_range: (u64, u64),
        first_batch: Option<BatchHeader>,
    ) -> Self {
        let offset = Offset(id.offset.0 - 1);
        // Retention and compaction record this offset in all their snapshots.
        let is_restored = header.first_tombstone_offset.is_none() && header.state_image.is_none();
        let restored_state = (header.encoded_derived_state.as_ref())
            .filter(|_| is_restored)
            .and_then(|state| DerivedState::decode(ProducerLimits::default(), id.offset, state));
        let voters = header.voters;
        Self {
            id,
            bytes,
            last_timestamp_ms: header.last_timestamp,
            readable_from: header.log_range.map(|place| place.first_readable_offset),
            restored_data_end: restored_state.map_or(id.offset, |state| state.data_end),
            cluster_id: header.cluster_id,
            voters: voters.map(|voters| LoggedSet { offset, voters }),
            state: header.state_image,
            snapshot_creation_times: header.earlier_snapshots,
            first_tombstone_offset: header.first_tombstone_offset,
            tombstones_kept_from_offset: header.tombstones_kept_from_offset.unwrap_or(id.offset),
            first_batch_epoch: (first_batch.filter(|batch| !batch.is_control()))
                .map(|batch| batch.epoch),
            offset_index: Arc::new(footer.offset_index),
            time_index: Arc::new(footer.time_index),
            region_checksums: Arc::new(footer.region_checksums),
            data_byte_range,
        }
    }
}

fn corruption_error(
    path: &Path,
    position: u64,
    expected: &str,
    found: impl ToString,
) -> RecoveryError {
    RecoveryError::Corrupt {
        segment: path.to_path_buf(),
        position,
        expected: expected.into(),
        found: found.to_string(),
    }
}

/// Reads a snapshot's first batch, and returns the decoded snapshot metadata and the batch header.
pub(crate) fn read_header<D: Disk>(
    disk: &D,
    path: &Path,
) -> Result<(SnapshotHeader, BatchHeader), RecoveryError> {
    let file = disk.open(path, OpenMode::Read);
    let file = file.during(Operation::Open, path)?;
    let mut scanner = BatchScanner::new(&file, 0, u64::MAX).during(Operation::Read, path)?;
    const EXPECTED: &str = "the header of a snapshot";
    match scanner.next() {
        Ok(Some(batch)) => match SnapshotHeader::decode(batch.bytes) {
            Some(header) => Ok((header, batch.header)),
            None => Err(corruption_error(path, 0, EXPECTED, "another batch")),
        },
        Ok(None) => Err(corruption_error(path, 0, EXPECTED, "an empty file")),
        Err(ScanError::Io(source)) => {
            Err(StorageError::new(Operation::Read, path, 0, source).into())
        }
        Err(ScanError::Fault(fault)) => Err(corruption_error(path, 0, EXPECTED, fault)),
    }
}

/// Reads the footer's index and its file position. Returns `None` if there is no index, as in
/// Kafka's snapshots.
fn read_footer(file: &impl DiskFile, bytes: u64) -> Option<(SnapshotFooter, u64)> {
    let mut last_bytes = [0; 5];
    read_full(file, &mut last_bytes, bytes.checked_sub(5)?).ok()?;
    let start = bytes.checked_sub(SnapshotFooter::size_from_trailing_bytes(last_bytes)?)?;
    let mut scanner = BatchScanner::new(file, start, bytes).ok()?;
    let batch = scanner.next().ok()??;
    Some((SnapshotFooter::decode(batch.bytes)?, start))
}

/// Reads the metadata of the snapshot at `path`.
///
/// # Errors
/// Fails if the header or footer is invalid, or the header disagrees with the file name.
pub fn open_snapshot<D: Disk>(disk: &D, path: &Path) -> Result<SnapshotInfo, RecoveryError> {
    let (header, first) = read_header(disk, path)?;
    let file = disk.open(path, OpenMode::Read);
    let file = file.during(Operation::Open, path)?;
    let bytes = file.len().during(Operation::Read, path)?;
    let name = path.file_name().and_then(|name| name.to_str());
    let named = name.and_then(parse_snapshot_id);
    let said = header.log_range.map(|place| place.snapshot_id);
    let id = match (said, named) {
        (Some(said), Some(named)) if said != named => {
            let expected = format!(
                "the snapshot of offset {}, as in the file name",
                named.offset
            );
            let found = format!("a snapshot of offset {}, epoch {}", said.offset, said.epoch);
            return Err(corruption_error(path, 0, &expected, found));
        }
        (said, named) => said.or(named),
    };
    let Some(id) = id else {
        let found = "none in its file name or header";
        return Err(corruption_error(
            path,
            0,
            "the end offset of the snapshot",
            found,
        ));
    };
    let (footer, data_end) = match read_footer(&file, bytes) {
        Some((footer, start)) => (footer, start),
        None if said.is_none() => (SnapshotFooter::default(), bytes),
        None => {
            let found = "other bytes, or a file that is cut off";
            return Err(corruption_error(
                path,
                bytes,
                "the footer of the snapshot",
                found,
            ));
        }
    };
    let data = (first.size as u64, data_end);
    // Damage to this batch must not fail the start. A read reports it, and it is then repaired.
    let scanner = BatchScanner::with_size_hint(&file, data.0, data.1, BATCH_HEADER_BYTES);
    let first_batch = scanner.ok().and_then(|mut scanner| scanner.peek().ok()?);
    Ok(SnapshotInfo::new(
        header,
        id,
        bytes,
        footer,
        data,
        first_batch,
    ))
}
