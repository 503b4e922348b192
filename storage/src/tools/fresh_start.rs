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
use crate::log::history_file::begin_history_on;
use crate::log::log_start::LogStart;
use crate::log::state_file::{
    LOG_IDENTITY_NAME, begin_log_format, write_quorum_state, write_quorum_state_without_voters,
};
use quorate_raft::{
    ElectionState, Epoch, Gap, NodeId, Offset, OffsetAndEpoch, ms_until_after, start_by_clock,
};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The default number of offsets to skip after a restore, so that the offsets of lost records are
/// not reused. It equals 11 days of writes at a million records per second.
#[doc(hidden)]
pub const OFFSET_GAP: i64 = 1_000_000_000_000;

/// The number of epochs skipped after a restore. Kafka clients ignore a leader with an older epoch
/// than they have seen.
const EPOCH_GAP: i32 = 100_000;

/// The maximum number of epochs skipped after a restore, as a multiple of `EPOCH_GAP`. Peers would
/// treat a larger jump as corruption.
const GAPS_MAX: i64 = 128;

/// The rule for how many offsets to skip after a restore. Skipping ensures that new records do not
/// reuse the offsets of records that were lost.
#[doc(hidden)]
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
    pub fn or_clock(offsets: Option<i64>) -> Self {
        offsets.map_or_else(|| Self::Clock { wall_ms: wall_ms() }, Self::Offsets)
    }

    /// Returns the start of the new log after an old log that ends at `end`, or `None` if offsets
    /// or epochs would run out.
    #[must_use]
    pub fn start_after(self, end: OffsetAndEpoch) -> Option<OffsetAndEpoch> {
        match self {
            Self::Offsets(offsets) => after_gap(end, offsets),
            Self::Clock { wall_ms } => start_by_clock(end, wall_ms),
        }
    }

    /// Sleeps until a log start derived from the clock would be later than `start`, usually for
    /// under a second. Returns immediately if this rule does not use the clock.
    #[allow(clippy::disallowed_methods)] // a command that runs offline
    pub fn wait_until_after(self, start: OffsetAndEpoch) {
        if let Self::Clock { .. } = self {
            let left_ms = ms_until_after(start.epoch, wall_ms());
            std::thread::sleep(Duration::from_millis(left_ms));
        }
    }
}

#[allow(clippy::disallowed_methods)] // no loop runs yet
fn wall_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_millis().try_into().unwrap_or(i64::MAX))
}

fn after_gap(end: OffsetAndEpoch, offset_gap: i64) -> Option<OffsetAndEpoch> {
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

/// The parameters for starting a new log from a snapshot.
pub(super) struct NewLogParams<'a> {
    /// The ID of the initial snapshot.
    pub(super) at: OffsetAndEpoch,
    /// An ID for the data that the log starts from. Only logs with the same origin can be replicas
    /// of each other.
    pub(super) origin: u64,
    pub(super) gap: Gap,
    /// The static voter list, or `None` if the snapshot contains the voter set.
    pub(super) static_voters: Option<&'a [NodeId]>,
    /// The log version that the records of the snapshot need.
    pub(super) version: u8,
}

/// Writes the state files that make a snapshot in `dir` the start of a new log.
pub(super) fn begin_log<D: Disk>(
    disk: &D,
    dir: &Path,
    beginning: &NewLogParams<'_>,
) -> Result<(), StorageError> {
    let NewLogParams {
        at, static_voters, ..
    } = *beginning;
    // The first start makes the segments, as after a snapshot that replaced the log.
    let start = LogStart {
        at,
        is_replacing: true,
    };
    start.write(disk, dir)?;
    begin_history_on(disk, dir, beginning.origin, at.epoch, beginning.gap)?;
    let election = ElectionState {
        epoch: at.epoch,
        ..ElectionState::default()
    };
    let written = match static_voters {
        None => write_quorum_state_without_voters(disk, dir, &election),
        Some(ids) => write_quorum_state(disk, dir, &election, ids),
    };
    written.during(Operation::WriteStateFile, dir)?;
    begin_log_format(disk, dir, static_voters.is_none(), beginning.version)
        .during(Operation::WriteStateFile, &dir.join(LOG_IDENTITY_NAME))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubled_offset_gap_skips_twice_as_many_epochs() {
        let epoch = |gap| after_gap(OffsetAndEpoch::default(), gap).map(|start| start.epoch.0);
        assert_eq!([epoch(0), epoch(OFFSET_GAP)], [Some(100_000); 2]);
        assert_eq!(epoch(2 * OFFSET_GAP), Some(200_000));
        assert_eq!(epoch(1_000 * OFFSET_GAP), Some(12_800_000));
    }
}
