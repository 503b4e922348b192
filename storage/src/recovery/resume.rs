//! The writing half of recovery: makes the end found by `inspect.rs` durable and starts a new
//! active segment. If a crash interrupts any step, the next startup repeats it with the same
//! result.
//!
//! Readable records are not necessarily durable, because a process can die between write and flush,
//! and the newest may be only in the journal. All records after the newest mark's placed position
//! are therefore written to their place and flushed, before the journal is cut off or restarted.
//! They are the bytes that the marks expect, so the marks stay valid across another crash.
//!
//! On a full disk, the old active segment is continued instead (`log/in_place.rs`).

use crate::DerivedState;
use crate::disk::reserve::{RESERVE_FILE_BYTES, write_file_atomically};
use crate::disk::{Disk, DiskFile, OpenMode, none_if_not_found, standby, write_blocks};
use crate::error::{Context, Operation, RecoveryError, StorageError};
use crate::log::ages::RecordAges;
use crate::log::clean_shutdown::remove_clean_shutdown;
use crate::log::config::LogConfig;
use crate::log::in_place::{OpenSegment, SegmentReopenRequest, may_lack_space};
use crate::log::job::none_if_disk_full;
use crate::log::known_end::LogEndCheckpoint;
use crate::log::log_writer::{InitialWriterState, LogWriter};
use crate::log::scan::read_blocks;
use crate::log::seal::{
    SealPoint, UnsealedSegment, activate_spare_segment, seal_log, truncate_file, write_indexes,
};
use crate::log::segment_index::SegmentIndex;
use crate::log::spare::{SpareSegment, preallocate_largest_spare, reuse_spare_segment};
use crate::log::state_file::{
    LOG_IDENTITY_FILE_NAME, PARTITION_METADATA_FILE_NAME, write_epoch_checkpoint,
};
use crate::log::voter_sets::LoggedSet;
use crate::recovery::found::{InspectedLog, LastSegmentState, Torn, UnsealedEnd};
use crate::recovery::next_start::check_free_inodes;
use crate::segment::{
    BLOCK_BYTES_U64, SPARE_SEGMENT_FILE_NAME, SegmentFile, SegmentLayout, round_down_to_block,
    round_up_to_block, segment_path,
};
use crate::snapshot::info::SnapshotInfo;
use quorate_format::{
    LogIdentity, encode_log_identity, encode_log_identity_with_voters, encode_partition_metadata,
};
use quorate_raft::{Epoch, EpochStart, Offset, OffsetAndEpoch};
use quorate_ring::AlignedBuf;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The free space that makes a segment worth continuing on a full disk. It holds the first records
/// of about a hundred new leaders.
const SEGMENT_REOPEN_FREE_BYTES_MIN: u64 = 16 * 1024;

/// An open log.
#[derive(Debug)]
pub struct OpenedLog<D: Disk> {
    /// The writer that appends to, truncates and closes the log.
    pub writer: LogWriter<D>,
    /// The in-memory index used to plan reads.
    pub index: SegmentIndex,
    /// First offset of the log.
    pub log_start: Offset,
    /// The epoch of the record before `log_start`, or 0 if there is none.
    pub start_epoch: Epoch,
    /// The newest snapshot.
    pub snapshot: Option<SnapshotInfo>,
    /// End of the log (exclusive); all of it is durable.
    pub log_end: Offset,
    /// Where each epoch begins, ascending.
    pub epochs: Vec<EpochStart>,
    /// The latest voter set and the earlier ones that a truncation could restore, in offset order.
    /// Empty if the voters are configured statically.
    pub voters: Vec<LoggedSet>,
    /// The derived state at the log end. Producers' idle times are not known yet.
    pub producers: DerivedState,
    /// An earlier offset and the state derived from the log up to it. After a truncation, the state
    /// can be rebuilt from there. `None` if the log was not scanned.
    pub earlier_producers: Option<(Offset, DerivedState)>,
    /// A summary of the recovery.
    pub report: RecoveryReport,
}

