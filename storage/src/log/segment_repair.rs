//! Repairs a segment by replacing corrupt batches with copies from another replica.
//!
//! All replicas store identical bytes, so a fetched batch also reveals where the next one starts. A
//! sealed segment is rebuilt in a temporary file and renamed into place once durable. An active or
//! partly committed segment is patched in place, where a crash at worst leaves the same batches
//! corrupt.
//!
//! The copy comes from a Fetch that acknowledges nothing, which every node serves even without a
//! leader. It must have the right checksum, offset, epoch and length. If no voter has the batch,
//! the node changes nothing and retries. The writer may still write an active segment from the
//! block with its placed position on, so those blocks are left for a later attempt or a restart.

use crate::disk::{Disk, DiskFile, OpenMode, none_if_not_found, write_all};
use crate::error::{Context, Operation, StorageError};
use crate::log::read::ReadPlan;
use crate::log::scan::BatchScanner;
use crate::log::unplaced::UnplacedBatches;
use crate::segment::{TEMPORARY_SUFFIX, round_down_to_block};
use bytes::Bytes;
use quorate_format::{BatchHeader, batches};
use quorate_raft::Offset;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};

/// A plan to replace the corrupt batches of one segment with copies from another replica.
#[derive(Clone, Debug)]
pub struct SegmentRepair {
    /// The read plan that covers the segment.
    pub(crate) read_plan: ReadPlan,
    /// Where the repair ends (exclusive).
    pub(crate) end_offset: Offset,
    /// Whether the segment has records after `end_offset`, which may be truncated during the
    /// repair.
    pub(crate) has_records_after_end: bool,
}

/// The outcome of a segment repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repaired {
    /// All records are readable again.
    Whole {
        /// The number of batches fetched from other replicas, or 0 if no damage was found.
        batches: u64,
    },
    /// The repair is incomplete and stopped at this offset.
    Lacking(Offset),
}

/// A callback that fetches committed batches from another replica, starting at an offset.
pub type FetchRecords<'a> = &'a mut dyn FnMut(Offset) -> Option<Bytes>;

/// A callback that receives a batch, its file position, and whether it was fetched from a peer.
pub(crate) type BatchCallback<'a> = &'a mut dyn FnMut(&[u8], u64, bool) -> Result<(), StorageError>;

/// The offset and file position that a repair pass reached.
pub(crate) struct RepairPosition {
    pub next_offset: Offset,
    pub position: u64,
    /// The number of batches fetched from other replicas.
    pub fetched_batch_count: u64,
}

impl SegmentRepair {
    /// Returns the base offset of the segment.
    #[must_use]
    pub fn base(&self) -> Offset {
        self.read_plan.segment_base_offset
    }

