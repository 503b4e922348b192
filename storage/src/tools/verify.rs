//! Read-only, offline verification of an entire log.
//!
//! It shares recovery's inspection, so startup accepts any log that passes. It also checks indexes,
//! snapshots and clean-shutdown files. Normal crash artifacts are accepted: a torn write, missing
//! indexes for the last two segments, and epochs without records. In Kafka's logs, indexes and
//! marks are not checked, since Kafka rebuilds indexes at startup.

use crate::disk::file_disk::FileDisk;
use crate::disk::none_if_not_found;
use crate::error::{Context, Operation, RecoveryError, StateFileError};
use crate::log::clean_shutdown::{CLEAN_SHUTDOWN_FILE_NAME, directory_checksum};
use crate::log::derived::DerivedState;
use crate::log::history_file::read_history;
use crate::log::producers::ProducerLimits;
use crate::log::recovery_point::segment_lengths;
use crate::log::state_file::{EPOCH_CHECKPOINT_FILE_NAME, PRODUCERS_FILE_NAME, read_quorum_state};
use crate::log::voter_sets::{VOTER_SETS_FILE_NAME, read_voter_sets};
use crate::recovery::found::{InspectedLog, InspectionParams, LastSegmentState, Torn};
use crate::recovery::inspect::{inspect_log, read_directory};
use crate::recovery::open::reject_implausible_epoch;
use crate::segment::UNSEALED_SEGMENTS_MAX;
use crate::segment::{SegmentFile, parse_snapshot_name, segment_path};
use crate::snapshot::check::check_snapshot;
use quorate_raft::{Epoch, EpochStart, Offset};
use std::path::{Path, PathBuf};

/// A summary of a log that passed verification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifyReport {
    /// The number of non-empty segments.
    pub segments: usize,
    /// The number of batches in the log.
    pub batches: u64,
    /// The total size of the batches.
    pub bytes: u64,
    /// The log start offset.
    pub log_start: Offset,
    /// The log end offset (exclusive).
    pub log_end: Offset,
    /// Where each epoch begins.
    pub epochs: Vec<EpochStart>,
    /// Whether the log was closed cleanly.
    pub is_clean: bool,
    /// A harmless torn write after the log end, which the next startup truncates.
    pub torn: Option<Torn>,
}

/// A verification failure and its location.
#[derive(Debug, thiserror::Error)]
#[error("{fault}")]
pub struct VerifyFault {
    /// The segment file, or the file or directory that is at fault.
    pub segment: PathBuf,
    /// The byte position of the problem, or 0 if it concerns the whole file.
    pub position: u64,
    /// The error that verification found.
    pub fault: RecoveryError,
}

/// Verifies the log in `dir` without modifying it. `progress` is called every few MiB with the
/// current segment's path and the total bytes checked.
///
/// # Errors
/// Returns the first problem found, in the form that startup uses for its errors.
pub fn verify_dir(
    dir: &Path,
    progress: &mut dyn FnMut(&Path, u64),
) -> Result<VerifyReport, VerifyFault> {
    verify(dir, progress).map_err(|fault| add_error_location(dir, fault))
}

fn verify(dir: &Path, progress: &mut dyn FnMut(&Path, u64)) -> Result<VerifyReport, RecoveryError> {
    std::fs::read_dir(dir).during(Operation::List, dir)?;
    let election = read_quorum_state(&FileDisk, dir)?;
    read_history(&FileDisk, dir)?;
    let mut inspection = InspectionParams {
        dir,
        mmap_below_offset: None,
        may_rebuild_missing_metadata: false,
        ignores_recovery_marks: false,
        topic_id: None,
        index_interval_bytes: 4096,
        // A copy of a log without quorum-state is checked for all but that.
        quorum_epoch: election.map_or(Epoch(i32::MAX), |election| election.epoch),
        producer_limits: ProducerLimits::default(),
    };
    let directory = read_directory(&FileDisk, &inspection)?;
    let names = directory.file_names.clone();
    let unfinished = directory
        .segments
        .iter()
        .rev()
        .nth(UNSEALED_SEGMENTS_MAX - 1);
    inspection.mmap_below_offset = unfinished.copied();
    let found = inspect_log(&FileDisk, &inspection, directory, None, progress)?;
    if let Some(election) = election {
        reject_implausible_epoch(&FileDisk, dir, election.epoch, found.end_epoch)?;
    }
    check_indexes(dir, &found)?;
    check_clean_shutdown_marker(dir, &found)?;
    for name in names
        .iter()
        .filter(|name| parse_snapshot_name(name).is_some())
    {
        check_snapshot(&FileDisk, &dir.join(name))?;
    }
    let torn = match found.last_segment_state {
        LastSegmentState::Active { torn, .. } | LastSegmentState::Foreign { torn, .. } => torn,
        LastSegmentState::Missing | LastSegmentState::Sealed { .. } => None,
    };
    Ok(VerifyReport {
        segments: found.indexed_segments.len(),
        batches: found.scanned_batch_count.unwrap_or_default(),
        bytes: found.log_bytes,
        log_start: found.log_start.offset,
        log_end: found.log_end,
        epochs: found.epochs,
        is_clean: found.clean_shutdown.is_some(),
        torn,
    })
}

fn corruption_error(
    path: &Path,
    position: usize,
    expected: impl Into<String>,
    found: impl Into<String>,
) -> RecoveryError {
    RecoveryError::Corrupt {
        segment: path.to_path_buf(),
        position: position as u64,
        expected: expected.into(),
        found: found.into(),
    }
}

