//! Reads snapshots: records for consumers, and bytes as they stand in the file for replicas that
//! load it. Both are checked on their way out.

use crate::disk::{Disk, OpenMode, read_full};
use crate::error::{Context, Operation, ReadError, ReadFault, StorageError};
use crate::log::scan::ScanError;
use crate::snapshot::info::{SnapshotInfo, path_of};
use crate::snapshot::scan::{Parts, SnapshotScanner};
use bytes::Bytes;
use quorate_raft::Offset;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// A read of a snapshot.
#[derive(Clone, Debug)]
pub struct SnapshotRead(Plan);

#[derive(Clone, Debug)]
enum Plan {
    Records(RecordsPlan),
    Part(PartPlan),
}

impl SnapshotRead {
    /// Batches that hold offsets from `from` to `below`, about `bytes_max` bytes of them but at
    /// least one. If there is none, the read gives nothing.
    #[must_use]
    pub fn records(
        dir: &Path,
        snapshot: &SnapshotInfo,
        from: Offset,
        below: Offset,
        bytes_max: usize,
    ) -> Self {
        let plan = RecordsPlan::new(dir, snapshot, from, below, bytes_max);
        Self(Plan::Records(plan))
    }

    /// Bytes of the file from `position` on.
    #[must_use]
    pub fn part(dir: &Path, snapshot: &SnapshotInfo, position: u64, bytes_max: usize) -> Self {
        Self(Plan::Part(PartPlan::new(
            dir, snapshot, position, bytes_max,
        )))
    }

    /// Only checks the bytes in `range`, as they are on the disk. The read gives nothing.
    #[doc(hidden)]
    #[must_use]
    pub fn check(dir: &Path, snapshot: &SnapshotInfo, range: Range<u64>) -> Self {
        let mut plan = PartPlan::new(dir, snapshot, 0, 0);
        let start = plan.parts.start_of(range.start);
        plan.checked = plan.parts.beginning_in(start..range.end);
        plan.mode = OpenMode::ReadDirect;
        Self(Plan::Part(plan))
    }

    /// Carries the read out. Blocks.
    ///
    /// # Errors
    /// `Gone` if the snapshot was removed, else what is wrong with it or the disk.
    pub fn run<D: Disk>(&self, disk: &D) -> Result<Bytes, ReadError> {
        match &self.0 {
            Plan::Records(plan) => plan.run(disk),
            Plan::Part(plan) => plan.run(disk),
        }
    }
}

/// A read of records that the log no longer has.
#[derive(Clone, Debug)]
struct RecordsPlan {
    path: PathBuf,
    parts: Parts,
    start: u64,
    end: u64,
    from: Offset,
    below: Offset,
    bytes_max: usize,
}

/// A read of a part of the file.
#[derive(Clone, Debug)]
struct PartPlan {
    path: PathBuf,
    parts: Parts,
    mode: OpenMode,
    position: u64,
    bytes: usize,
    /// A batch is checked before its first byte is given out.
    checked: Range<u64>,
}

impl RecordsPlan {
    /// Of the batches that hold offsets from `from` to `below`, at least one if there is any.
    fn new(
        dir: &Path,
        snapshot: &SnapshotInfo,
        from: Offset,
        below: Offset,
        bytes_max: usize,
    ) -> Self {
        let before = snapshot
            .index
            .partition_point(|(offset, _)| *offset <= from);
        let entry = before.checked_sub(1).map(|at| snapshot.index[at].1);
        Self {
            path: path_of(dir, snapshot.id),
            parts: Parts::of(snapshot),
            start: entry.unwrap_or(snapshot.data.0),
            end: snapshot.data.1,
            from,
            below,
            bytes_max,
        }
    }

    /// Carries the read out. Nothing: there is no such batch.
    fn run<D: Disk>(&self, disk: &D) -> Result<Bytes, ReadError> {
        let file = disk.open(&self.path, OpenMode::Read);
        let file = match file {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Err(self.gone()),
            file => file.during(Operation::Open, &self.path)?,
        };
        let (range, bytes) = (self.start..self.end, self.bytes_max + 16 * 1024);
        let scanner = SnapshotScanner::new(&file, self.parts.clone(), range, bytes);
        let mut scanner = scanner.during(Operation::Read, &self.path)?;
        let mut out = Vec::new();
        loop {
            let position = scanner.position();
            match scanner.next() {
                Ok(Some(batch)) if batch.header.base_offset >= self.below => break,
                Ok(Some(batch)) if batch.header.last_offset() < self.from => {}
                Ok(Some(batch)) => {
                    if !out.is_empty() && out.len() + batch.bytes.len() > self.bytes_max {
                        break;
                    }
                    out.extend_from_slice(batch.bytes);
                }
                Ok(None) => break,
                // What is before the fault is sound; the next read begins at the fault.
                Err(_) if !out.is_empty() => break,
                Err(error) => return Err(fault(error, &self.path, position, self.from)),
            }
        }
        Ok(out.into())
    }

    fn gone(&self) -> ReadError {
        ReadError::Gone {
            segment: self.path.clone(),
            offset: self.from,
        }
    }
}

impl PartPlan {
    fn new(dir: &Path, snapshot: &SnapshotInfo, position: u64, bytes_max: usize) -> Self {
        let left = snapshot.bytes.saturating_sub(position);
        let bytes = usize::try_from(left).unwrap_or(usize::MAX).min(bytes_max);
        let parts = Parts::of(snapshot);
        Self {
            path: path_of(dir, snapshot.id),
            mode: OpenMode::Read,
            position,
            bytes,
            checked: parts.beginning_in(position..position + bytes as u64),
            parts,
        }
    }

    fn run<D: Disk>(&self, disk: &D) -> Result<Bytes, ReadError> {
        let file = match disk.open(&self.path, self.mode) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                return Err(ReadError::Gone {
                    segment: self.path.clone(),
                    offset: Offset(0),
                });
            }
            file => file.during(Operation::Open, &self.path)?,
        };
        let (parts, range) = (self.parts.clone(), self.checked.clone());
        let scanner = SnapshotScanner::new(&file, parts, range, usize::MAX);
        let mut scanner = scanner.during(Operation::Read, &self.path)?;
        let mut offset = Offset(0);
        loop {
            let position = scanner.position();
            match scanner.next() {
                Ok(Some(batch)) => offset = batch.header.end_offset(),
                Ok(None) => break,
                Err(error) => return Err(fault(error, &self.path, position, offset)),
            }
        }
        let mut bytes = vec![0; self.bytes];
        let read = read_full(&file, &mut bytes, self.position);
        let count = read.during(Operation::Read, &self.path)?;
        bytes.truncate(count);
        Ok(bytes.into())
    }
}

fn fault(error: ScanError, path: &Path, position: u64, offset: Offset) -> ReadError {
    match error {
        ScanError::Io(source) => StorageError::new(Operation::Read, path, position, source).into(),
        ScanError::Fault(fault) => ReadError::Corrupt {
            segment: path.to_path_buf(),
            position,
            offset,
            fault: ReadFault::Batch(fault),
        },
    }
}
