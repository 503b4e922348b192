//! The reading half of recovery: finds out what is in the directory and decides what it means,
//! without changing a byte. `recovery.rs` acts on it; `verify` only reports it.
//!
//! What decides, in order:
//! - Sealed segments (all but the last, and the last if it has no valid mark) must be whole batches
//!   to their last byte. They were flushed before anything was written behind them.
//! - The last but one may still have its marks, if a roll was cut short: then it must be whole up
//!   to the end of its newest group, with nothing behind, since the roll came after that flush.
//! - In the active segment nothing before the newest mark's durable point may be at fault: it was
//!   flushed before that mark was submitted.
//! - The newest mark's own group may be torn, if each block at fault still has a part as it was
//!   before the group. A block that is neither the old nor the new was damaged later: the group may
//!   have been acknowledged, so it is not cut off.
//! - So may the group before it, if it was only being flushed when the newest was begun. Its own
//!   mark judges it; without one it was never flushed.
//! - Behind the newest mark's group nothing was acknowledged: whole batches stay, the rest goes.
//! - Each batch must begin where the one before ended, with the epoch that the epoch checkpoint
//!   gives for its offset (the epoch lies outside the CRC), which quorum-state must know.
//! - What the note of the log's end tells of must be there (`known_end.rs`).
//!
//! A directory without the file `quorate-log` was written by Kafka, and so was one that Kafka has
//! opened after a clean stop of ours: no marks, and its epochs are read from the batches. Kafka
//! does not flush before it acknowledges and cuts at the first bad batch; so do we there, but only
//! in the last segment.

use crate::disk::{Disk, OpenMode, found};
use crate::error::{Context, Operation, RecoveryError, StorageError};
use crate::log::clean_shutdown::{CleanShutdown, read_clean_shutdown};
use crate::log::derived::DerivedState;
use crate::log::known_end::{KNOWN_END_NAME, KnownEnd};
use crate::log::log_start::LogStart;
use crate::log::recovery_point::RECOVERY_POINT_NAME;
use crate::log::state_file::{
    PARTITION_METADATA_NAME, log_names_voters, read_epoch_checkpoint, read_log_identity,
    read_partition_metadata,
};
use crate::log::voter_sets::{LoggedSet, voters_of_snapshot};
use crate::recovery::found::{Found, Inspection, Progress, Tail};
use crate::recovery::marks::identity_in_marks;
use crate::recovery::read_ahead::{CHUNK_BYTES, ReadAhead};
use crate::recovery::snapshot::{is_damaged_snapshot, newest_within, sound_snapshots};
use crate::recovery::walk::{Place, Skipped, Walk};
use crate::segment::{
    SegmentFile, TEMPORARY_SUFFIX, is_kafkas_producers, is_unfinished_snapshot, parse_segment_name,
    segment_path,
};
use crate::snapshot::info::SnapshotInfo;
use crate::snapshot::make::snapshot_producers;
use quorate_format::LogIdentity;
use quorate_raft::{Epoch, EpochStart, Offset, OffsetAndEpoch, epochs_from};
use std::path::{Path, PathBuf};

/// What the directory says without its segments being read.
#[derive(Debug)]
pub(crate) struct Directory {
    pub names: Vec<String>,
    pub has_partition_metadata: bool,
    pub identity: Option<LogIdentity>,
    pub checkpoint: Option<Vec<EpochStart>>,
    pub clean: Option<CleanShutdown>,
    /// What the log had when its process ended. `None` after a clean stop: the marker says it then.
    pub known_end: Option<KnownEnd>,
    /// Base offsets of all segment files, ascending.
    pub segments: Vec<Offset>,
    /// Where the log begins, and the epoch of the record before it.
    pub log_start: OffsetAndEpoch,
    /// Those that end in the log or later, ascending.
    pub snapshots: Vec<SnapshotInfo>,
    /// The log does not need these.
    pub damaged_snapshots: Vec<PathBuf>,
    /// Whether the identity says that the log names the voters.
    pub names_voters: bool,
    /// The voters that a snapshot names.
    pub first_voters: Option<LoggedSet>,
}

