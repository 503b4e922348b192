//! Reads a snapshot batch by batch, and checks all of it.
//!
//! The index divides the file into parts: the header, the batches from each entry to the next, and
//! the footer. A batch's CRC does not cover its offset and epoch. So these are checked for a whole
//! part before its first batch is returned. Kafka's snapshots have no index and are one part.

use crate::disk::DiskFile;
use crate::log::scan::{ScanError, ScannedBatch, Scanner};
use crate::snapshot::info::SnapshotInfo;
use quorate_format::{BatchError, place_sum};
use quorate_raft::Offset;
use std::io;
use std::ops::Range;
use std::sync::Arc;

/// The division of a snapshot file into separately checksummed regions: the header (number 0), one
/// region per index entry, and the footer.
#[derive(Clone, Debug)]
pub(crate) struct ChecksumRegions {
    index: Arc<Vec<(Offset, u64)>>,
    sums: Arc<Vec<u32>>,
    end: Offset,
    footer_at: u64,
    bytes: u64,
}

impl ChecksumRegions {
    pub(crate) fn of(snapshot: &SnapshotInfo) -> Self {
        Self {
            index: Arc::clone(&snapshot.index),
            sums: Arc::clone(&snapshot.sums),
            end: snapshot.id.offset,
            footer_at: snapshot.data.1,
            bytes: snapshot.bytes,
        }
    }

    /// Returns the file position of checksummed region number `part`, or the file size if there is
    /// no such region.
    fn start(&self, part: usize) -> u64 {
        match part.checked_sub(1) {
            None => 0,
            Some(entry) if entry < self.index.len() => self.index[entry].1,
            Some(entry) if entry == self.index.len() => self.footer_at,
            Some(_) => self.bytes,
        }
    }

    /// Returns the number of checksummed regions that begin before `position`.
    fn count_before(&self, position: u64) -> usize {
        let entries = self.index.partition_point(|(_, at)| *at < position);
        usize::from(position > 0) + entries + usize::from(position > self.footer_at)
    }

    /// Returns the byte range covered by the checksummed regions that begin within `range`.
    pub(crate) fn beginning_in(&self, range: Range<u64>) -> Range<u64> {
        self.start(self.count_before(range.start))..self.start(self.count_before(range.end))
    }

    /// Returns the start of the checksummed region that contains the byte at `position`.
    pub(crate) fn start_of(&self, position: u64) -> u64 {
        self.start(self.count_before(position.saturating_add(1)) - 1)
    }

    /// Returns the range of offsets allowed in checksummed region number `part`, or `None` for the
    /// header and footer.
    fn offsets(&self, part: usize) -> Option<Range<Offset>> {
        let (first, _) = self.index.get(part.checked_sub(1)?)?;
        Some(*first..self.index.get(part).map_or(self.end, |(next, _)| *next))
    }
}

/// Reads the batches of a snapshot in their order.
pub(crate) struct SnapshotScanner<'a, F> {
    scanner: Scanner<&'a F>,
    parts: ChecksumRegions,
    /// The number of the next checksummed region of the file to validate.
    part: usize,
    limit: u64,
}

impl<'a, F: DiskFile> SnapshotScanner<'a, F> {
    /// Creates a scanner over the byte range `range` of a snapshot, with a buffer of about `bytes`.
    ///
    /// # Errors
    /// Returns `InvalidData` if the file size differs from the snapshot's.
    pub(crate) fn new(
        file: &'a F,
        parts: ChecksumRegions,
        range: Range<u64>,
        bytes: usize,
    ) -> io::Result<Self> {
        let found = file.len()?;
        if found != parts.bytes {
            let fault = format!("the file has {found} bytes instead of {}", parts.bytes);
            return Err(io::Error::new(io::ErrorKind::InvalidData, fault));
        }
        Ok(Self {
            scanner: Scanner::with_size_hint(file, range.start, range.end, bytes)?,
            part: parts.count_before(range.start),
            parts,
            limit: range.end,
        })
    }

    /// Creates a scanner over the batches between header and footer.
    pub(crate) fn of_records(file: &'a F, snapshot: &SnapshotInfo) -> io::Result<Self> {
        let (start, end) = snapshot.data;
        Self::new(file, ChecksumRegions::of(snapshot), start..end, usize::MAX)
    }

    /// Returns the position of the next batch, or of the invalid batch after an error.
    pub(crate) fn position(&self) -> u64 {
        self.scanner.position()
    }

    /// Returns the next batch; `None` at the end of the range.
    pub(crate) fn next(&mut self) -> Result<Option<ScannedBatch<'_>>, ScanError> {
        let position = self.position();
        if position < self.limit && position == self.parts.start(self.part) {
            let checked = self.check_offsets_and_epochs();
            self.scanner.seek(position);
            checked?;
            self.part += 1;
        }
        self.scanner.next()
    }

    /// Validates the batch offsets and epochs in the next checksummed region of the file.
    fn check_offsets_and_epochs(&mut self) -> Result<(), ScanError> {
        let end = self.parts.start(self.part + 1);
        self.scanner.read_ahead_to(end)?;
        let offsets = self.parts.offsets(self.part);
        let first = offsets.as_ref().map_or(Offset(0), |offsets| offsets.start);
        let mut next = first;
        let mut sum = 0_u32;
        let mut is_ordered = true;
        while self.position() < end
            && let Some(header) = self.scanner.peek()?
        {
            sum = sum.wrapping_add(place_sum(header.base_offset, header.epoch));
            is_ordered &= header.base_offset >= next;
            next = header.end_offset();
            self.scanner.seek(self.position() + header.size as u64);
        }
        let is_right = match self.parts.sums.get(self.part) {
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