/// A summary of the log state that recovery found and the changes it made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryReport {
    /// Directory of the log.
    pub dir: PathBuf,
    /// Whether the log was newly created.
    pub is_new: bool,
    /// Whether the log had been closed cleanly.
    pub is_clean: bool,
    /// Whether the log was written by Kafka and has now been adopted.
    pub is_foreign: bool,
    /// The number of non-empty segments.
    pub segments: usize,
    /// Batches that were read; `None` if the log was closed cleanly and not read.
    pub batches: Option<u64>,
    /// The offset at which the scan started. Earlier records were already known to be durable.
    pub read_from: Offset,
    /// The total size of the log's batches.
    pub bytes: u64,
    /// The log start offset.
    pub log_start: Offset,
    /// The log end offset (exclusive).
    pub log_end: Offset,
    /// Epoch of the last batch; 0 for an empty log.
    pub end_epoch: Epoch,
    /// The number of bytes rewritten because they were possibly not durable in their place.
    pub rewritten_bytes: u64,
    /// The number of damaged sectors in the active segment's journal, none of which the log needed.
    pub damaged_journal_sectors: usize,
    /// The torn write that was truncated, if any.
    pub torn: Option<Torn>,
    /// The number of epoch checkpoint entries dropped because their epochs had no records.
    pub epochs_dropped: usize,
}

impl fmt::Display for RecoveryReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.dir.display())?;
        if self.is_new {
            return f.write_str("created an empty log");
        }
        let how = match (self.is_clean, self.is_foreign) {
            (true, _) => "closed cleanly",
            (_, true) => "written by Kafka",
            _ => "not closed cleanly",
        };
        write!(
            f,
            "{how}; offsets {} to {} in {} segments, {} bytes",
            self.log_start, self.log_end, self.segments, self.bytes
        )?;
        match self.batches {
            Some(batches) if self.read_from > self.log_start => {
                let from = self.read_from;
                write!(f, ", {batches} batches checked, from offset {from} on")?;
            }
            Some(batches) => write!(f, ", {batches} batches, all checked")?,
            None => f.write_str(", not checked again")?,
        }
        if self.rewritten_bytes > 0 {
            write!(f, "; rewrote the last {} bytes", self.rewritten_bytes)?;
        }
        if self.damaged_journal_sectors > 0 {
            let count = self.damaged_journal_sectors;
            write!(f, "; ignored {count} damaged sectors of the journal")?;
        }
        if self.epochs_dropped > 0 {
            write!(
                f,
                "; removed {} epochs without records",
                self.epochs_dropped
            )?;
        }
        if let Some(torn) = &self.torn {
            let file = torn.segment.display();
            let at = torn.position;
            write!(
                f,
                "; removed an unfinished write from {file} at byte {at} ({})",
                torn.reason
            )?;
        }
        Ok(())
    }
}

/// Applies the result of an inspection to the directory and opens the log for writing.
pub(crate) fn repair_and_open_log<D: Disk>(
    disk: D,
    config: LogConfig,
    found: InspectedLog,
) -> Result<OpenedLog<D>, RecoveryError> {
    let needed = config.segment_file_bytes() + RESERVE_FILE_BYTES as u64;
    let dir = config.dir.clone();
    apply_inspection_result(disk, config, found).map_err(|source| {
        if source.is_no_room() {
            if let Err(no_inodes) = check_free_inodes(&dir) {
                return no_inodes.into();
            }
            RecoveryError::NoRoom {
                dir,
                needed,
                source,
            }
        } else {
            RecoveryError::Storage(source)
        }
    })
}