/// Reads the small files. Changes nothing.
pub(crate) fn read_directory<D: Disk>(
    disk: &D,
    what: &Inspection<'_>,
) -> Result<Directory, RecoveryError> {
    let names = found(disk.list(what.dir)).during(Operation::List, what.dir)?;
    let names = names.unwrap_or_default();
    let has_partition_metadata = check_topic(disk, what)?;
    let mut identity = read_log_identity(disk, what.dir)?;
    if what.is_salvage
        && identity.is_none()
        && let Some(last) = segments_of(&names).pop()
    {
        let path = segment_path(what.dir, last, SegmentFile::Log);
        let file = disk.open(&path, OpenMode::ReadDirect);
        let found = file.and_then(|file| identity_in_marks(&file));
        identity = found.during(Operation::Read, &path)?;
    }
    let checkpoint = read_epoch_checkpoint(disk, what.dir)?;
    let clean = read_clean_shutdown(disk, what.dir)?;
    // Kafka's files are removed at each start, so what is there is newer than our clean stop: since
    // then the log is Kafka's, whose end may be another one.
    let has_kafka_opened = names.iter().any(|name| is_kafkas_producers(name));
    let (identity, clean) = match clean {
        Some(_) if has_kafka_opened => (None, None),
        clean => (identity, clean),
    };
    let known_end = match clean.is_some() || has_kafka_opened {
        true => None,
        false => KnownEnd::read(disk, what.dir)?,
    };
    let mut segments = segments_of(&names);
    let known_start = match has_kafka_opened {
        true => None,
        false => LogStart::read(disk, what.dir)?,
    };
    let log_start = match known_start {
        Some(start) => start.at.offset,
        None => segments.first().copied().unwrap_or_default(),
    };
    // Those before it are only left over.
    segments.retain(|base| *base >= log_start);
    let mut checkpoint = checkpoint;
    if let Some(epochs) = checkpoint.as_mut().filter(|_| identity.is_some())
        && !has_kafka_opened
    {
        if known_start.is_some() {
            let end = clean.map_or(Offset(i64::MAX), |clean| clean.log_end_offset);
            *epochs = epochs_from(epochs, log_start, end);
        }
        check_first_segment(what.dir, epochs, log_start)?;
    }
    let snapshots = sound_snapshots(disk, what.dir, &names, log_start)?;
    let start_epoch = match (snapshots.first(), known_start) {
        (_, Some(start)) => start.at.epoch,
        (Some(snapshot), None) if snapshot.id.offset == log_start => snapshot.id.epoch,
        _ => Epoch(0),
    };
    let log_start = OffsetAndEpoch::new(log_start, start_epoch);
    let is_damaged = |name: &String| is_damaged_snapshot(name, &snapshots, log_start.offset);
    let (damaged, sound): (Vec<_>, Vec<_>) = names.iter().cloned().partition(is_damaged);
    Ok(Directory {
        damaged_snapshots: damaged.iter().map(|name| what.dir.join(name)).collect(),
        names_voters: log_names_voters(disk, what.dir)? && identity.is_some(),
        first_voters: voters_of_snapshot(disk, what.dir, &sound, log_start.offset)?,
        snapshots,
        names,
        has_partition_metadata,
        identity,
        checkpoint,
        clean,
        known_end,
        segments,
        log_start,
    })
}

/// Reads everything from the recovery point on. Changes nothing.
pub(crate) fn inspect<D: Disk>(
    disk: &D,
    what: &Inspection<'_>,
    directory: Directory,
    recovery_point: Option<Skipped>,
    progress: Progress<'_>,
) -> Result<Found, RecoveryError> {
    let passed = recovery_point
        .as_ref()
        .map_or(0, |recovery_point| recovery_point.segments);
    // Who waits for the reading threads must not keep what they wait for.
    std::thread::scope(|scope| {
        let path = |base: &Offset| segment_path(what.dir, *base, SegmentFile::Log);
        let paths = directory.segments[passed..]
            .iter()
            .filter(|base| Some(**base) >= what.mapped_below)
            .map(path);
        let ahead = ReadAhead::start(scope, disk, paths, CHUNK_BYTES);
        let ahead = ahead.during(Operation::Read, what.dir)?;
        inspect_with(ahead, disk, what, (directory, recovery_point), progress)
    })
}

fn inspect_with<D: Disk>(
    ahead: Option<ReadAhead>,
    disk: &D,
    what: &Inspection<'_>,
    (directory, recovery_point): (Directory, Option<Skipped>),
    progress: Progress<'_>,
) -> Result<Found, RecoveryError> {
    let Directory {
        names,
        has_partition_metadata,
        identity,
        checkpoint,
        clean,
        known_end,
        segments,
        log_start,
        snapshots,
        names_voters,
        first_voters,
        ..
    } = directory;
    let (producers, producers_at) = match &recovery_point {
        Some(recovery_point) => (
            recovery_point.producers.clone(),
            recovery_point.producers_at,
        ),
        None => first_producers(disk, what, log_start.offset, snapshots.first())?,
    };
    let read_from = recovery_point
        .as_ref()
        .map_or(log_start, |recovery_point| recovery_point.end)
        .offset;
    let passed = recovery_point
        .as_ref()
        .map_or(0, |recovery_point| recovery_point.segments);
    let mut walk = Walk::new(
        what,
        log_start,
        (producers, producers_at),
        identity.and(checkpoint.as_deref()),
        ahead,
        progress,
    );
    walk.check_presence(&segments, identity, clean)?;
    if let Some(recovery_point) = recovery_point {
        walk.pass_over(recovery_point);
    }
    let mut tail = Tail::Missing;
    let mut earlier_producers = None;
    for (index, base) in segments.iter().enumerate().skip(passed) {
        let place = match segments.len() - index {
            1 => Place::Last,
            2 => Place::LastButOne,
            _ => Place::Before,
        };
        let before = (place != Place::Before).then(|| (walk.next, walk.producers.clone()));
        tail = walk.segment(disk, *base, place, identity)?;
        if walk.next > *base {
            earlier_producers = before.filter(|(at, _)| *at >= producers_at);
        }
    }
    check_clean_end(what.dir, clean, walk.next)?;
    if let Some(known) = known_end {
        check_known_end(known, what.dir, segments.last().copied(), &tail, walk.next)?;
    }
    Ok(Found {
        has_partition_metadata,
        identity,
        clean,
        strays: strays(what.dir, &names, &segments),
        segments,
        indexed: walk.indexed,
        unsealed: walk.unsealed,
        tail,
        log_start,
        snapshot: newest_within(&snapshots, walk.next),
        log_end: walk.next,
        end_epoch: walk.epoch,
        epochs: walk.epochs,
        stale_indexes: walk.stale_indexes,
        voter_sets: walk.voter_sets,
        names_voters,
        first_voters,
        producers: walk.producers,
        earlier_producers,
        batches: Some(walk.batches),
        read_from,
        bytes: walk.bytes,
        checkpoint,
    })
}

