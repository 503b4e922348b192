//! Validates a snapshot's structure: a header, batches in offset order, and a footer. Kafka's
//! snapshots have contiguous offsets, while Quorate's keep the log's offsets and may have gaps.

use crate::disk::{Disk, OpenMode};
use crate::error::{Context, FileCorruption, Operation, RecoveryError, StorageError};
use crate::log::scan::{BatchScanner, ScanError};
use crate::snapshot::info::SnapshotInfo;
use quorate_format::StateMachineBatch;
use quorate_format::{
    BatchError, BatchHeader, SnapshotFooter, SnapshotHeader, offset_and_epoch_checksum,
};
use quorate_raft::{Offset, OffsetAndEpoch};
use std::path::Path;

/// An incremental validator for the sequence of batches in a snapshot.
#[derive(Clone, Debug, Default)]
pub(crate) struct BatchOrderValidator {
    /// The lowest offset allowed for the next batch, or `None` before the header.
    next_offset_min: Option<Offset>,
    /// Whether batches keep their log offsets, so that gaps are allowed.
    allows_offset_gaps: bool,
    snapshot_id: Option<OffsetAndEpoch>,
    has_footer: bool,
    /// The running checksum of batch offsets and epochs.
    running_checksum: u32,
    /// Where the next batch begins.
    position: u64,
}

/// Scans a snapshot for the offset after its last data record, and returns 0 if it has none.
/// Snapshots from release 0.2.0 do not store this offset.
pub(crate) fn scan_for_data_end_offset<D: Disk>(
    disk: &D,
    path: &Path,
) -> Result<Offset, RecoveryError> {
    let mut end = Offset(0);
    check_batches(disk, path, |header, _| {
        if !header.is_control() {
            end = header.end_offset();
        }
        Ok(())
    })?;
    Ok(end)
}

impl BatchOrderValidator {
    fn corruption_error(
        &self,
        expected: impl Into<String>,
        found: impl Into<String>,
    ) -> FileCorruption {
        FileCorruption {
            position: self.position,
            expected: expected.into(),
            found: found.into(),
        }
    }

    fn accept_batch(&mut self, header: &BatchHeader, batch: &[u8]) -> Result<(), FileCorruption> {
        self.check_batch(header, batch)?;
        self.position += header.size as u64;
        Ok(())
    }

    fn check_batch(&mut self, header: &BatchHeader, batch: &[u8]) -> Result<(), FileCorruption> {
        let base = header.base_offset;
        if self.has_footer {
            return Err(self.corruption_error("the end of the file", "a batch after the footer"));
        }
        self.running_checksum = self
            .running_checksum
            .wrapping_add(offset_and_epoch_checksum(base, header.epoch));
        let Some(next) = self.next_offset_min else {
            let Some(first) = SnapshotHeader::decode(batch) else {
                return Err(self.corruption_error("the header of a snapshot", "another batch"));
            };
            self.snapshot_id = first.log_range.map(|place| place.snapshot_id);
            self.allows_offset_gaps = first.log_range.is_some();
            // The records of the header have no place in the log.
            self.next_offset_min = Some(if self.allows_offset_gaps {
                Offset(0)
            } else {
                header.end_offset()
            });
            return Ok(());
        };
        let footer = header.is_control().then(|| SnapshotFooter::decode(batch));
        let footer = footer.flatten();
        self.has_footer = footer.is_some();
        let stored = footer.and_then(|footer| {
            footer
                .region_checksums
                .into_iter()
                .reduce(u32::wrapping_add)
        });
        if stored.is_some_and(|stored| stored != self.running_checksum) {
            let expected = "batches with the offsets and epochs that the footer records";
            return Err(
                self.corruption_error(expected, "another offset or epoch before the footer")
            );
        }
        if self.allows_offset_gaps
            && (self.has_footer || StateMachineBatch::decode(batch).is_some())
        {
            return Ok(());
        }
        let is_next = base == next || self.allows_offset_gaps && base > next;
        let is_covered = self
            .snapshot_id
            .is_none_or(|id| header.end_offset() <= id.offset);
        if !is_next || !is_covered {
            let expected = format!("a batch of the snapshot at offset {next}");
            return Err(self.corruption_error(expected, format!("a batch at offset {base}")));
        }
        self.next_offset_min = Some(header.end_offset());
        Ok(())
    }

