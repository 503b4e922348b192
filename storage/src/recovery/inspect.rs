//! The read-only half of recovery: finds the log end and separates torn writes from corruption.
//! `resume.rs` acts on the result, and `verify` only reports it.
//!
//! Data may be discarded only if it cannot have been acknowledged. The rules are:
//! - A sealed segment must consist entirely of intact batches, because it was flushed before later
//!   data was written. The last segment counts as sealed if it has no valid mark.
//! - The second-to-last segment may still have marks after an interrupted roll. It must be intact
//!   to the end of its newest write group, with nothing after it, because the roll followed that
//!   flush.
//! - The active segment is read as if the small groups in its journal were in their place. It must
//!   be intact up to the newest mark's durable position, which was flushed before that mark was
//!   submitted.
//! - The later groups may have been acknowledged, up to the first whose journal entry is torn
//!   (`log/journal.rs`). A fault in a small one is corruption.
//! - A large one counts as torn if every bad block still has some of its previous content. Any
//!   other bad block was corrupted later, so the group is not truncated.
//! - Nothing after a torn group or the last one was acknowledged. Intact batches there are kept and
//!   the rest is discarded.
//! - A release up to 0.8 wrote every group like a large one, with its mark in a block of its own.
//!   If that block is missing, the group was never flushed.
//! - Offsets must be contiguous. The CRC does not cover a batch's epoch, so the epoch must match
//!   the epoch checkpoint and must not exceed the one in `quorum-state`.
//! - The log must reach the end recorded in the known-end file (`known_end.rs`).
//!
//! A directory is treated as Kafka's if it lacks `quorate-log`, or if Kafka opened it after Quorate
//! shut down cleanly. It has no marks, and epochs are taken from the batches. Like Kafka, recovery
//! then truncates at the first bad batch, but only in the last segment.
//!
//! Batches that are kept from the newest groups are rewritten and fsynced. A missing segment is
//! corruption, and so is a log that begins after offset 0 without an intact snapshot.

use crate::disk::{Disk, OpenMode, none_if_not_found};
use crate::error::{Context, Operation, RecoveryError, StorageError};
use crate::log::clean_shutdown::{CleanShutdown, read_clean_shutdown};
use crate::log::derived::DerivedState;
use crate::log::key_index_file::KEY_INDEX_FILE_NAME;
use crate::log::known_end::{END_CHECKPOINT_FILE_NAME, LogEndCheckpoint};
use crate::log::log_start::LogStart;
use crate::log::marks::log_identity_in_recovery_marks;
use crate::log::recovery_point::RECOVERY_POINT_FILE_NAME;
use crate::log::scrub_position::SCRUB_POSITION_FILE_NAME;
use crate::log::state_file::{
    PARTITION_METADATA_FILE_NAME, log_stores_voter_set, read_epoch_checkpoint, read_log_identity,
    read_partition_metadata,
};
use crate::log::voter_sets::{LoggedSet, read_snapshot_voter_set};
use crate::recovery::found::{InspectedLog, InspectionParams, LastSegmentState, ProgressCallback};
use crate::recovery::read_ahead::{CHUNK_BYTES, ReadAhead};
use crate::recovery::snapshot::{is_damaged_snapshot, newest_snapshot_within_log, valid_snapshots};
use crate::recovery::walk::{RecoveryScan, SegmentPositionInLog, SkippedPrefix};
use crate::segment::{
    SegmentFile, TEMPORARY_SUFFIX, is_kafka_producer_snapshot, is_unfinished_snapshot,
    parse_segment_name, segment_path,
};
use crate::snapshot::info::SnapshotInfo;
use crate::snapshot::make::snapshot_producers;
use quorate_format::LogIdentity;
use quorate_raft::{Epoch, EpochStart, Offset, OffsetAndEpoch, epochs_from};
use std::path::{Path, PathBuf};

/// A log directory's listing and metadata, gathered without scanning its segments.
#[derive(Debug)]
pub(crate) struct LogDirMetadata {
    pub file_names: Vec<String>,
    pub has_partition_metadata: bool,
    pub log_identity: Option<LogIdentity>,
    pub epoch_checkpoint: Option<Vec<EpochStart>>,
    pub clean_shutdown: Option<CleanShutdown>,
    /// The recorded lower bound on the log end. `None` after a clean shutdown, whose marker has the
    /// exact end.
    pub end_checkpoint: Option<LogEndCheckpoint>,
    /// Base offsets of all segment files, ascending.
    pub segments: Vec<Offset>,
    /// Where the log begins, and the epoch of the record before it.
    pub log_start: OffsetAndEpoch,
    /// The valid snapshots that end at or after the log start, in offset order.
    pub snapshots: Vec<SnapshotInfo>,
    /// Corrupt snapshot files that the log does not depend on.
    pub damaged_snapshots: Vec<PathBuf>,
    /// Whether `quorate-log` declares that the log stores its voter set.
    pub stores_voter_set: bool,
    /// The initial voter set, read from a snapshot.
    pub initial_voter_set: Option<LoggedSet>,
}

