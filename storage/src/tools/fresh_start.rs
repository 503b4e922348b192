//! The start of a log that follows a lost one, after a restore or `quorate recover`.
//!
//! The old records keep their offsets, in one snapshot. That snapshot ends a gap after them, so the
//! new log uses no offset and no epoch of the lost one. A consumer that was ahead then stands in
//! the gap, and its next Fetch returns the first new record.

use crate::disk::file_disk::FileDisk;
use crate::error::{Context, Operation, StorageError};
use crate::log::history_file::begin_history;
use crate::log::log_start::LogStart;
use crate::log::state_file::{
    LOG_IDENTITY_NAME, begin_log_format, write_quorum_state, write_quorum_state_without_voters,
};
use quorate_raft::{ElectionState, Epoch, NodeId, Offset, OffsetAndEpoch};
use std::path::Path;

/// Offsets that are left out by default. A million records a second use them up in 11 days.
#[doc(hidden)]
pub const OFFSET_GAP: i64 = 1_000_000_000_000;

/// Epochs that are left out. Kafka's clients ignore a leader whose epoch is below one they know.
const EPOCH_GAP: i32 = 100_000;

/// More gaps of epochs would be a leap that peers take for damage.
const GAPS_MAX: i64 = 128;

/// Where the new log begins if the old one is known up to `end`. `None`: too few numbers are left.
#[doc(hidden)]
#[must_use]
pub fn after_gap(end: OffsetAndEpoch, offset_gap: i64) -> Option<OffsetAndEpoch> {
    let offset = end.offset.0.checked_add(offset_gap)?;
    // A second restore of one backup has a larger gap. It must pass the first one's epochs too.
    let gaps = (offset_gap / OFFSET_GAP).clamp(1, GAPS_MAX);
    let epoch = end
        .epoch
        .0
        .checked_add(EPOCH_GAP * i32::try_from(gaps).ok()?)?;
    let fits = offset_gap >= 0 && offset < i64::MAX / 4 && epoch < i32::MAX - EPOCH_GAP;
    fits.then_some(OffsetAndEpoch::new(Offset(offset), Epoch(epoch)))
}

/// Makes the snapshot `at` in `dir` the start of a log and of a history. Logs with the same
/// `origin` share that history. `fixed`: the configured voters, unless the snapshot names them.
pub(super) fn begin_log(
    dir: &Path,
    at: OffsetAndEpoch,
    origin: u64,
    fixed: Option<&[NodeId]>,
    has_conditions: bool,
) -> Result<(), StorageError> {
    // The first start makes the segments, as after a snapshot that replaced the log.
    let start = LogStart {
        at,
        is_replacing: true,
    };
    start.write(&FileDisk, dir)?;
    begin_history(dir, origin, at.epoch)?;
    let election = ElectionState {
        epoch: at.epoch,
        ..ElectionState::default()
    };
    let written = match fixed {
        None => write_quorum_state_without_voters(&FileDisk, dir, &election),
        Some(ids) => write_quorum_state(&FileDisk, dir, &election, ids),
    };
    written.during(Operation::WriteStateFile, dir)?;
    begin_log_format(&FileDisk, dir, fixed.is_none(), has_conditions)
        .during(Operation::WriteStateFile, &dir.join(LOG_IDENTITY_NAME))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubled_gap_leaves_out_twice_as_many_epochs() {
        let epoch = |gap| after_gap(OffsetAndEpoch::default(), gap).map(|start| start.epoch.0);
        assert_eq!([epoch(0), epoch(OFFSET_GAP)], [Some(100_000); 2]);
        assert_eq!(epoch(2 * OFFSET_GAP), Some(200_000));
        assert_eq!(epoch(1_000 * OFFSET_GAP), Some(12_800_000));
    }
}
