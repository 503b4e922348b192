//! The entry point of recovery. It accepts a cleanly closed log (`trust.rs`) or scans it
//! (`inspect.rs`), then makes it writable (`resume.rs`).

use crate::disk::Disk;
use crate::error::{Context, Operation, RecoveryError};
use crate::log::clean_shutdown::remove_clean_shutdown;
use crate::log::config::{LogConfig, SEGMENT_BYTES_MAX};
use crate::log::history_file::read_history;
use crate::log::log_start::LogStart;
use crate::log::shorten::remove_log;
use crate::log::state_file::QUORUM_STATE_NAME;
use crate::recovery::found::InspectionParams;
use crate::recovery::from_recovery_point::find_skippable_log_prefix;
use crate::recovery::inspect::{inspect_log, read_directory, segment_base_offsets};
use crate::recovery::resume::{OpenedLog, repair_and_open_log};
use crate::recovery::snapshot::{begin_replace_with_snapshot, snapshot_that_replaces_log};
use crate::recovery::trust::inspect_cleanly_closed_log;
use quorate_raft::{EPOCH_LEAP_MAX, Epoch, RestoreGapState, restore_position_from_epoch};
use std::path::Path;

/// Opens or creates the log: recovers it, seals the existing segments and starts a new active
/// segment. Unless the log was closed cleanly and is unchanged, this blocks while it is scanned.
///
/// `quorum_epoch` is the epoch from `quorum-state`, which no record may exceed.
///
/// # Errors
/// See [`RecoveryError`]. A log that fails validation is left unchanged.
pub fn open_log<D: Disk>(
    disk: D,
    config: LogConfig,
    quorum_epoch: Epoch,
) -> Result<OpenedLog<D>, RecoveryError> {
    let mut config = config;
    config.segment_bytes = config.segment_bytes.min(SEGMENT_BYTES_MAX);
    let inspection = InspectionParams {
        dir: &config.dir,
        mmap_below_offset: None,
        may_rebuild_missing_metadata: false,
        ignores_recovery_marks: false,
        topic_id: Some(config.topic_id),
        index_interval_bytes: config.index_interval_bytes,
        quorum_epoch,
        producer_limits: config.producers,
    };
    finish_replace_with_snapshot(&disk, &config.dir)?;
    let directory = read_directory(&disk, &inspection)?;
    let snapshots = directory.snapshots.clone();
    let damaged = directory.damaged_snapshots.clone();
    let mut found = match inspect_cleanly_closed_log(&disk, &inspection, &directory) {
        Some(found) => found,
        None => {
            let recovery_point = find_skippable_log_prefix(&disk, &inspection, &directory);
            inspect_log(
                &disk,
                &inspection,
                directory,
                recovery_point,
                &mut |_, _| {},
            )?
        }
    };
    reject_implausible_epoch(&disk, &config.dir, quorum_epoch, found.end_epoch)?;
    if let Some(identity) = found.log_identity {
        let replacing = snapshot_that_replaces_log(&snapshots, &found);
        if let Some(snapshot) = replacing.filter(|one| one.id.epoch <= quorum_epoch) {
            begin_replace_with_snapshot(&disk, &config.dir, identity, snapshot)?;
            return open_log(disk, config, quorum_epoch);
        }
        found.leftover_files.extend(damaged);
    }
    repair_and_open_log(disk, config, found)
}

/// Finishes replacing the log with a snapshot, if a crash interrupted the replacement.
fn finish_replace_with_snapshot<D: Disk>(disk: &D, dir: &Path) -> Result<(), RecoveryError> {
    let Some(start) = LogStart::read(disk, dir)?.filter(|start| start.is_snapshot_replacing_log)
    else {
        return Ok(());
    };
    let names = disk.list(dir).during(Operation::List, dir)?;
    remove_clean_shutdown(disk, dir)?;
    remove_log(disk, dir, &segment_base_offsets(&names))?;
    let start = LogStart {
        is_snapshot_replacing_log: false,
        ..start
    };
    Ok(start.write(disk, dir)?)
}

/// Rejects a `quorum-state` epoch so far ahead of the log that the file must be corrupt. An empty
/// log is not checked.
///
/// Peers accept a jump of [`EPOCH_LEAP_MAX`]. Almost twice that is allowed here, because a node can
/// stop after such a jump before it has a record of the new epoch. A single flipped bit is either
/// rejected here or leaves an epoch that peers accept.
pub(crate) fn reject_implausible_epoch<D: Disk>(
    disk: &D,
    dir: &Path,
    quorum_epoch: Epoch,
    log_epoch: Epoch,
) -> Result<(), RecoveryError> {
    let leap = i64::from(quorum_epoch.0) - i64::from(log_epoch.0);
    if log_epoch == Epoch(0) || leap < 2 * i64::from(EPOCH_LEAP_MAX) {
        return Ok(());
    }
    // Restored voters take their first epoch from the clock.
    let has_gap =
        read_history(disk, dir).is_ok_and(|stored| stored.restore_gap != RestoreGapState::Settled);
    if has_gap && restore_position_from_epoch(quorum_epoch).is_some() {
        return Ok(());
    }
    Err(RecoveryError::EpochLeap {
        path: dir.join(QUORUM_STATE_NAME),
        quorum_epoch,
        log_epoch,
    })
}
