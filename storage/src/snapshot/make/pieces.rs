//! Throttled, chunked reads of the log and the previous snapshot.

use super::{Pace, SnapshotError, SnapshotPlan};
use crate::disk::{Disk, OpenMode};
use crate::error::{Context, Operation, StorageError};
use crate::log::read::ReadRequester;
use crate::log::scan::ScanError;
use crate::snapshot::info::SnapshotInfo;
use crate::snapshot::scan::SnapshotScanner;
use bytes::Bytes;
use quorate_format::{BatchError, BatchHeader};
use quorate_raft::Offset;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// Bytes that are read at once.
const READ_CHUNK_BYTES: usize = 1024 * 1024;

/// A chunk of validated batches from one segment.
pub(super) struct LogChunk {
    pub offsets: Range<Offset>,
    pub bytes: Bytes,
    segment_path: PathBuf,
}

pub(super) fn iter_validated_batches(
    mut rest: &[u8],
) -> impl Iterator<Item = (BatchHeader, &[u8])> {
    std::iter::from_fn(move || {
        let header = BatchHeader::parse(rest).ok()?;
        Some((header, rest.split_off(..header.size)?))
    })
}

/// Calls `see` for each batch in `piece`. Stops and returns `false` as soon as `see` does.
pub(super) fn for_each_batch(
    piece: &LogChunk,
    mut see: impl FnMut(&BatchHeader, &[u8]) -> Result<bool, BatchError>,
) -> Result<bool, SnapshotError> {
    let corrupt = |fault: BatchError| SnapshotError::Corrupt {
        path: piece.segment_path.clone(),
        position: 0,
        fault: fault.to_string(),
    };
    for (header, batch) in iter_validated_batches(&piece.bytes) {
        if !see(&header, batch).map_err(corrupt)? {
            return Ok(false);
        }
    }
    Ok(true)
}

impl SnapshotPlan {
    /// Reads the log range `offsets` in chunks and passes each to `see`. Stops early if `see`
    /// returns `false`.
    pub(super) fn for_each_log_chunk<D: Disk>(
        &self,
        disk: &D,
        mut offsets: Range<Offset>,
        pace: Pace<'_>,
        mut see: impl FnMut(LogChunk) -> Result<bool, SnapshotError>,
    ) -> Result<(), SnapshotError> {
        while let Some(plan) = self
            .segment_index
            .plan(offsets.start, READ_CHUNK_BYTES, offsets.end)
        {
            let plan = plan.with_requester(ReadRequester::Snapshot);
            let bytes = plan.run(disk)?;
            if !pace(bytes.len() as u64) {
                return Err(SnapshotError::Stopped);
            }
            // The next batch may end after `offsets`.
            let Some((last, _)) = iter_validated_batches(&bytes).last() else {
                break;
            };
            let piece = LogChunk {
                offsets: offsets.start..last.end_offset(),
                bytes,
                segment_path: plan.segment(),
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
pub(super) fn for_each_snapshot_batch<D: Disk>(
    disk: &D,
    path: &Path,
    snapshot: &SnapshotInfo,
    pace: Pace<'_>,
    mut see: impl FnMut(&BatchHeader, &[u8]) -> Result<bool, BatchError>,
) -> Result<(), SnapshotError> {
    let file = disk.open(path, OpenMode::Read);
    let file = file.during(Operation::Open, path)?;
    let mut scanner =
        SnapshotScanner::for_data_batches(&file, snapshot).during(Operation::Read, path)?;
    let mut paced = scanner.position();
    loop {
        let position = scanner.position();
        if position - paced >= READ_CHUNK_BYTES as u64 {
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
