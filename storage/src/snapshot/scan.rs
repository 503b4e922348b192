//! Reads a snapshot batch by batch, and checks all of it.
//!
//! The index divides the file into parts: the header, the batches from each entry to the next, and
//! the footer. A batch's CRC does not cover its offset and epoch. So these are checked for a whole
//! part before its first batch is returned. Kafka's snapshots have no index and are one part.

use crate::disk::DiskFile;
use crate::log::scan::{BatchScanner, ScanError, ScannedBatch};
use crate::snapshot::info::SnapshotInfo;
use quorate_format::{BatchError, BatchHeader, offset_and_epoch_checksum};
use quorate_raft::Offset;
use std::io;
use std::ops::Range;
use std::sync::Arc;

/// The division of a snapshot file into separately checksummed regions: the header (number 0), one
/// region per index entry, and the footer.
#[derive(Clone, Debug)]
pub(crate) struct ChecksumRegions {
    offset_index: Arc<Vec<(Offset, u64)>>,
    checksums: Arc<Vec<u32>>,
    end_offset: Offset,
    footer_position: u64,
    file_bytes: u64,
}

impl ChecksumRegions {
    pub(crate) fn from_snapshot(snapshot: &SnapshotInfo) -> Self {
        Self {
            offset_index: Arc::clone(&snapshot.offset_index),
            checksums: Arc::clone(&snapshot.region_checksums),
            end_offset: snapshot.id.offset,
            footer_position: snapshot.data_byte_range.1,
            file_bytes: snapshot.bytes,
        }
    }

    /// Returns the file position of checksummed region number `part`, or the file size if there is
    /// no such region.
    fn region_start_position(&self, part: usize) -> u64 {
        match part.checked_sub(1) {
            None => 0,
            Some(entry) if entry < self.offset_index.len() => self.offset_index[entry].1,
            Some(entry) if entry == self.offset_index.len() => self.footer_position,
            Some(_) => self.file_bytes,
        }
    }

    /// Returns the number of checksummed regions that begin before `position`.
    fn count_before_position(&self, position: u64) -> usize {
        let entries = self.offset_index.partition_point(|(_, at)| *at < position);
        usize::from(position > 0) + entries + usize::from(position > self.footer_position)
    }

    /// Returns the byte range covered by the checksummed regions that begin within `range`.
    pub(crate) fn span_of_regions_in_range(&self, range: Range<u64>) -> Range<u64> {
        self.region_start_position(self.count_before_position(range.start))
            ..self.region_start_position(self.count_before_position(range.end))
    }

    /// Returns the start of the checksummed region that contains the byte at `position`.
    pub(crate) fn containing_region_start(&self, position: u64) -> u64 {
        self.region_start_position(self.count_before_position(position.saturating_add(1)) - 1)
    }

    /// Returns the range of offsets allowed in checksummed region number `part`, or `None` for the
    /// header and footer.
    fn region_offset_range(&self, part: usize) -> Option<Range<Offset>> {
        let (first, _) = self.offset_index.get(part.checked_sub(1)?)?;
        Some(
            *first
                ..self
                    .offset_index
                    .get(part)
                    .map_or(self.end_offset, |(next, _)| *next),
        )
    }
}

/// Reads the batches of a snapshot in their order.
pub(crate) struct SnapshotScanner<'a, F> {
    scanner: BatchScanner<&'a F>,
    checksum_regions: ChecksumRegions,
    /// The number of the next checksummed region of the file to validate.
    next_region_index: usize,
    end_position: u64,
}

impl<'a, F: DiskFile> SnapshotScanner<'a, F> {
    /// Creates a scanner over the byte range `range` of a snapshot, with a buffer of about `bytes`.
    ///
    /// # Errors
    /// Returns `InvalidData` if the file size differs from the snapshot's.
    pub(crate) fn new(
        file: &'a F,
        checksum_regions: ChecksumRegions,
        range: Range<u64>,
        bytes: usize,
    ) -> io::Result<Self> {
        let found = file.len()?;
        if found != checksum_regions.file_bytes {
            let fault = format!(
                "the file has {found} bytes instead of {}",
                checksum_regions.file_bytes
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, fault));
        }
        Ok(Self {
            scanner: BatchScanner::with_size_hint(file, range.start, range.end, bytes)?,
            next_region_index: checksum_regions.count_before_position(range.start),
            checksum_regions,
            end_position: range.end,
        })
    }

    /// Creates a scanner over the batches between header and footer.
    pub(crate) fn for_data_batches(file: &'a F, snapshot: &SnapshotInfo) -> io::Result<Self> {
        let (start, end) = snapshot.data_byte_range;
        Self::new(
            file,
            ChecksumRegions::from_snapshot(snapshot),
            start..end,
            usize::MAX,
        )
    }

    /// Returns the position of the next batch, or of the invalid batch after an error.
    pub(crate) fn position(&self) -> u64 {
        self.scanner.position()
    }

    /// Limits each disk read to `bytes`.
    pub(crate) fn set_read_size(&mut self, bytes: usize) {
        self.scanner.set_read_size(bytes);
    }

    /// Returns the header of the next batch, which has not been validated.
    pub(crate) fn peek(&mut self) -> Result<Option<BatchHeader>, ScanError> {
        self.scanner.peek()
    }

    /// Returns the next batch; `None` at the end of the range.
    pub(crate) fn next(&mut self) -> Result<Option<ScannedBatch<'_>>, ScanError> {
        let position = self.position();
        if position < self.end_position
            && position
                == self
                    .checksum_regions
                    .region_start_position(self.next_region_index)
        {
            let checked = self.check_offsets_and_epochs();
            self.scanner.seek(position);
            checked?;
            self.next_region_index += 1;
        }
        self.scanner.next()
    }

    /// Validates the batch offsets and epochs in the next checksummed region of the file.
    fn check_offsets_and_epochs(&mut self) -> Result<(), ScanError> {
        let end = self
            .checksum_regions
            .region_start_position(self.next_region_index + 1);
        self.scanner.read_ahead_to_position(end)?;
        let offsets = self
            .checksum_regions
            .region_offset_range(self.next_region_index);
        let first = offsets.as_ref().map_or(Offset(0), |offsets| offsets.start);
        let mut next = first;
        let mut sum = 0_u32;
        let mut is_ordered = true;
        while self.position() < end
            && let Some(header) = self.scanner.peek()?
        {
            sum = sum.wrapping_add(offset_and_epoch_checksum(header.base_offset, header.epoch));
            is_ordered &= header.base_offset >= next;
            next = header.end_offset();
            self.scanner.seek(self.position() + header.size as u64);
        }
        let is_right = match self.checksum_regions.checksums.get(self.next_region_index) {
            Some(stored) => *stored == sum,
            None => offsets.is_none_or(|offsets| is_ordered && next <= offsets.end),
        };
        if is_right && self.position() == end {
            Ok(())
        } else {
            Err(ScanError::Fault(BatchError::Field {
                field: "offset, epoch or length, at or after offset",
                value: first.0,
            }))
        }
    }
}