/// Lists the log directory and reads its metadata files, without modifying anything.
pub(crate) fn read_directory<D: Disk>(
    disk: &D,
    what: &InspectionParams<'_>,
) -> Result<LogDirMetadata, RecoveryError> {
    let names = none_if_not_found(disk.list(what.dir)).during(Operation::List, what.dir)?;
    let file_names = names.unwrap_or_default();
    let has_partition_metadata = check_topic_id(disk, what)?;
    let mut identity = read_log_identity(disk, what.dir)?;
    if what.may_rebuild_missing_metadata
        && identity.is_none()
        && let Some(last) = segment_base_offsets(&file_names).pop()
    {
        let path = segment_path(what.dir, last, SegmentFile::Log);
        let file = disk.open(&path, OpenMode::ReadDirect);
        let found = file.and_then(|file| log_identity_in_recovery_marks(&file));
        identity = found.during(Operation::Read, &path)?;
    }
    let checkpoint = read_epoch_checkpoint(disk, what.dir)?;
    let clean = read_clean_shutdown(disk, what.dir)?;
    // Every startup removes Kafka's producer files. If one exists, Kafka has opened the log since
    // and may have changed its end.
    let has_kafka_opened = file_names
        .iter()
        .any(|name| is_kafka_producer_snapshot(name));
    let (log_identity, clean_shutdown) = match clean {
        Some(_) if has_kafka_opened => (None, None),
        clean => (identity, clean),
    };
    let end_checkpoint = if clean_shutdown.is_some() || has_kafka_opened {
        None
    } else {
        LogEndCheckpoint::read(disk, what.dir)?
    };
    let mut segments = segment_base_offsets(&file_names);
    let known_start = if has_kafka_opened {
        None
    } else {
        LogStart::read(disk, what.dir)?
    };
    let log_start = match known_start {
        Some(start) => start.offset_and_epoch.offset,
        None => segments.first().copied().unwrap_or_default(),
    };
    // Earlier segments are leftovers of an interrupted trim.
    segments.retain(|base| *base >= log_start);
    let mut epoch_checkpoint = checkpoint;
    if let Some(epochs) = epoch_checkpoint.as_mut().filter(|_| log_identity.is_some())
        && !has_kafka_opened
    {
        if known_start.is_some() {
            let end = clean_shutdown.map_or(Offset(i64::MAX), |clean| clean.log_end_offset);
            *epochs = epochs_from(epochs, log_start, end);
        }
        check_first_segment(what.dir, epochs, log_start)?;
    }
    let snapshots = valid_snapshots(disk, what.dir, &file_names, log_start)?;
    let start_epoch = match (snapshots.first(), known_start) {
        (_, Some(start)) => start.offset_and_epoch.epoch,
        (Some(snapshot), None) if snapshot.id.offset == log_start => snapshot.id.epoch,
        _ => Epoch(0),
    };
    let log_start = OffsetAndEpoch::new(log_start, start_epoch);
    let is_damaged = |name: &String| is_damaged_snapshot(name, &snapshots, log_start.offset);
    let (damaged, sound): (Vec<_>, Vec<_>) = file_names.iter().cloned().partition(is_damaged);
    Ok(LogDirMetadata {
        damaged_snapshots: damaged.iter().map(|name| what.dir.join(name)).collect(),
        stores_voter_set: log_stores_voter_set(disk, what.dir)? && log_identity.is_some(),
        initial_voter_set: read_snapshot_voter_set(disk, what.dir, &sound, log_start.offset)?,
        snapshots,
        file_names,
        has_partition_metadata,
        log_identity,
        epoch_checkpoint,
        clean_shutdown,
        end_checkpoint,
        segments,
        log_start,
    })
}

/// Scans and validates the segments without modifying anything. Segments covered by the recovery
/// checkpoint `recovery_point` are skipped.
pub(crate) fn inspect_log<D: Disk>(
    disk: &D,
    what: &InspectionParams<'_>,
    directory: LogDirMetadata,
    recovery_point: Option<SkippedPrefix>,
    progress: ProgressCallback<'_>,
) -> Result<InspectedLog, RecoveryError> {
    let passed = recovery_point
        .as_ref()
        .map_or(0, |recovery_point| recovery_point.segment_count);
    // `ahead` must be dropped inside the scope, or joining its reader threads could deadlock.
    std::thread::scope(|scope| {
        let path = |base: &Offset| segment_path(what.dir, *base, SegmentFile::Log);
        let paths = directory.segments[passed..]
            .iter()
            .filter(|base| Some(**base) >= what.mmap_below_offset)
            .map(path);
        let ahead = ReadAhead::start(scope, disk, paths, CHUNK_BYTES);
        let ahead = ahead.during(Operation::Read, what.dir)?;
        inspect_log_with_read_ahead(ahead, disk, what, (directory, recovery_point), progress)
    })
}