    /// Checks, at the end of the file, that the footer was seen.
    pub(crate) fn check_footer_seen(&self) -> Result<(), FileCorruption> {
        if self.has_footer {
            Ok(())
        } else {
            Err(self.corruption_error("the footer of a snapshot", "the end of the file"))
        }
    }
}

/// Checks the snapshot at `path` from its first to its last byte.
pub(crate) fn check_snapshot<D: Disk>(disk: &D, path: &Path) -> Result<(), RecoveryError> {
    check_batches(disk, path, |_, _| Ok(()))
}

/// Validates a snapshot and passes each valid batch to `see`.
pub(crate) fn check_batches<D: Disk>(
    disk: &D,
    path: &Path,
    see: impl FnMut(&BatchHeader, &[u8]) -> Result<(), StorageError>,
) -> Result<(), RecoveryError> {
    scan_batches(disk, path, false, see)
}

/// Validates a snapshot like [`check_batches`], but through a memory map. Only for offline tools.
pub(crate) fn check_batches_via_mmap<D: Disk>(
    disk: &D,
    path: &Path,
    see: impl FnMut(&BatchHeader, &[u8]) -> Result<(), StorageError>,
) -> Result<(), RecoveryError> {
    scan_batches(disk, path, true, see)
}

fn scan_batches<D: Disk>(
    disk: &D,
    path: &Path,
    maps: bool,
    mut see: impl FnMut(&BatchHeader, &[u8]) -> Result<(), StorageError>,
) -> Result<(), RecoveryError> {
    let file = disk.open(path, OpenMode::Read);
    let file = file.during(Operation::Open, path)?;
    let mut scanner = BatchScanner::new(&file, 0, u64::MAX)
        .during(Operation::Read, path)?
        .with_mmap(maps);
    let mut order = BatchOrderValidator::default();
    let corrupt = |fault: FileCorruption| fault.into_recovery_error(path);
    loop {
        match scanner.next() {
            Ok(Some(batch)) => {
                order
                    .accept_batch(&batch.header, batch.bytes)
                    .map_err(corrupt)?;
                see(&batch.header, batch.bytes)?;
            }
            Ok(None) => return order.check_footer_seen().map_err(corrupt),
            Err(ScanError::Io(source)) => {
                return Err(
                    StorageError::new(Operation::Read, path, order.position, source).into(),
                );
            }
            Err(ScanError::Fault(error)) => {
                return Err(corrupt(
                    order.corruption_error("a batch of the snapshot", error.to_string()),
                ));
            }
        }
    }
}

/// A validator for a snapshot that arrives in arbitrary chunks.
#[derive(Clone, Debug, Default)]
pub(crate) struct StreamingValidator {
    order_validator: BatchOrderValidator,
    /// The buffered bytes of an incomplete batch.
    partial_batch: Vec<u8>,
}

impl StreamingValidator {
    pub(crate) fn validate_chunk(&mut self, bytes: &[u8]) -> Result<(), FileCorruption> {
        self.partial_batch.extend_from_slice(bytes);
        let mut at = 0;
        loop {
            match BatchHeader::parse_whole(&self.partial_batch[at..]) {
                Ok(header) => {
                    self.order_validator
                        .accept_batch(&header, &self.partial_batch[at..at + header.size])?;
                    at += header.size;
                }
                Err(BatchError::Cut { .. }) => break,
                Err(error) => {
                    return Err(self
                        .order_validator
                        .corruption_error("a batch of the snapshot", error.to_string()));
                }
            }
        }
        self.partial_batch.drain(..at);
        Ok(())
    }

    pub(crate) fn finish(&self) -> Result<(), FileCorruption> {
        if self.partial_batch.is_empty() {
            self.order_validator.check_footer_seen()
        } else {
            Err(self
                .order_validator
                .corruption_error("the end of a batch", "the end of the file"))
        }
    }
}

/// Returns the offset after a snapshot's last data record. A restore skips many offsets, so this
/// can be far below the snapshot's end offset.
///
/// Falls back to the end offset if the snapshot is damaged, has no data records or was written by
/// Kafka.
pub(super) fn snapshot_data_end_offset<D: Disk>(
    disk: &D,
    dir: &Path,
    snapshot: &SnapshotInfo,
) -> Offset {
    let mut end = None;
    let read = check_batches(disk, &snapshot.path(dir), |header, _| {
        if !header.is_control() {
            end = Some(header.end_offset());
        }
        Ok(())
    });
    let has_offsets = read.is_ok() && snapshot.readable_from.is_some();
    end.filter(|_| has_offsets).unwrap_or(snapshot.id.offset)
}