    /// Returns the directory of the log.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.read_plan.dir
    }

    /// Runs the repair, blocking the calling thread.
    ///
    /// # Errors
    /// Fails if the repaired data cannot be written. Intact batches are preserved.
    pub fn run<D: Disk>(
        &self,
        disk: &D,
        fetch: FetchRecords<'_>,
    ) -> Result<Repaired, StorageError> {
        let path = self.read_plan.segment();
        // After a start, the index knows the next segment only when that has a record.
        let is_sealed = || {
            disk.file_bytes(&path)
                .is_ok_and(|bytes| bytes == self.read_plan.end_position)
        };
        if self.read_plan.is_last_segment && !is_sealed() || self.has_records_after_end {
            self.repair_active_segment(disk, &path, fetch)
        } else {
            self.replace_segment_file(disk, &path, fetch)
        }
    }

    fn replace_segment_file<D: Disk>(
        &self,
        disk: &D,
        path: &Path,
        fetch: FetchRecords<'_>,
    ) -> Result<Repaired, StorageError> {
        let mut part = path.to_path_buf().into_os_string();
        part.push(TEMPORARY_SUFFIX);
        let part = PathBuf::from(part);
        let old =
            none_if_not_found(disk.open(path, OpenMode::Read)).during(Operation::Open, path)?;
        let new = disk.open(&part, OpenMode::Create);
        let new = new.during(Operation::Open, &part)?;
        // The new file never has the next batch, so all of them come from elsewhere then.
        let old = old.as_ref().unwrap_or(&new);
        let done = self.emit_repaired_segment(
            old,
            &UnplacedBatches::default(),
            path,
            fetch,
            &mut |batch, position, _| {
                write_all(&new, batch, position).during(Operation::Write, &part)
            },
        );
        if !matches!(done, Ok(Repaired::Whole { batches: 1.. })) {
            let _ = disk.remove(&part);
            return done;
        }
        new.sync_all().during(Operation::Flush, &part)?;
        disk.rename(&part, path).during(Operation::Rename, path)?;
        let dir = &self.read_plan.dir;
        disk.sync_dir(dir).during(Operation::FlushDir, dir)?;
        done
    }

    /// Overwrites corrupt batches in place, except in the blocks that the writer may rewrite.
    fn repair_active_segment<D: Disk>(
        &self,
        disk: &D,
        path: &Path,
        fetch: FetchRecords<'_>,
    ) -> Result<Repaired, StorageError> {
        let file = disk.open(path, OpenMode::Update);
        let file = file.during(Operation::Open, path)?;
        let journal = disk.open(path, OpenMode::ReadDirect);
        let journal = journal.during(Operation::Open, path)?;
        let unplaced = self.read_plan.unplaced_batches(&journal);
        let placed_position = match &unplaced {
            Some(unplaced) => unplaced.placed_position,
            // A sealed segment has no writer. Otherwise its journal is damaged or being cut off.
            None if file.len().during(Operation::Read, path)? <= self.read_plan.end_position => {
                u64::MAX
            }
            None => 0,
        };
        let unplaced = unplaced.unwrap_or_default();
        // Each waits until the block with its end is surely not the last one of the repair.
        let mut waiting: VecDeque<(u64, Vec<u8>)> = VecDeque::new();
        let mut limit = 0;
        let done = self.emit_repaired_segment(
            &file,
            &unplaced,
            path,
            fetch,
            &mut |batch, position, is_new| {
                if is_new {
                    waiting.push_back((position, batch.to_vec()));
                }
                // The plan's end position is no bound, because it is too large after a truncation.
                limit = round_down_to_block(placed_position.min(position + batch.len() as u64));
                let is_early = |(at, batch): &mut (u64, Vec<u8>)| *at + batch.len() as u64 <= limit;
                while let Some((at, batch)) = waiting.pop_front_if(is_early) {
                    write_all(&file, &batch, at).during(Operation::Write, path)?;
                }
                Ok(())
            },
        )?;
        // The damage may be in the part before that block. Then the next try finds none.
        if let Some((at, batch)) = waiting.front().filter(|(at, _)| *at < limit) {
            let before = &batch[..usize::try_from(limit - at).expect("within a batch")];
            write_all(&file, before, *at).during(Operation::Write, path)?;
        }
        file.sync_data().during(Operation::Flush, path)?;
        if waiting.is_empty() {
            Ok(done)
        } else {
            Ok(Repaired::Lacking(self.end_offset))
        }
    }

    /// Passes each batch of the segment to `emit`, fetching corrupt ones from a peer.
    fn emit_repaired_segment<F: DiskFile>(
        &self,
        file: &F,
        unplaced: &UnplacedBatches,
        path: &Path,
        fetch: FetchRecords<'_>,
        emit: BatchCallback<'_>,
    ) -> Result<Repaired, StorageError> {
        let walked = self.emit_local_or_fetched_batches(file, unplaced, path, fetch, emit)?;
        let batches = walked.fetched_batch_count;
        let is_at_end =
            self.has_records_after_end || walked.position == self.read_plan.end_position;
        if walked.next_offset == self.end_offset && is_at_end {
            Ok(Repaired::Whole { batches })
        } else {
            Ok(Repaired::Lacking(walked.next_offset))
        }
    }

    /// Passes local or fetched batches to `emit` until one is unavailable. The segment's length
    /// need not be known.
    pub(crate) fn emit_local_or_fetched_batches<F: DiskFile>(
        &self,
        file: &F,
        unplaced: &UnplacedBatches,
        path: &Path,
        fetch: FetchRecords<'_>,
        emit: BatchCallback<'_>,
    ) -> Result<RepairPosition, StorageError> {
        let mut next_offset = self.read_plan.segment_base_offset;
        let mut position = 0;
        let mut count = 0;
        let end = self.read_plan.end_position;
        let mut fetched = Bytes::new();
        let scan = |position| {
            let mut scanner =
                BatchScanner::new(file, position, end).during(Operation::Read, path)?;
            scanner.overlay(unplaced.clone(), end);
            Ok::<_, StorageError>(scanner)
        };
        let mut scanner = scan(0)?;
        while next_offset < self.end_offset {
            let is_in_place = |header: &BatchHeader| {
                self.read_plan
                    .check_offset_and_epoch(header, next_offset)
                    .is_ok()
            };
            if let Ok(Some(batch)) = scanner.next()
                && is_in_place(&batch.header)
            {
                emit(batch.bytes, position, false)?;
                next_offset = batch.header.end_offset();
                position += batch.bytes.len() as u64;
                continue;
            }
            if !batch_starts_at_offset(&fetched, next_offset) {
                fetched = fetch(next_offset).unwrap_or_default();
            }
            let Some(Ok((header, range))) = batches(&fetched).next() else {
                break;
            };
            let size = range.len() as u64;
            if !is_in_place(&header) || position + size > end {
                break;
            }
            emit(&fetched[range.clone()], position, true)?;
            fetched = fetched.slice(range.end..);
            next_offset = header.end_offset();
            position += size;
            count += 1;
            scanner = scan(position)?;
        }
        Ok(RepairPosition {
            next_offset,
            position,
            fetched_batch_count: count,
        })
    }
}