fn apply_inspection_result<D: Disk>(
    disk: D,
    config: LogConfig,
    found: InspectedLog,
) -> Result<OpenedLog<D>, StorageError> {
    let repair = LogRepair {
        disk: &disk,
        dir: &config.dir,
        inspection: &found,
    };
    repair.prepare_directory(config.topic_id)?;
    repair.seal_second_to_last_segment()?;
    let rewritten_bytes = repair.make_recovered_tail_durable()?;
    let layout = config.segment_layout(0);
    let plan = repair.plan_active_segment(layout, config.index_interval_bytes)?;
    // The log end must be final before the epochs of the discarded batches are forgotten.
    let (continued, prepared) = match plan {
        ActiveSegmentPlan::Continue(in_place) => {
            (Some(repair.reopen_last_segment(&in_place)?), None)
        }
        ActiveSegmentPlan::Roll(prepared) => {
            repair.seal_last_segment()?;
            (None, prepared)
        }
    };
    let unindexed_segment =
        repair.write_stale_indexes(continued.as_ref().map(|segment| segment.base_offset))?;
    standby::create_standby_files(&disk, &config.dir)
        .during(Operation::WriteStateFile, &config.dir)?;
    repair.remove_leftover_files()?;
    let epochs_dropped = repair.rewrite_epoch_checkpoint()?;
    // Write the identity only now, because it switches recovery from Kafka's rules to marks.
    let (log_identity, stores_voter_set) = repair.ensure_log_identity()?;
    let active_segment = match continued {
        Some(segment) => segment,
        None => {
            let spare = prepared
                .map_or_else(|| repair.preallocate_next_segment(log_identity, layout), Ok)?;
            activate_spare_segment(&disk, &config.dir, found.log_end)?;
            LogEndCheckpoint::for_active_segment(found.log_end, found.log_end)
                .write(&disk, &config.dir)?;
            OpenSegment::empty(found.log_end, spare, config.index_interval_bytes)
        }
    };
    remove_clean_shutdown(&disk, &config.dir)?;
    let voters = newest_voters(&found);
    let report = build_recovery_report(&config.dir, &found, rewritten_bytes, epochs_dropped);
    let mut segments = found.segments;
    segments.retain(|base| *base < active_segment.base_offset);
    segments.push(active_segment.base_offset);
    let mut index = SegmentIndex::new(
        config.dir.clone(),
        found.log_start.offset,
        found.log_end,
        found.indexed_segments,
        found.epochs.clone(),
    );
    index.record_ages = RecordAges::read(&disk, &config.dir, found.log_end);
    let writer = LogWriter::new(InitialWriterState {
        disk,
        config,
        log_identity,
        segments,
        active_segment,
        unindexed_segment,
        epochs: found.epochs.clone(),
        log_start: found.log_start,
        log_end: OffsetAndEpoch::new(found.log_end, found.end_epoch),
        voter_sets: found.voter_sets,
        stores_voter_set,
    });
    Ok(OpenedLog {
        voters,
        writer,
        index,
        log_start: found.log_start.offset,
        start_epoch: found.log_start.epoch,
        snapshot: found.snapshot,
        log_end: found.log_end,
        epochs: found.epochs,
        producers: found.derived_state,
        earlier_producers: found.state_at_last_segment_start,
        report,
    })
}

/// Returns the latest voter sets from the snapshot and the log, in offset order.
pub(crate) fn newest_voters(found: &InspectedLog) -> Vec<LoggedSet> {
    let mut voters = found.voter_sets.decoded_sets();
    let is_first = |set: &&LoggedSet| voters.first().is_none_or(|first| set.offset < first.offset);
    if let Some(first) = found.initial_voter_set.as_ref().filter(is_first) {
        voters.insert(0, first.clone());
    }
    voters
}

/// Where appends go after recovery.
enum ActiveSegmentPlan<F> {
    /// The last segment is sealed, and a new one begins. On a full disk, the new segment has been
    /// made in advance.
    Roll(Option<SpareSegment<F>>),
    /// The last segment stays active.
    Continue(SegmentReopenRequest),
}

struct LogRepair<'a, D> {
    disk: &'a D,
    dir: &'a Path,
    inspection: &'a InspectedLog,
}