/// Checks that the index files of sealed segments match their batches.
fn check_indexes(dir: &Path, found: &InspectedLog) -> Result<(), RecoveryError> {
    if found.log_identity.is_none() {
        return Ok(());
    }
    // A clean stop without room for them says so by leaving the manifest out.
    let open = match found
        .clean_shutdown
        .and_then(|clean| clean.directory_checksum)
    {
        Some(_) => 0,
        None => 2,
    };
    let finished = &found.segments[..found.segments.len().saturating_sub(open)];
    for indexes in &found.stale_indexes {
        if finished.contains(&indexes.base_offset) {
            check_index(
                dir,
                indexes.base_offset,
                SegmentFile::OffsetIndex,
                &indexes.offset_index,
            )?;
            check_index(
                dir,
                indexes.base_offset,
                SegmentFile::TimeIndex,
                &indexes.time_index,
            )?;
        }
    }
    Ok(())
}

fn check_index(
    dir: &Path,
    base: Offset,
    kind: SegmentFile,
    expected: &[u8],
) -> Result<(), RecoveryError> {
    let path = segment_path(dir, base, kind);
    let Some(content) = none_if_not_found(std::fs::read(&path)).during(Operation::Read, &path)?
    else {
        let wanted = format!("an index of {} bytes", expected.len());
        return Err(corruption_error(&path, 0, wanted, "no such file"));
    };
    let differs = |(one, other): (&u8, &u8)| one != other;
    let differing = content.iter().zip(expected).position(differs);
    if let Some(at) = differing {
        return Err(corruption_error(
            &path,
            at,
            "the index entry of a batch",
            "a different entry",
        ));
    }
    // Kafka, if it has opened the log since, leaves zeros behind an index.
    let is_longer = |rest: &[u8]| rest.iter().any(|byte| *byte != 0);
    if content.len() < expected.len() || is_longer(&content[expected.len()..]) {
        let shorter = content.len().min(expected.len());
        let wanted = format!("{} bytes", expected.len());
        return Err(corruption_error(
            &path,
            shorter,
            wanted,
            format!("{} bytes", content.len()),
        ));
    }
    Ok(())
}

/// Checks that the log and state files match the clean-shutdown marker.
fn check_clean_shutdown_marker(dir: &Path, found: &InspectedLog) -> Result<(), RecoveryError> {
    let Some(clean) = found.clean_shutdown else {
        return Ok(());
    };
    if clean.epoch != found.end_epoch {
        let wanted = format!("epoch {} of the last batch", found.end_epoch);
        let path = dir.join(CLEAN_SHUTDOWN_FILE_NAME);
        return Err(corruption_error(
            &path,
            0,
            wanted,
            format!("epoch {}", clean.epoch),
        ));
    }
    let stored = found.epoch_checkpoint.as_deref().unwrap_or_default();
    if found.log_identity.is_some() && stored != found.epochs {
        let path = dir.join(EPOCH_CHECKPOINT_FILE_NAME);
        let wanted = format!("the {} epochs of the batches", found.epochs.len());
        return Err(corruption_error(
            &path,
            0,
            wanted,
            format!("a different list of {} epochs", stored.len()),
        ));
    }
    let Some(sum) = clean.directory_checksum else {
        return Ok(());
    };
    let path = dir.join(PRODUCERS_FILE_NAME);
    let producers = std::fs::read(&path).during(Operation::Read, &path)?;
    let limits = ProducerLimits::default();
    if DerivedState::decode(limits, found.log_end, &producers).is_none() {
        let wanted = format!("producer states at offset {}", found.log_end);
        return Err(corruption_error(
            &path,
            0,
            wanted,
            "other or incomplete content",
        ));
    }
    let lengths = segment_lengths(&FileDisk, dir, &found.segments)?;
    let path = dir.join(VOTER_SETS_FILE_NAME);
    let voters = read_voter_sets(&FileDisk, dir).during(Operation::Read, &path)?;
    if directory_checksum(&lengths, &found.epochs, &producers, &voters) != sum {
        let path = dir.join(CLEAN_SHUTDOWN_FILE_NAME);
        let found = "segments, epochs, producer states or voters that changed afterwards";
        return Err(corruption_error(
            &path,
            0,
            "the files as the clean shutdown left them",
            found,
        ));
    }
    Ok(())
}

fn add_error_location(dir: &Path, fault: RecoveryError) -> VerifyFault {
    let (segment, position) = match &fault {
        RecoveryError::Corrupt {
            segment, position, ..
        } => (segment.clone(), *position),
        RecoveryError::MissingSegment { next, .. } => (next.clone(), 0),
        RecoveryError::EndLost { file, .. } => (file.clone(), 0),
        RecoveryError::TopicIdMismatch { path }
        | RecoveryError::EpochLeap { path, .. }
        | RecoveryError::StateFile(
            StateFileError::Malformed { path, .. }
            | StateFileError::Version { path, .. }
            | StateFileError::Missing { path }
            | StateFileError::OtherVoters { path, .. },
        ) => (path.clone(), 0),
        RecoveryError::Storage(error)
        | RecoveryError::NoRoom { source: error, .. }
        | RecoveryError::StateFile(StateFileError::Storage(error)) => {
            (error.path.clone(), error.position)
        }
        RecoveryError::MissingSnapshot { .. }
        | RecoveryError::NoSegments { .. }
        | RecoveryError::EndMismatch { .. }
        | RecoveryError::EpochAhead { .. } => (dir.to_path_buf(), 0),
    };
    VerifyFault {
        segment,
        position,
        fault,
    }
}