fn batch_starts_at_offset(bytes: &[u8], offset: Offset) -> bool {
    BatchHeader::parse(bytes).is_ok_and(|header| header.base_offset == offset)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::segment_index::{IndexedSegment, SegmentIndex};
    use crate::sim_disk::SimDisk;
    use quorate_format::{
        BatchBuilder, EntryBody, JournalEntry, LogIdentity, NewRecord, stamp, stamp_empty_blocks,
    };
    use quorate_raft::{Epoch, EpochStart};

    /// Returns an active segment whose journal calls `batch` placed.
    fn active_segment_with(batch: &[u8]) -> Vec<u8> {
        let mut content = batch.to_vec();
        content.resize(65_536, 0);
        let journal = &mut content[49_152..];
        stamp_empty_blocks(4, 0, journal);
        let mut entry = JournalEntry::of_spare(1);
        let end = batch.len() as u64;
        (entry.placed_position, entry.mark.durable_position) = (end, end);
        (entry.mark.start_position, entry.mark.end_position) = (end, end);
        entry.encode(
            LogIdentity([1; 16]),
            4,
            EntryBody::Batches(&[]),
            &mut journal[..4096],
        );
        content
    }

    #[test]
    fn last_batch_of_the_active_segment_is_repaired_except_in_its_last_block() {
        let mut builder = BatchBuilder::produced();
        builder.push(NewRecord {
            timestamp: 1,
            key: None,
            value: Some(&[7; 10_000]),
            headers: &[],
        });
        let mut batch = builder.build().to_vec();
        stamp(&mut batch, Offset(0), Epoch(1));
        let epochs = vec![EpochStart {
            epoch: Epoch(1),
            start_offset: Offset(0),
        }];
        let segments = vec![IndexedSegment::new_sealed(Offset(0), batch.len() as u64)];
        let index = SegmentIndex::new("/log".into(), Offset(0), Offset(1), segments, epochs);
        let repair = index.repair(Offset(0), Offset(1)).unwrap();
        let whole = Repaired::Whole { batches: 0 };
        for (at, second_try) in [(5_000, whole), (9_000, Repaired::Lacking(Offset(1)))] {
            let disk = SimDisk::new();
            let mut content = active_segment_with(&batch);
            content[at] ^= 1;
            disk.create_dir_all(repair.dir()).unwrap();
            disk.put(&repair.read_plan.segment(), &content);
            let run = || repair.run(&disk, &mut |_| Some(batch.clone().into()));
            assert_eq!(run().unwrap(), Repaired::Lacking(Offset(1)));
            assert_eq!(run().unwrap(), second_try, "byte {at}");
        }
    }
}
