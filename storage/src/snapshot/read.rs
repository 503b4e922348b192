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

/// The size of each disk read for batches, which limits what is read beyond the last wanted one.
const READ_STEP_BYTES: usize = 64 * 1024;

/// A read of a snapshot.
#[derive(Clone, Debug)]
pub struct SnapshotRead {
    path: PathBuf,
    checksum_regions: ChecksumRegions,
    open_mode: OpenMode,
    requester: ReadRequester,
    requested_range: RequestedRange,
    bytes_max: usize,
}

#[derive(Clone, Debug)]
enum RequestedRange {
    /// The batches that hold these ascending offset ranges.
    Records(Vec<RecordRange>),
    /// The bytes of the file from `position` on.
    Bytes {
        position: u64,
        /// The file range whose batches are validated before any data is returned.
        validated: Range<u64>,
    },
}

/// A range of offsets, and a range of the file that contains all its batches.
#[derive(Clone, Debug)]
struct RecordRange {
    offsets: Range<Offset>,
    positions: Range<u64>,
}

impl RecordRange {
    fn locate(snapshot: &SnapshotInfo, offsets: Range<Offset>) -> Self {
        let index = &snapshot.offset_index;
        let before = index.partition_point(|(offset, _)| *offset <= offsets.start);
        let after = before + index[before..].partition_point(|(offset, _)| *offset < offsets.end);
        let (data_start, data_end) = snapshot.data_byte_range;
        let start = index[..before].last().map_or(data_start, |entry| entry.1);
        let end = index.get(after).map_or(data_end, |entry| entry.1);
        Self {
            offsets,
            positions: start..end,
        }
    }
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
        Self::record_ranges(dir, snapshot, std::iter::once(from..below), bytes_max)
    }

    /// Plans a read like [`Self::records`] of several ascending `ranges`, which skips the file
    /// between them. A result that `bytes_max` has cut short lacks only its last batches.
    #[must_use]
    pub fn record_ranges(
        dir: &Path,
        snapshot: &SnapshotInfo,
        ranges: impl Iterator<Item = Range<Offset>>,
        bytes_max: usize,
    ) -> Self {
        let ranges = ranges.map(|offsets| RecordRange::locate(snapshot, offsets));
        Self {
            path: snapshot_path(dir, snapshot.id),
            checksum_regions: ChecksumRegions::from_snapshot(snapshot),
            open_mode: OpenMode::Read,
            requester: ReadRequester::Node,
            requested_range: RequestedRange::Records(ranges.collect()),
            bytes_max,
        }
    }

    /// Plans a read of raw file bytes starting at `position`.
    #[must_use]
    pub fn part(dir: &Path, snapshot: &SnapshotInfo, position: u64, bytes_max: usize) -> Self {
        let left = snapshot.bytes.saturating_sub(position);
        let bytes_max = usize::try_from(left).unwrap_or(usize::MAX).min(bytes_max);
        let checksum_regions = ChecksumRegions::from_snapshot(snapshot);
        let validated =
            checksum_regions.span_of_regions_in_range(position..position + bytes_max as u64);
        Self {
            path: snapshot_path(dir, snapshot.id),
            checksum_regions,
            open_mode: OpenMode::Read,
            requester: ReadRequester::Node,
            requested_range: RequestedRange::Bytes {
                position,
                validated,
            },
            bytes_max,
        }
    }

    /// Plans a raw read that excludes the header, which contains users and ACL rules. `position` is
    /// relative to the header's end.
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
    #[must_use]
    pub fn for_validation(dir: &Path, snapshot: &SnapshotInfo, range: Range<u64>) -> Self {
        let mut read = Self::part(dir, snapshot, 0, 0);
        let start = read.checksum_regions.containing_region_start(range.start);
        read.requested_range = RequestedRange::Bytes {
            position: 0,
            validated: read
                .checksum_regions
                .span_of_regions_in_range(start..range.end),
        };
        read.open_mode = OpenMode::ReadDirect;
        read
    }

    /// Sets the origin of the read.
    #[must_use]
    pub fn with_requester(self, requester: ReadRequester) -> Self {
        Self { requester, ..self }
    }

    /// Returns the origin of the read.
    #[must_use]
    pub fn requester(&self) -> ReadRequester {
        self.requester
    }

    /// Runs the read, blocking the calling thread.
    ///
    /// # Errors
    /// Returns `Gone` if the snapshot was removed, or an error for corruption or failed I/O.
    pub fn run<D: Disk>(&self, disk: &D) -> Result<Bytes, ReadError> {
        let offset = match &self.requested_range {
            RequestedRange::Records(ranges) => ranges.first().map(|first| first.offsets.start),
            RequestedRange::Bytes { .. } => None,
        };
        let file = match disk.open(&self.path, self.open_mode) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                let segment = self.path.clone();
                let offset = offset.unwrap_or_default();
                return Err(ReadError::Gone { segment, offset });
            }
            file => file.during(Operation::Open, &self.path)?,
        };
        match &self.requested_range {
            RequestedRange::Records(ranges) => self.read_ranges(&file, ranges),
            RequestedRange::Bytes {
                position,
                validated,
            } => {
                self.check_batches(self.scanner(&file, validated, usize::MAX)?)?;
                let mut bytes = vec![0; self.bytes_max];
                let read = read_full(&file, &mut bytes, *position);
                bytes.truncate(read.during(Operation::Read, &self.path)?);
                Ok(bytes.into())
            }
        }
    }

    fn scanner<'a, F: DiskFile>(
        &self,
        file: &'a F,
        positions: &Range<u64>,
        window: usize,
    ) -> Result<SnapshotScanner<'a, F>, StorageError> {
        let regions = self.checksum_regions.clone();
        SnapshotScanner::new(file, regions, positions.clone(), window)
            .during(Operation::Read, &self.path)
    }

    fn read_ranges(
        &self,
        file: &impl DiskFile,
        ranges: &[RecordRange],
    ) -> Result<Bytes, ReadError> {
        let mut out = Vec::new();
        let mut next = Offset(i64::MIN);
        for range in ranges {
            match self.copy_range(file, range, &mut next, &mut out) {
                Ok(true) => {}
                Err(error) if out.is_empty() => return Err(error),
                // What is before a fault is sound; the next read begins at the fault.
                Ok(false) | Err(_) => break,
            }
        }
        // The memory budget for responses counts length, not capacity.
        out.shrink_to_fit();
        Ok(out.into())
    }

    /// Appends the batches of `range` to `out`, and returns whether all of them have fitted. `next`
    /// is the offset after the batches in `out`, the last of which may reach into this range.
    fn copy_range(
        &self,
        file: &impl DiskFile,
        RecordRange { offsets, positions }: &RecordRange,
        next: &mut Offset,
        out: &mut Vec<u8>,
    ) -> Result<bool, ReadError> {
        let from = offsets.start.max(*next);
        let mut scanner = self.scanner(file, positions, self.bytes_max + 16 * 1024)?;
        scanner.set_read_size(READ_STEP_BYTES);
        loop {
            let position = scanner.position();
            // A batch that does not fit is not read, because the next call would read it again.
            let scan_error = |error| convert_scan_error(error, &self.path, position, from);
            if !out.is_empty()
                && let Some(header) = scanner.peek().map_err(scan_error)?
                && header.base_offset < offsets.end
                && header.last_offset() >= from
                && !header.is_control()
                && out.len() + header.size > self.bytes_max
            {
                return Ok(false);
            }
            match scanner.next() {
                Ok(Some(batch)) if batch.header.base_offset >= offsets.end => return Ok(true),
                Ok(Some(batch)) if batch.header.last_offset() < from => {}
                Ok(Some(batch)) if StateMachineBatch::decode(batch.bytes).is_some() => {}
                Ok(Some(batch)) => {
                    out.extend_from_slice(batch.bytes);
                    *next = batch.header.end_offset();
                }
                Ok(None) => return Ok(true),
                Err(error) => return Err(scan_error(error)),
            }
        }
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