fn inspect_log_with_read_ahead<D: Disk>(
    ahead: Option<ReadAhead>,
    disk: &D,
    what: &InspectionParams<'_>,
    (directory, recovery_point): (LogDirMetadata, Option<SkippedPrefix>),
    progress: ProgressCallback<'_>,
) -> Result<InspectedLog, RecoveryError> {
    let LogDirMetadata {
        file_names,
        has_partition_metadata,
        log_identity,
        epoch_checkpoint,
        clean_shutdown,
        end_checkpoint,
        segments,
        log_start,
        snapshots,
        stores_voter_set,
        initial_voter_set,
        ..
    } = directory;
    let (producers, producers_at) = match &recovery_point {
        Some(recovery_point) => (
            recovery_point.derived_state.clone(),
            recovery_point.derived_state_offset,
        ),
        None => initial_derived_state(disk, what, log_start.offset, snapshots.first())?,
    };
    let scan_start_offset = recovery_point
        .as_ref()
        .map_or(log_start, |recovery_point| recovery_point.end)
        .offset;
    let passed = recovery_point
        .as_ref()
        .map_or(0, |recovery_point| recovery_point.segment_count);
    let mut walk = RecoveryScan::new(
        what,
        log_start,
        (producers, producers_at),
        log_identity.and(epoch_checkpoint.as_deref()),
        ahead,
        progress,
    );
    walk.check_required_files_exist(&segments, log_identity, clean_shutdown)?;
    if let Some(recovery_point) = recovery_point {
        walk.skip_to_recovery_point(recovery_point);
    }
    let mut last_segment_state = LastSegmentState::Missing;
    let mut state_at_last_segment_start = None;
    for (index, base) in segments.iter().enumerate().skip(passed) {
        let place = match segments.len() - index {
            1 => SegmentPositionInLog::Last,
            2 => SegmentPositionInLog::LastButOne,
            _ => SegmentPositionInLog::Before,
        };
        let before = (place != SegmentPositionInLog::Before)
            .then(|| (walk.next_offset, walk.derived_state.clone()));
        last_segment_state = walk.scan_segment(disk, *base, place, log_identity)?;
        if walk.next_offset > *base {
            state_at_last_segment_start = before.filter(|(at, _)| *at >= producers_at);
        }
    }
    check_clean_shutdown_offset(what.dir, clean_shutdown, walk.next_offset)?;
    if let Some(known) = end_checkpoint {
        check_end_checkpoint_reached(
            known,
            what.dir,
            segments.last().copied(),
            &last_segment_state,
            walk.next_offset,
        )?;
    }
    Ok(InspectedLog {
        has_partition_metadata,
        log_identity,
        clean_shutdown,
        leftover_files: leftover_files(what.dir, &file_names, &segments),
        segments,
        indexed_segments: walk.indexed_segments,
        unsealed_segment: walk.unsealed_segment,
        last_segment_state,
        log_start,
        snapshot: newest_snapshot_within_log(&snapshots, walk.next_offset),
        log_end: walk.next_offset,
        end_epoch: walk.epoch,
        epochs: walk.epochs,
        stale_indexes: walk.stale_indexes,
        voter_sets: walk.voter_sets,
        stores_voter_set,
        initial_voter_set,
        derived_state: walk.derived_state,
        state_at_last_segment_start,
        scanned_batch_count: Some(walk.scanned_batch_count),
        scan_start_offset,
        log_bytes: walk.log_bytes,
        epoch_checkpoint,
    })
}

/// Returns the derived state to start the scan with, and its offset. The offset can be past the log
/// start, because a snapshot may overlap the log.
fn initial_derived_state<D: Disk>(
    disk: &D,
    what: &InspectionParams<'_>,
    log_start: Offset,
    snapshot: Option<&SnapshotInfo>,
) -> Result<(DerivedState, Offset), StorageError> {
    match snapshot {
        Some(snapshot) if log_start > Offset(0) => {
            let known = snapshot_producers(disk, what.dir, snapshot, what.producer_limits)?;
            Ok((known, snapshot.id.offset))
        }
        _ => Ok((
            DerivedState::new(what.producer_limits, log_start),
            log_start,
        )),
    }
}

