//! Validates a snapshot's structure: a header, batches in offset order, and a footer. Kafka's
//! snapshots have contiguous offsets, while Quorate's keep the log's offsets and may have gaps.

use crate::disk::{Disk, OpenMode};
use crate::error::{Context, Fault, Operation, RecoveryError, StorageError};
use crate::log::scan::{ScanError, Scanner};
use crate::snapshot::info::SnapshotInfo;
use quorate_format::StateBatch;
use quorate_format::{BatchError, BatchHeader, SnapshotFooter, SnapshotHeader, place_sum};
use quorate_raft::{Offset, OffsetAndEpoch};
use std::path::Path;

/// An incremental validator for the sequence of batches in a snapshot.
#[derive(Clone, Debug, Default)]
pub(crate) struct BatchOrder {
    /// The lowest offset allowed for the next batch, or `None` before the header.
    next: Option<Offset>,
    /// Whether batches keep their log offsets, so that gaps are allowed.
    has_gaps: bool,
    id: Option<OffsetAndEpoch>,
    has_footer: bool,
    /// The running checksum of batch offsets and epochs.
    sum: u32,
    /// Where the next batch begins.
    position: u64,
}

/// Scans a snapshot for the offset after its last data record, and returns 0 if it has none.
/// Snapshots from release 0.2.0 do not store this offset.
pub(crate) fn data_end_in<D: Disk>(disk: &D, path: &Path) -> Result<Offset, RecoveryError> {
    let mut end = Offset(0);
    check_batches(disk, path, |header, _| {
        if !header.is_control() {
            end = header.end_offset();
        }
        Ok(())
    })?;
    Ok(end)
}

impl BatchOrder {
    fn fault(&self, expected: impl Into<String>, found: impl Into<String>) -> Fault {
        Fault {
            position: self.position,
            expected: expected.into(),
            found: found.into(),
        }
    }

    fn accept_batch(&mut self, header: &BatchHeader, batch: &[u8]) -> Result<(), Fault> {
        self.check(header, batch)?;
        self.position += header.size as u64;
        Ok(())
    }

    fn check(&mut self, header: &BatchHeader, batch: &[u8]) -> Result<(), Fault> {
        let base = header.base_offset;
        if self.has_footer {
            return Err(self.fault("the end of the file", "a batch after the footer"));
        }
        self.sum = self.sum.wrapping_add(place_sum(base, header.epoch));
        let Some(next) = self.next else {
            let Some(first) = SnapshotHeader::decode(batch) else {
                return Err(self.fault("the header of a snapshot", "another batch"));
            };
            self.id = first.place.map(|place| place.id);
            self.has_gaps = first.place.is_some();
            // The records of the header have no place in the log.
            self.next = Some(if self.has_gaps {
                Offset(0)
            } else {
                header.end_offset()
            });
            return Ok(());
        };
        let footer = header.is_control().then(|| SnapshotFooter::decode(batch));
        let footer = footer.flatten();
        self.has_footer = footer.is_some();
        let stored = footer.and_then(|footer| footer.sums.into_iter().reduce(u32::wrapping_add));
        if stored.is_some_and(|stored| stored != self.sum) {
            let expected = "batches with the offsets and epochs that the footer records";
            return Err(self.fault(expected, "another offset or epoch before the footer"));
        }
        if self.has_gaps && (self.has_footer || StateBatch::decode(batch).is_some()) {
            return Ok(());
        }
        let is_next = base == next || self.has_gaps && base > next;
        let is_covered = self.id.is_none_or(|id| header.end_offset() <= id.offset);
        if !is_next || !is_covered {
            let expected = format!("a batch of the snapshot at offset {next}");
            return Err(self.fault(expected, format!("a batch at offset {base}")));
        }
        self.next = Some(header.end_offset());
        Ok(())
    }

    /// Checks, at the end of the file, that the footer was seen.
    pub(crate) fn end(&self) -> Result<(), Fault> {
        if self.has_footer {
            Ok(())
        } else {
            Err(self.fault("the footer of a snapshot", "the end of the file"))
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
pub(crate) fn check_mapped<D: Disk>(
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
    let mut scanner = Scanner::new(&file, 0, u64::MAX)
        .during(Operation::Read, path)?
        .mapping(maps);
    let mut order = BatchOrder::default();
    let corrupt = |fault: Fault| fault.corrupt(path);
    loop {
        match scanner.next() {
            Ok(Some(batch)) => {
                order
                    .accept_batch(&batch.header, batch.bytes)
                    .map_err(corrupt)?;
                see(&batch.header, batch.bytes)?;
            }
            Ok(None) => return order.end().map_err(corrupt),
            Err(ScanError::Io(source)) => {
                return Err(
                    StorageError::new(Operation::Read, path, order.position, source).into(),
                );
            }
            Err(ScanError::Fault(error)) => {
                return Err(corrupt(
                    order.fault("a batch of the snapshot", error.to_string()),
                ));
            }
        }
    }
}

/// A validator for a snapshot that arrives in arbitrary chunks.
#[derive(Clone, Debug, Default)]
pub(crate) struct StreamCheck {
    order: BatchOrder,
    /// The buffered bytes of an incomplete batch.
    partial_batch: Vec<u8>,
}

impl StreamCheck {
    pub(crate) fn see(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        self.partial_batch.extend_from_slice(bytes);
        let mut at = 0;
        loop {
            match BatchHeader::parse_whole(&self.partial_batch[at..]) {
                Ok(header) => {
                    self.order
                        .accept_batch(&header, &self.partial_batch[at..at + header.size])?;
                    at += header.size;
                }
                Err(BatchError::Cut { .. }) => break,
                Err(error) => {
                    return Err(self
                        .order
                        .fault("a batch of the snapshot", error.to_string()));
                }
            }
        }
        self.partial_batch.drain(..at);
        Ok(())
    }

    pub(crate) fn end(&self) -> Result<(), Fault> {
        if self.partial_batch.is_empty() {
            self.order.end()
        } else {
            Err(self
                .order
                .fault("the end of a batch", "the end of the file"))
        }
    }
}

/// Returns the offset after a snapshot's last data record. A restore skips many offsets, so this
/// can be far below the snapshot's end offset.
///
/// Falls back to the end offset if the snapshot is damaged, has no data records or was written by
/// Kafka.
pub(super) fn records_end<D: Disk>(disk: &D, dir: &Path, snapshot: &SnapshotInfo) -> Offset {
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
