//! The fast path for a cleanly closed log, which reads only metadata and the last few kilobytes.
//!
//! Everything that the clean-shutdown marker describes was durable before the marker was written.
//! The marker is removed before the first append, so it never exists after a crash. Corruption at
//! rest is still detected, because every batch is verified when read (`read.rs`).
//!
//! This path never rejects a log. On any mismatch it falls back to the scan in `inspect.rs`.

use crate::disk::{Disk, DiskFile, OpenMode, read_file};
use crate::log::clean_shutdown::directory_checksum;
use crate::log::derived::{DerivedState, PRODUCERS_FILE_BYTES_MAX};
use crate::log::index_file::last_entry;
use crate::log::recovery_point::segment_lengths;
use crate::log::scan::BatchScanner;
use crate::log::segment_index::IndexedSegment;
use crate::log::state_file::PRODUCERS_FILE_NAME;
use crate::log::voter_sets::{VoterSets, read_voter_sets};
use crate::recovery::found::{InspectedLog, InspectionParams, LastSegmentState};
use crate::recovery::inspect::{LogDirMetadata, leftover_files};
use crate::recovery::snapshot::newest_snapshot_within_log;
use crate::segment::{SegmentFile, segment_path};
use quorate_raft::{Epoch, Offset};

/// Returns the log's state without a scan, if the directory matches its clean-shutdown marker.
pub(crate) fn inspect_cleanly_closed_log<D: Disk>(
    disk: &D,
    what: &InspectionParams<'_>,
    directory: &LogDirMetadata,
) -> Option<InspectedLog> {
    directory.log_identity?;
    let marker = directory.clean_shutdown?;
    let end = marker.log_end_offset;
    let epoch = marker.epoch;
    let epochs = directory.epoch_checkpoint.clone()?;
    let start_epoch = directory.log_start.epoch;
    if epochs.last().map_or(start_epoch, |last| last.epoch) != epoch || epoch > what.quorum_epoch {
        return None;
    }
    let path = what.dir.join(PRODUCERS_FILE_NAME);
    let stored = read_file(disk, &path, PRODUCERS_FILE_BYTES_MAX).ok()?;
    let derived_state =
        DerivedState::decode_if_has_group_members(what.producer_limits, end, &stored)?;
    let voters = read_voter_sets(disk, what.dir).ok()?;
    let lengths = segment_lengths(disk, what.dir, &directory.segments).ok()?;
    if !marker.has_group_offsets
        || Some(directory_checksum(&lengths, &epochs, &stored, &voters))
            != marker.directory_checksum
    {
        return None;
    }
    let filled = lengths.iter().filter(|(_, bytes)| *bytes > 0);
    if !filled
        .clone()
        .all(|(base, _)| has_index_files(what, directory, *base))
    {
        return None;
    }
    // The last one is empty if nothing was written since the roll.
    let (&(last, position), before) = lengths.split_last()?;
    if position > 0 {
        check_last_batch(disk, what, last, (end, epoch))?;
    } else if let Some(&(base, _)) = before.last() {
        check_last_batch(disk, what, base, (end, epoch))?;
    }
    let indexed = filled.map(|(base, bytes)| IndexedSegment::new_sealed(*base, *bytes));
    Some(InspectedLog {
        has_partition_metadata: directory.has_partition_metadata,
        log_identity: directory.log_identity,
        clean_shutdown: directory.clean_shutdown,
        leftover_files: leftover_files(what.dir, &directory.file_names, &directory.segments),
        segments: directory.segments.clone(),
        indexed_segments: indexed.collect(),
        last_segment_state: LastSegmentState::Sealed { position },
        unsealed_segment: None,
        log_start: directory.log_start,
        snapshot: newest_snapshot_within_log(&directory.snapshots, end),
        log_end: end,
        end_epoch: epoch,
        epoch_checkpoint: Some(epochs.clone()),
        epochs,
        stale_indexes: Vec::new(),
        voter_sets: VoterSets::decode(&voters)?,
        stores_voter_set: directory.stores_voter_set,
        initial_voter_set: directory.initial_voter_set.clone(),
        derived_state,
        state_at_last_segment_start: None,
        scanned_batch_count: None,
        scan_start_offset: end,
        log_bytes: lengths.iter().map(|(_, bytes)| bytes).sum(),
    })
}

/// Returns whether both index files of the segment at `base` exist. Reads are slower without them,
/// so a full recovery scan rebuilds them.
pub(crate) fn has_index_files(
    what: &InspectionParams<'_>,
    directory: &LogDirMetadata,
    base: Offset,
) -> bool {
    let files = [SegmentFile::OffsetIndex, SegmentFile::TimeIndex];
    files.into_iter().all(|file| {
        let path = segment_path(what.dir, base, file);
        let name = path.file_name().and_then(|name| name.to_str());
        // The names are sorted.
        let found = |name: &str| {
            directory
                .file_names
                .binary_search_by(|found| (**found).cmp(name))
        };
        name.is_some_and(|name| found(name).is_ok())
    })
}

/// Returns `Some` if the segment at `base` ends with an intact batch at the offset and epoch `end`.
fn check_last_batch<D: Disk>(
    disk: &D,
    what: &InspectionParams<'_>,
    base: Offset,
    end: (Offset, Epoch),
) -> Option<()> {
    let path = segment_path(what.dir, base, SegmentFile::Log);
    let file = disk.open(&path, OpenMode::Direct).ok()?;
    let index = segment_path(what.dir, base, SegmentFile::OffsetIndex);
    let index = disk.open(&index, OpenMode::Read).ok()?;
    let start = last_entry(&index, base).ok()?;
    let mut scanner =
        BatchScanner::new(&file, start.map_or(0, |entry| entry.position), u64::MAX).ok()?;
    let mut found = None;
    while let Some(batch) = scanner.next().ok()? {
        let header = batch.header;
        let is_in_place = match (found, start) {
            (Some((next, epoch)), _) => header.base_offset == next && header.epoch >= epoch,
            (None, Some(entry)) => header.last_offset() == entry.last_offset,
            (None, None) => header.base_offset == base,
        };
        if !is_in_place {
            return None;
        }
        found = Some((header.end_offset(), header.epoch));
    }
    (found == Some(end) && !file.is_empty().ok()?).then_some(())
}
