//! Validated snapshot reads: batches for consumers, and raw bytes for replicas.

use crate::disk::{Disk, DiskFile, OpenMode, read_full};
use crate::error::{Context, Operation, ReadError, ReadFault, StorageError};
use crate::log::read::ReadRequester;
use crate::log::scan::ScanError;
use crate::snapshot::info::{SnapshotInfo, snapshot_path};
use crate::snapshot::scan::{ChecksumRegions, SnapshotScanner};
use bytes::Bytes;
use quorate_format::StateMachineBatch;
use quorate_raft::Offset;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// A read of a snapshot.
#[derive(Clone, Debug)]
pub struct SnapshotRead {
    path: PathBuf,
    checksum_regions: ChecksumRegions,
    open_mode: OpenMode,
    requester: ReadRequester,
    /// The file range whose batches are validated before any data is returned.
    validated_range: Range<u64>,
    requested_range: RequestedRange,
    bytes_max: usize,
}

#[derive(Clone, Debug)]
enum RequestedRange {
    /// The batches that hold these offsets.
    Records(Range<Offset>),
    /// The bytes of the file from this position on.
    Bytes(u64),
}

impl SnapshotRead {
    /// Plans a read of the batches that overlap `from..below`. It returns at most `bytes_max`
    /// bytes, unless the first batch alone is larger.
    #[must_use]
    pub fn records(
        dir: &Path,
        snapshot: &SnapshotInfo,
        from: Offset,
        below: Offset,
        bytes_max: usize,
    ) -> Self {
        let before = snapshot
            .offset_index
            .partition_point(|(offset, _)| *offset <= from);
        let entry = before.checked_sub(1).map(|at| snapshot.offset_index[at].1);
        Self {
            path: snapshot_path(dir, snapshot.id),
            checksum_regions: ChecksumRegions::from_snapshot(snapshot),
            open_mode: OpenMode::Read,
            requester: ReadRequester::Node,
            validated_range: entry.unwrap_or(snapshot.data_byte_range.0)
                ..snapshot.data_byte_range.1,
            requested_range: RequestedRange::Records(from..below),
            bytes_max,
        }
    }

    /// Plans a read of raw file bytes starting at `position`.
    #[must_use]
    pub fn part(dir: &Path, snapshot: &SnapshotInfo, position: u64, bytes_max: usize) -> Self {
        let left = snapshot.bytes.saturating_sub(position);
        let bytes_max = usize::try_from(left).unwrap_or(usize::MAX).min(bytes_max);
        let checksum_regions = ChecksumRegions::from_snapshot(snapshot);
        Self {
            path: snapshot_path(dir, snapshot.id),
            validated_range: checksum_regions
                .span_of_regions_in_range(position..position + bytes_max as u64),
            checksum_regions,
            open_mode: OpenMode::Read,
            requester: ReadRequester::Node,
            requested_range: RequestedRange::Bytes(position),
            bytes_max,
        }
    }

    /// Plans a raw read that excludes the header, which contains users and ACL rules. `position` is
    /// relative to the header's end.
    #[doc(hidden)]
    #[must_use]
    pub fn for_raw_bytes_after_header(
        dir: &Path,
        snapshot: &SnapshotInfo,
        position: u64,
        bytes_max: usize,
    ) -> Self {
        let left = snapshot.record_bytes().saturating_sub(position);
        let bytes_max = usize::try_from(left).unwrap_or(usize::MAX).min(bytes_max);
        Self::part(
            dir,
            snapshot,
            snapshot.data_byte_range.0 + position,
            bytes_max,
        )
    }

    /// Plans a read that validates `range` with direct I/O and returns no data.
    #[doc(hidden)]
    #[must_use]
    pub fn for_validation(dir: &Path, snapshot: &SnapshotInfo, range: Range<u64>) -> Self {
        let mut read = Self::part(dir, snapshot, 0, 0);
        let start = read.checksum_regions.containing_region_start(range.start);
        read.validated_range = read
            .checksum_regions
            .span_of_regions_in_range(start..range.end);
        read.open_mode = OpenMode::ReadDirect;
        read
    }

    #[doc(hidden)]
    #[must_use]
    pub fn with_requester(self, requester: ReadRequester) -> Self {
        Self { requester, ..self }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn requester(&self) -> ReadRequester {
        self.requester
    }

    /// Runs the read, blocking the calling thread.
    ///
    /// # Errors
    /// Returns `Gone` if the snapshot was removed, or an error for corruption or failed I/O.
    pub fn run<D: Disk>(&self, disk: &D) -> Result<Bytes, ReadError> {
        let (offset, window) = match &self.requested_range {
            RequestedRange::Records(offsets) => (offsets.start, self.bytes_max + 16 * 1024),
            RequestedRange::Bytes(_) => (Offset(0), usize::MAX),
        };
        let file = match disk.open(&self.path, self.open_mode) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                let segment = self.path.clone();
                return Err(ReadError::Gone { segment, offset });
            }
            file => file.during(Operation::Open, &self.path)?,
        };
        let scanner = SnapshotScanner::new(
            &file,
            self.checksum_regions.clone(),
            self.validated_range.clone(),
            window,
        );
        let scanner = scanner.during(Operation::Read, &self.path)?;
        match &self.requested_range {
            RequestedRange::Records(offsets) => self.read_batches(scanner, offsets),
            RequestedRange::Bytes(position) => {
                self.check_batches(scanner)?;
                let mut bytes = vec![0; self.bytes_max];
                let read = read_full(&file, &mut bytes, *position);
                bytes.truncate(read.during(Operation::Read, &self.path)?);
                Ok(bytes.into())
            }
        }
    }

    fn read_batches(
        &self,
        mut scanner: SnapshotScanner<'_, impl DiskFile>,
        offsets: &Range<Offset>,
    ) -> Result<Bytes, ReadError> {
        let mut out = Vec::new();
        loop {
            let position = scanner.position();
            match scanner.next() {
                Ok(Some(batch)) if batch.header.base_offset >= offsets.end => break,
                Ok(Some(batch)) if batch.header.last_offset() < offsets.start => {}
                Ok(Some(batch)) if StateMachineBatch::decode(batch.bytes).is_some() => {}
                Ok(Some(batch)) => {
                    if !out.is_empty() && out.len() + batch.bytes.len() > self.bytes_max {
                        break;
                    }
                    out.extend_from_slice(batch.bytes);
                }
                Ok(None) => break,
                // What is before the fault is sound; the next read begins at the fault.
                Err(_) if !out.is_empty() => break,
                Err(error) => {
                    return Err(convert_scan_error(
                        error,
                        &self.path,
                        position,
                        offsets.start,
                    ));
                }
            }
        }
        // The memory budget for responses counts length, not capacity.
        out.shrink_to_fit();
        Ok(out.into())
    }

    fn check_batches(
        &self,
        mut scanner: SnapshotScanner<'_, impl DiskFile>,
    ) -> Result<(), ReadError> {
        let mut offset = Offset(0);
        loop {
            let position = scanner.position();
            match scanner.next() {
                Ok(Some(batch)) => offset = batch.header.end_offset(),
                Ok(None) => return Ok(()),
                Err(error) => return Err(convert_scan_error(error, &self.path, position, offset)),
            }
        }
    }
}

fn convert_scan_error(error: ScanError, path: &Path, position: u64, offset: Offset) -> ReadError {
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