/// Returns whether `partition.metadata` exists, and fails if it has the wrong topic ID.
fn check_topic_id<D: Disk>(disk: &D, what: &InspectionParams<'_>) -> Result<bool, RecoveryError> {
    let topic = read_partition_metadata(disk, what.dir)?;
    let is_other = |topic| what.topic_id.is_some_and(|configured| configured != topic);
    if topic.is_some_and(is_other) {
        let path = what.dir.join(PARTITION_METADATA_FILE_NAME);
        return Err(RecoveryError::TopicIdMismatch { path });
    }
    Ok(topic.is_some())
}

/// Returns the base offsets of the segment files in `names`, ascending.
pub(crate) fn segment_base_offsets(names: &[String]) -> Vec<Offset> {
    // The names are sorted and their digits are padded, so the offsets ascend.
    let parsed = names.iter().filter_map(|name| parse_segment_name(name));
    let logs = parsed.filter(|(_, file)| *file == SegmentFile::Log);
    logs.map(|(base, _)| base).collect()
}

/// Detects lost segments at the start of the log: fails if the first recorded epoch begins before
/// `log_start`.
///
/// Normal removal of old segments cannot cause this, because it records the new start first
/// (`log_start.rs`). Nor can adopting a Kafka log, which resets the epoch list. A snapshot does not
/// make the loss safe, since it may not contain the records.
fn check_first_segment(
    dir: &Path,
    epochs: &[EpochStart],
    log_start: Offset,
) -> Result<(), RecoveryError> {
    match epochs.first() {
        Some(first) if first.start_offset < log_start => Err(RecoveryError::MissingSegment {
            from: first.start_offset,
            to: log_start,
            next: segment_path(dir, log_start, SegmentFile::Log),
        }),
        _ => Ok(()),
    }
}

/// The files that recovery keeps despite their suffix, which makes older releases delete them.
const KEPT_TEMPORARY_FILES: [&str; 4] = [
    END_CHECKPOINT_FILE_NAME,
    RECOVERY_POINT_FILE_NAME,
    KEY_INDEX_FILE_NAME,
    SCRUB_POSITION_FILE_NAME,
];

/// Returns the leftover files that recovery should delete. `segments` must be sorted.
pub(crate) fn leftover_files(dir: &Path, names: &[String], segments: &[Offset]) -> Vec<PathBuf> {
    let is_stray = |name: &&String| match parse_segment_name(name) {
        Some((base, _)) => segments.binary_search(&base).is_err(),
        None if KEPT_TEMPORARY_FILES.contains(&name.as_str()) => false,
        // An unfinished spare, or a state file whose replacement was cut short.
        // Kafka's producer states would be older than the log by the time that it reads them.
        None => {
            name.ends_with(TEMPORARY_SUFFIX)
                || is_kafka_producer_snapshot(name)
                || is_unfinished_snapshot(name)
        }
    };
    names
        .iter()
        .filter(is_stray)
        .map(|name| dir.join(name))
        .collect()
}

fn check_clean_shutdown_offset(
    dir: &Path,
    clean: Option<CleanShutdown>,
    found_end: Offset,
) -> Result<(), RecoveryError> {
    match clean {
        Some(marker) if marker.log_end_offset != found_end => Err(RecoveryError::EndMismatch {
            dir: dir.to_path_buf(),
            closed_end: marker.log_end_offset,
            found_end,
        }),
        _ => Ok(()),
    }
}

/// Checks that the recovered log reaches the end recorded in `quorate-end.tmp`. This detects a
/// missing, truncated or outdated last segment. `last` is the base offset of the last segment
/// found.
fn check_end_checkpoint_reached(
    known: LogEndCheckpoint,
    dir: &Path,
    last: Option<Offset>,
    tail: &LastSegmentState,
    log_end: Offset,
) -> Result<(), RecoveryError> {
    let lost = |base: Offset, fault: String| {
        let file = segment_path(dir, base, SegmentFile::Log);
        Err(RecoveryError::EndLost { file, fault })
    };
    let last = match (last, known.active_segment_base_offset) {
        (last, Some(active)) if last.is_none_or(|last| last < active) => {
            return lost(active, "is missing".into());
        }
        (Some(last), _) => last,
        // The file only recorded the start of an empty log.
        (None, _) if log_end >= known.end_offset => return Ok(()),
        (None, _) => return lost(log_end, "is missing".into()),
    };
    if known.active_segment_base_offset.is_some()
        && !matches!(tail, LastSegmentState::Active { .. })
    {
        let fault = format!("is truncated at offset {log_end}");
        return lost(last, fault);
    }
    if log_end < known.end_offset {
        let fault = format!(
            "is truncated or an older copy: the log ends at offset {log_end}, but it had reached \
             offset {}",
            known.end_offset
        );
        return lost(last, fault);
    }
    Ok(())
}