/// What was known of producers before the log, and at which offset. The log may begin before the
/// end of the snapshot.
fn first_producers<D: Disk>(
    disk: &D,
    what: &Inspection<'_>,
    log_start: Offset,
    snapshot: Option<&SnapshotInfo>,
) -> Result<(DerivedState, Offset), StorageError> {
    match snapshot {
        Some(snapshot) if log_start > Offset(0) => {
            let known = snapshot_producers(disk, what.dir, snapshot, what.producers)?;
            Ok((known, snapshot.id.offset))
        }
        _ => Ok((DerivedState::new(what.producers, log_start), log_start)),
    }
}

/// Whether partition.metadata is there; it must name the topic.
fn check_topic<D: Disk>(disk: &D, what: &Inspection<'_>) -> Result<bool, RecoveryError> {
    let topic = read_partition_metadata(disk, what.dir)?;
    let is_other = |topic| what.topic_id.is_some_and(|configured| configured != topic);
    if topic.is_some_and(is_other) {
        let path = what.dir.join(PARTITION_METADATA_NAME);
        return Err(RecoveryError::TopicIdMismatch { path });
    }
    Ok(topic.is_some())
}

/// Base offsets of all segment files, ascending.
pub(crate) fn segments_of(names: &[String]) -> Vec<Offset> {
    // The names are sorted and their digits are padded, so the offsets ascend.
    let parsed = names.iter().filter_map(|name| parse_segment_name(name));
    let logs = parsed.filter(|(_, file)| *file == SegmentFile::Log);
    logs.map(|(base, _)| base).collect()
}

/// Whoever removes the oldest segments says so first (`log_start.rs`), and what Kafka has left
/// begins a new list of epochs. So where an older epoch is listed, its segments were lost. No
/// snapshot excuses that: it may not hold these records.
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

/// Files that belong to nothing. `segments` ascend.
pub(crate) fn strays(dir: &Path, names: &[String], segments: &[Offset]) -> Vec<PathBuf> {
    let is_stray = |name: &&String| match parse_segment_name(name) {
        Some((base, _)) => segments.binary_search(&base).is_err(),
        None if *name == KNOWN_END_NAME || *name == RECOVERY_POINT_NAME => false,
        // An unfinished spare, or a state file whose replacement was cut short.
        // Kafka's producer states would be older than the log by the time that it reads them.
        None => {
            name.ends_with(TEMPORARY_SUFFIX)
                || is_kafkas_producers(name)
                || is_unfinished_snapshot(name)
        }
    };
    names
        .iter()
        .filter(is_stray)
        .map(|name| dir.join(name))
        .collect()
}

fn check_clean_end(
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

/// Compares the note of the log's end with the segments: with the last one's base offset, if there
/// is any, with its state and with the log's end.
fn check_known_end(
    known: KnownEnd,
    dir: &Path,
    last: Option<Offset>,
    tail: &Tail,
    log_end: Offset,
) -> Result<(), RecoveryError> {
    let lost = |base: Offset, fault: String| {
        let file = segment_path(dir, base, SegmentFile::Log);
        Err(RecoveryError::EndLost { file, fault })
    };
    let last = match (last, known.active) {
        (last, Some(active)) if last.is_none_or(|last| last < active) => {
            return lost(active, "is missing".into());
        }
        (Some(last), _) => last,
        // All that is known of is the start of an empty log.
        (None, _) if log_end >= known.end => return Ok(()),
        (None, _) => return lost(log_end, "is missing".into()),
    };
    if known.active.is_some() && !matches!(tail, Tail::Active { .. }) {
        let fault = format!("is truncated at offset {log_end}");
        return lost(last, fault);
    }
    if log_end < known.end {
        let fault = format!(
            "is truncated or an older copy: the log ends at offset {log_end}, but it had reached \
             offset {}",
            known.end
        );
        return lost(last, fault);
    }
    Ok(())
}
