//! The start of a log that follows a lost one, after a restore or `quorate recover`.
//!
//! The old records keep their offsets, in one snapshot. That snapshot ends a gap after them, so the
//! new log uses no offset and no epoch of the lost one. A consumer that was ahead then stands in
//! the gap, and its next Fetch returns the first new record.
//!
//! Raising only the epoch would not be enough, because many consumers store nothing but an offset.
//! Keeping the gap inside the snapshot means that segments never have to contain one.

use crate::disk::Disk;
use crate::error::{Context, Operation, StorageError};
use crate::log::history_file::reset_history_id;
use crate::log::log_start::LogStart;
use crate::log::state_file::{
    LOG_IDENTITY_FILE_NAME, create_log_format_file, write_quorum_state,
    write_quorum_state_without_voters,
};
use quorate_format::wall_clock::unix_ms;
use quorate_raft::{
    ElectionState, Epoch, NodeId, Offset, OffsetAndEpoch, RestoreGapState,
    ms_until_clock_passes_epoch, restore_position_from_clock,
};
use std::path::Path;
use std::time::Duration;

/// The default number of offsets to skip after a restore, so that the offsets of lost records are
/// not reused. It equals 11 days of writes at a million records per second.
pub const OFFSET_GAP: i64 = 1_000_000_000_000;

/// The number of epochs skipped after a restore. Kafka clients ignore a leader with an older epoch
/// than they have seen.
const RESTORE_EPOCH_GAP: i32 = 100_000;

/// The maximum number of epochs skipped after a restore, as a multiple of `RESTORE_EPOCH_GAP`.
/// Peers would treat a larger jump as corruption.
const EPOCH_GAP_MULTIPLIER_MAX: i64 = 128;

/// The rule for how many offsets to skip after a restore. Skipping ensures that new records do not
/// reuse the offsets of records that were lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GapRule {
    /// Skip this many offsets.
    Offsets(i64),
    /// Derive the new offset and epoch from the wall clock.
    Clock {
        /// The time, in ms since 1970.
        wall_ms: i64,
    },
}

impl GapRule {
    /// Returns a rule that skips exactly `offsets` offsets or, for `None`, a rule based on this
    /// host's clock.
    #[must_use]
    pub fn fixed_or_clock_based(offsets: Option<i64>) -> Self {
        offsets.map_or_else(|| Self::Clock { wall_ms: unix_ms() }, Self::Offsets)
    }

    /// Returns the start of the new log after an old log that ends at `end`, or `None` if offsets
    /// or epochs would run out.
    #[must_use]
    pub fn new_log_start(self, end: OffsetAndEpoch) -> Option<OffsetAndEpoch> {
        match self {
            Self::Offsets(offsets) => log_start_after_gap(end, offsets),
            Self::Clock { wall_ms } => restore_position_from_clock(end, wall_ms),
        }
    }

    /// Sleeps until a log start derived from the clock would be later than `start`, usually for
    /// under a second. Returns immediately if this rule does not use the clock.
    #[allow(clippy::disallowed_methods)] // a command that runs offline
    pub fn wait_for_clock_to_pass_start(self, start: OffsetAndEpoch) {
        if let Self::Clock { .. } = self {
            let left_ms = ms_until_clock_passes_epoch(start.epoch, unix_ms());
            std::thread::sleep(Duration::from_millis(left_ms));
        }
    }
}

fn log_start_after_gap(end: OffsetAndEpoch, offset_gap: i64) -> Option<OffsetAndEpoch> {
    let offset = end.offset.0.checked_add(offset_gap)?;
    // A second restore of one backup has a larger gap. It must pass the first one's epochs too.
    let gaps = (offset_gap / OFFSET_GAP).clamp(1, EPOCH_GAP_MULTIPLIER_MAX);
    let epoch = end
        .epoch
        .0
        .checked_add(RESTORE_EPOCH_GAP * i32::try_from(gaps).ok()?)?;
    let fits = offset_gap >= 0 && offset < i64::MAX / 4 && epoch < i32::MAX - RESTORE_EPOCH_GAP;
    fits.then_some(OffsetAndEpoch::new(Offset(offset), Epoch(epoch)))
}

/// The parameters for starting a new log from a snapshot.
pub(super) struct NewLogParams<'a> {
    /// The ID of the initial snapshot.
    pub(super) snapshot_id: OffsetAndEpoch,
    /// An ID for the data that the log starts from. Only logs with the same origin can be replicas
    /// of each other.
    pub(super) origin_id: u64,
    pub(super) offset_gap: RestoreGapState,
    /// The static voter list, or `None` if the snapshot contains the voter set.
    pub(super) static_voters: Option<&'a [NodeId]>,
    /// The log version that the records of the snapshot need.
    pub(super) log_version: u8,
}

/// Writes the state files that make a snapshot in `dir` the start of a new log.
pub(super) fn write_new_log_state_files<D: Disk>(
    disk: &D,
    dir: &Path,
    beginning: &NewLogParams<'_>,
) -> Result<(), StorageError> {
    let NewLogParams {
        snapshot_id: at,
        static_voters,
        ..
    } = *beginning;
    // The first start makes the segments, as after a snapshot that replaced the log.
    let start = LogStart {
        offset_and_epoch: at,
        is_snapshot_replacing_log: true,
    };
    start.write(disk, dir)?;
    reset_history_id(
        disk,
        dir,
        beginning.origin_id,
        at.epoch,
        beginning.offset_gap,
    )?;
    let election = ElectionState {
        epoch: at.epoch,
        ..ElectionState::default()
    };
    let written = match static_voters {
        None => write_quorum_state_without_voters(disk, dir, &election),
        Some(ids) => write_quorum_state(disk, dir, &election, ids),
    };
    written.during(Operation::WriteStateFile, dir)?;
    create_log_format_file(disk, dir, static_voters.is_none(), beginning.log_version)
        .during(Operation::WriteStateFile, &dir.join(LOG_IDENTITY_FILE_NAME))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubled_offset_gap_skips_twice_as_many_epochs() {
        let epoch =
            |gap| log_start_after_gap(OffsetAndEpoch::default(), gap).map(|start| start.epoch.0);
        assert_eq!([epoch(0), epoch(OFFSET_GAP)], [Some(100_000); 2]);
        assert_eq!(epoch(2 * OFFSET_GAP), Some(200_000));
        assert_eq!(epoch(1_000 * OFFSET_GAP), Some(12_800_000));
    }
}