impl<D: Disk> LogRepair<'_, D> {
    fn prepare_directory(&self, topic_id: [u8; 16]) -> Result<(), StorageError> {
        self.disk
            .create_dir_all(self.dir)
            .during(Operation::CreateDir, self.dir)?;
        // The process may have died while renaming the last segment. Make the rename durable before
        // sealing the previous segment or recording the log end.
        if !self.inspection.segments.is_empty() && self.inspection.clean_shutdown.is_none() {
            let synced = self.disk.sync_dir(self.dir);
            synced.during(Operation::FlushDir, self.dir)?;
        }
        if self.inspection.has_partition_metadata {
            return Ok(());
        }
        self.write_file(
            PARTITION_METADATA_FILE_NAME,
            &encode_partition_metadata(topic_id),
        )
    }

    fn write_file(&self, name: &str, content: &[u8]) -> Result<(), StorageError> {
        write_file_atomically(self.disk, self.dir, name, content)
            .during(Operation::WriteStateFile, &self.dir.join(name))
    }

    /// Seals and flushes the second-to-last segment, in case a crash interrupted a roll.
    fn seal_second_to_last_segment(&self) -> Result<(), StorageError> {
        let Some(&segment) = self.inspection.segments.iter().rev().nth(1) else {
            return Ok(());
        };
        if self.inspection.clean_shutdown.is_some() {
            return Ok(());
        }
        let path = segment_path(self.dir, segment, SegmentFile::Log);
        let opened = self.disk.open(&path, OpenMode::Direct);
        let file = opened.during(Operation::Open, &path)?;
        if let Some(end) = &self.inspection.unsealed_segment {
            place_and_flush(&file, &path, end)?;
            truncate_file(&file, &path, end.position)?;
        }
        file.sync_all().during(Operation::Flush, &path)
    }

    /// Makes the recovered batches of an active segment durable. Returns the number of bytes
    /// rewritten.
    fn make_recovered_tail_durable(&self) -> Result<u64, StorageError> {
        let (Some(&base), LastSegmentState::Active { end, .. }) = (
            self.inspection.segments.last(),
            &self.inspection.last_segment_state,
        ) else {
            return Ok(0);
        };
        let path = segment_path(self.dir, base, SegmentFile::Log);
        let file = self
            .disk
            .open(&path, OpenMode::Direct)
            .during(Operation::Open, &path)?;
        place_and_flush(&file, &path, end)?;
        Ok(end.position.saturating_sub(end.unplaced.placed_position))
    }

    /// Decides whether the active segment is continued because the disk is full. A segment that is
    /// almost used up is continued only if the files for its successor cannot be made.
    fn plan_active_segment(
        &self,
        wanted: SegmentLayout,
        index_interval_bytes: u64,
    ) -> Result<ActiveSegmentPlan<D::File>, StorageError> {
        let (Some(&base_offset), Some(log_identity), LastSegmentState::Active { end, .. }) = (
            self.inspection.segments.last(),
            self.inspection.log_identity,
            &self.inspection.last_segment_state,
        ) else {
            return Ok(ActiveSegmentPlan::Roll(None));
        };
        if !may_lack_space(self.disk, self.dir, wanted.file_bytes()) {
            return Ok(ActiveSegmentPlan::Roll(None));
        }
        let in_place = SegmentReopenRequest {
            base_offset,
            log_end: OffsetAndEpoch::new(self.inspection.log_end, self.inspection.end_epoch),
            log_identity,
            index_interval_bytes,
        };
        let Some(layout) = in_place.layout_if_reopenable(self.disk, self.dir)? else {
            return Ok(ActiveSegmentPlan::Roll(None));
        };
        if layout.data_capacity_bytes() - end.position < SEGMENT_REOPEN_FREE_BYTES_MIN
            && self.write_stale_indexes(Some(base_offset))?.is_none()
            && let Some(spare) =
                none_if_disk_full(self.preallocate_next_segment(log_identity, wanted))?
        {
            return Ok(ActiveSegmentPlan::Roll(Some(spare)));
        }
        Ok(ActiveSegmentPlan::Continue(in_place))
    }

    fn reopen_last_segment(
        &self,
        in_place: &SegmentReopenRequest,
    ) -> Result<OpenSegment<D::File>, StorageError> {
        // The spare may hold part of a write group, and an active segment has no indexes.
        for path in [
            self.dir.join(SPARE_SEGMENT_FILE_NAME),
            segment_path(self.dir, in_place.base_offset, SegmentFile::OffsetIndex),
            segment_path(self.dir, in_place.base_offset, SegmentFile::TimeIndex),
        ] {
            none_if_not_found(self.disk.remove(&path)).during(Operation::Remove, &path)?;
        }
        in_place.run(self.disk, self.dir)
    }

    /// Rewrites missing or wrong indexes, except those of the segment that stays `active`. Returns
    /// the last sealed segment if its indexes find no space, so that the writer adds them later.
    fn write_stale_indexes(
        &self,
        active: Option<Offset>,
    ) -> Result<Option<UnsealedSegment<D::File>>, StorageError> {
        let last = self
            .inspection
            .indexed_segments
            .iter()
            .rfind(|segment| Some(segment.base_offset) != active);
        let mut unfinished = None;
        for indexes in self
            .inspection
            .stale_indexes
            .iter()
            .filter(|indexes| Some(indexes.base_offset) != active)
        {
            let segment = match (write_indexes(self.disk, self.dir, indexes), last) {
                (Ok(()), _) => continue,
                (Err(error), Some(last))
                    if error.is_no_room() && last.base_offset == indexes.base_offset =>
                {
                    last
                }
                (Err(error), _) => return Err(error),
            };
            let path = segment_path(self.dir, segment.base_offset, SegmentFile::Log);
            let file = self
                .disk
                .open(&path, OpenMode::Direct)
                .during(Operation::Open, &path)?;
            unfinished = Some(UnsealedSegment {
                file: Arc::new(file),
                end_position: segment.end_position,
                indexes: indexes.clone(),
            });
        }
        Ok(unfinished)
    }

    /// Seals the last segment durably at the recovered end.
    fn seal_last_segment(&self) -> Result<(), StorageError> {
        let (Some(&base), Some(position)) = (
            self.inspection.segments.last(),
            self.last_segment_end_position(),
        ) else {
            return Ok(());
        };
        if self.inspection.clean_shutdown.is_none() {
            LogEndCheckpoint::without_active_segment(self.inspection.log_end)
                .write(self.disk, self.dir)?;
        }
        // An empty one is replaced by the new active segment of the same name.
        if base < self.inspection.log_end {
            let at = SealPoint {
                segment_base_offset: base,
                file: None,
                position,
            };
            seal_log(self.disk, self.dir, &self.inspection.segments, &at)?;
        }
        Ok(())
    }

    fn last_segment_end_position(&self) -> Option<u64> {
        match self.inspection.last_segment_state {
            LastSegmentState::Missing => None,
            LastSegmentState::Sealed { position }
            | LastSegmentState::Active {
                end: UnsealedEnd { position, .. },
                ..
            }
            | LastSegmentState::Foreign { position, .. } => Some(position),
        }
    }

    fn remove_leftover_files(&self) -> Result<(), StorageError> {
        for path in &self.inspection.leftover_files {
            none_if_not_found(self.disk.remove(path)).during(Operation::Remove, path)?;
        }
        self.disk
            .sync_dir(self.dir)
            .during(Operation::FlushDir, self.dir)
    }

    /// Rewrites the epoch checkpoint to match the batches. Returns the number of entries dropped.
    fn rewrite_epoch_checkpoint(&self) -> Result<usize, StorageError> {
        let stored = self.inspection.epoch_checkpoint.as_ref();
        if stored == Some(&self.inspection.epochs) {
            return Ok(0);
        }
        write_epoch_checkpoint(self.disk, self.dir, &self.inspection.epochs)?;
        let before = stored.map_or(0, Vec::len);
        Ok(before.saturating_sub(self.inspection.epochs.len()))
    }

    /// Returns the log identity and whether the log stores its voter set, creating `quorate-log` if
    /// needed. An existing file is left unchanged, so that a downgrade remains possible.
    fn ensure_log_identity(&self) -> Result<(LogIdentity, bool), StorageError> {
        if let Some(identity) = self.inspection.log_identity {
            return Ok((identity, self.inspection.stores_voter_set));
        }
        let path = self.dir.join(LOG_IDENTITY_FILE_NAME);
        let id = self.disk.unique_id().during(Operation::Read, &path)?;
        let identity = LogIdentity(id);
        let names_voters =
            !self.inspection.voter_sets.is_empty() || self.inspection.initial_voter_set.is_some();
        let content = if names_voters {
            encode_log_identity_with_voters(identity)
        } else {
            encode_log_identity(identity)
        };
        self.write_file(LOG_IDENTITY_FILE_NAME, &content)?;
        Ok((identity, names_voters))
    }

    /// Returns a preallocated segment, which is not part of the log yet.
    fn preallocate_next_segment(
        &self,
        identity: LogIdentity,
        layout: SegmentLayout,
    ) -> Result<SpareSegment<D::File>, StorageError> {
        let is_clean = self.inspection.clean_shutdown.is_some();
        let keeps_blocks = may_lack_space(self.disk, self.dir, 0);
        let left = reuse_spare_segment(
            self.disk,
            self.dir,
            layout,
            identity,
            is_clean,
            keeps_blocks,
        )?;
        match left {
            Some(spare) => Ok(spare),
            None => preallocate_largest_spare(self.disk, self.dir, layout, identity),
        }
    }
}

