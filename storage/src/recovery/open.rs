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
use crate::recovery::found::Inspection;
use crate::recovery::from_recovery_point::recovery_point;
use crate::recovery::inspect::{inspect, read_directory, segments_of};
use crate::recovery::resume::{OpenedLog, repair};
use crate::recovery::snapshot::{begin_replacing, replacing_snapshot};
use crate::recovery::trust::trust;
use quorate_raft::{EPOCH_LEAP_MAX, Epoch, Gap, start_of_epoch};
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
    let inspection = Inspection {
        dir: &config.dir,
        mapped_below: None,
        is_salvage: false,
        ignores_marks: false,
        topic_id: Some(config.topic_id),
        index_interval_bytes: config.index_interval_bytes,
        quorum_epoch,
        producers: config.producers,
    };
    finish_replacing(&disk, &config.dir)?;
    let directory = read_directory(&disk, &inspection)?;
    let snapshots = directory.snapshots.clone();
    let damaged = directory.damaged_snapshots.clone();
    let mut found = match trust(&disk, &inspection, &directory) {
        Some(found) => found,
        None => {
            let recovery_point = recovery_point(&disk, &inspection, &directory);
            inspect(
                &disk,
                &inspection,
                directory,
                recovery_point,
                &mut |_, _| {},
            )?
        }
    };
    check_epoch_leap(&disk, &config.dir, quorum_epoch, found.end_epoch)?;
    if let Some(identity) = found.identity {
        let replacing = replacing_snapshot(&snapshots, &found);
        if let Some(snapshot) = replacing.filter(|one| one.id.epoch <= quorum_epoch) {
            begin_replacing(&disk, &config.dir, identity, snapshot)?;
            return open_log(disk, config, quorum_epoch);
        }
        found.leftover_files.extend(damaged);
    }
    repair(disk, config, found)
}

/// Finishes replacing the log with a snapshot, if a crash interrupted the replacement.
fn finish_replacing<D: Disk>(disk: &D, dir: &Path) -> Result<(), RecoveryError> {
    let Some(start) = LogStart::read(disk, dir)?.filter(|start| start.is_replacing) else {
        return Ok(());
    };
    let names = disk.list(dir).during(Operation::List, dir)?;
    remove_clean_shutdown(disk, dir)?;
    remove_log(disk, dir, &segments_of(&names))?;
    let start = LogStart {
        is_replacing: false,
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
pub(crate) fn check_epoch_leap<D: Disk>(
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
    let has_gap = read_history(disk, dir).is_ok_and(|stored| stored.gap != Gap::Settled);
    if has_gap && start_of_epoch(quorum_epoch).is_some() {
        return Ok(());
    }
    Err(RecoveryError::EpochLeap {
        path: dir.join(QUORUM_STATE_NAME),
        quorum_epoch,
        log_epoch,
    })
}
