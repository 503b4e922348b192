//! Throttled, chunked reads of the log and the previous snapshot.

use super::{Pace, SnapshotError, SnapshotPlan};
use crate::disk::{Disk, OpenMode};
use crate::error::{Context, Operation, StorageError};
use crate::log::read::Reader;
use crate::log::scan::ScanError;
use crate::snapshot::info::SnapshotInfo;
use crate::snapshot::scan::SnapshotScanner;
use bytes::Bytes;
use quorate_format::{BatchError, BatchHeader};
use quorate_raft::Offset;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// Bytes that are read at once.
const READ_BYTES: usize = 1024 * 1024;

/// A chunk of validated batches from one segment.
pub(super) struct Piece {
    pub offsets: Range<Offset>,
    pub bytes: Bytes,
    segment: PathBuf,
}

pub(super) fn checked_batches(mut rest: &[u8]) -> impl Iterator<Item = (BatchHeader, &[u8])> {
    std::iter::from_fn(move || {
        let header = BatchHeader::parse(rest).ok()?;
        Some((header, rest.split_off(..header.size)?))
    })
}

/// Calls `see` for each batch in `piece`. Stops and returns `false` as soon as `see` does.
pub(super) fn each_batch(
    piece: &Piece,
    mut see: impl FnMut(&BatchHeader, &[u8]) -> Result<bool, BatchError>,
) -> Result<bool, SnapshotError> {
    let corrupt = |fault: BatchError| SnapshotError::Corrupt {
        path: piece.segment.clone(),
        position: 0,
        fault: fault.to_string(),
    };
    for (header, batch) in checked_batches(&piece.bytes) {
        if !see(&header, batch).map_err(corrupt)? {
            return Ok(false);
        }
    }
    Ok(true)
}

impl SnapshotPlan {
    /// Reads the log range `offsets` in chunks and passes each to `see`. Stops early if `see`
    /// returns `false`.
    pub(super) fn each_piece<D: Disk>(
        &self,
        disk: &D,
        mut offsets: Range<Offset>,
        pace: Pace<'_>,
        mut see: impl FnMut(Piece) -> Result<bool, SnapshotError>,
    ) -> Result<(), SnapshotError> {
        while let Some(plan) = self.index.plan(offsets.start, READ_BYTES, offsets.end) {
            let plan = plan.by(Reader::Snapshot);
            let bytes = plan.run(disk)?;
            if !pace(bytes.len() as u64) {
                return Err(SnapshotError::Stopped);
            }
            // The next batch may end after `offsets`.
            let Some((last, _)) = checked_batches(&bytes).last() else {
                break;
            };
            let piece = Piece {
                offsets: offsets.start..last.end_offset(),
                bytes,
                segment: plan.segment(),
            };
            offsets.start = last.end_offset();
            if !see(piece)? {
                break;
            }
        }
        Ok(())
    }
}

/// Passes each data batch of a snapshot to `see`. Stops early if `see` returns `false`.
pub(super) fn read_batches<D: Disk>(
    disk: &D,
    path: &Path,
    snapshot: &SnapshotInfo,
    pace: Pace<'_>,
    mut see: impl FnMut(&BatchHeader, &[u8]) -> Result<bool, BatchError>,
) -> Result<(), SnapshotError> {
    let file = disk.open(path, OpenMode::Read);
    let file = file.during(Operation::Open, path)?;
    let mut scanner = SnapshotScanner::of_records(&file, snapshot).during(Operation::Read, path)?;
    let mut paced = scanner.position();
    loop {
        let position = scanner.position();
        if position - paced >= READ_BYTES as u64 {
            if !pace(position - paced) {
                return Err(SnapshotError::Stopped);
            }
            paced = position;
        }
        let seen = match scanner.next() {
            Ok(None) => return Ok(()),
            Ok(Some(batch)) if batch.header.is_control() => Ok(true),
            Ok(Some(batch)) => see(&batch.header, batch.bytes),
            Err(ScanError::Fault(fault)) => Err(fault),
            Err(ScanError::Io(source)) => {
                return Err(StorageError::new(Operation::Read, path, position, source).into());
            }
        };
        match seen {
            Ok(true) => {}
            Ok(false) => return Ok(()),
            Err(fault) => {
                return Err(SnapshotError::Corrupt {
                    path: path.to_path_buf(),
                    position,
                    fault: fault.to_string(),
                });
            }
        }
    }
}