/// Writes the batches after the placed position to their place, from the journal or as they are,
/// and flushes them.
pub(crate) fn place_and_flush(
    file: &impl DiskFile,
    path: &Path,
    end: &UnsealedEnd,
) -> Result<(), StorageError> {
    const STEP_BYTES: u64 = 1024 * 1024;
    let (from, to) = (end.unplaced.placed_position, end.position);
    if from >= to {
        return Ok(());
    }
    // A placement that a killed process left in flight would overwrite later batches with its zero
    // padding. Even if it fails, `fallocate` waits for such writes.
    let _ = file.reserve_room(BLOCK_BYTES_U64);
    let mut at = round_down_to_block(from);
    let limit = round_up_to_block(to);
    while at < limit {
        let count = STEP_BYTES.min(limit - at) as usize;
        let mut buf = AlignedBuf::zeroed(count);
        let failed = |operation| move |source| StorageError::new(operation, path, at, source);
        read_blocks(file, &mut buf, at, count).map_err(failed(Operation::Read))?;
        end.unplaced.copy_into(&mut buf, at);
        write_blocks(file, &buf, at).map_err(failed(Operation::Write))?;
        at += count as u64;
    }
    file.sync_data().during(Operation::Flush, path)
}

fn build_recovery_report(
    dir: &Path,
    found: &InspectedLog,
    rewritten_bytes: u64,
    epochs_dropped: usize,
) -> RecoveryReport {
    let torn = match &found.last_segment_state {
        LastSegmentState::Active { torn, .. } | LastSegmentState::Foreign { torn, .. } => {
            torn.clone()
        }
        LastSegmentState::Missing | LastSegmentState::Sealed { .. } => None,
    };
    RecoveryReport {
        dir: dir.to_path_buf(),
        is_new: found.segments.is_empty() && found.snapshot.is_none(),
        is_clean: found.clean_shutdown.is_some(),
        is_foreign: found.log_identity.is_none() && !found.segments.is_empty(),
        segments: found.indexed_segments.len(),
        batches: found.scanned_batch_count,
        read_from: found.scan_start_offset,
        bytes: found.log_bytes,
        log_start: found.log_start.offset,
        log_end: found.log_end,
        end_epoch: found.end_epoch,
        rewritten_bytes,
        damaged_journal_sectors: match &found.last_segment_state {
            LastSegmentState::Active { end, .. } => end.damaged_journal_sectors,
            _ => 0,
        },
        torn,
        epochs_dropped,
    }
}
