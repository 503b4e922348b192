//! The numbers with which a log goes on after a restore or a recovery.
//!
//! Each second has one epoch and four million offsets. A log begins with those of the present
//! second, and takes records only after it. No quorum commits four million records a second, so a
//! later restore begins after all offsets of an earlier one, without knowing it.
//!
//! The numbers are stored, so they are the same in each release. All offsets stay below 2^53, which
//! JSON and JavaScript hold exactly.

use crate::types::{Epoch, Offset, OffsetAndEpoch};

/// The start of 2026, in seconds since 1970.
const FIRST_SECOND: i64 = 1_767_225_600;

/// The epoch of that second. Explicit gaps stay below it.
const FIRST_EPOCH: i64 = 100_000_000;

/// The epoch of a second in 2079. The 347 million after it are for elections.
const LAST_EPOCH: i64 = 1_800_000_000;

/// The first offset of that second: twice the largest explicit gap.
const FIRST_CLOCK_OFFSET: i64 = 2_000_000_000_000_000;

const OFFSETS_PER_SECOND: i64 = 4_000_000;

/// A backup may be so many seconds ahead of a clock that is right.
const LEAD_MAX: i64 = 10;

/// Epochs that are left out if the clock is behind the backup. Their offsets are a trillion.
const BLIND_EPOCHS: i64 = 250_000;

/// The clock adds up to so many then. So a second restore still passes the first one, mostly.
const BLIND_PERIOD: i64 = 1_000_000;

fn epoch_at(wall_ms: i64) -> i64 {
    FIRST_EPOCH + wall_ms.div_euclid(1_000) - FIRST_SECOND
}

/// The start of a log whose first epoch follows the clock. `None`: it is no such epoch.
#[doc(hidden)]
#[must_use]
pub fn start_of_epoch(epoch: Epoch) -> Option<OffsetAndEpoch> {
    let number = i64::from(epoch.0);
    let offset = FIRST_CLOCK_OFFSET + OFFSETS_PER_SECOND * (number - FIRST_EPOCH);
    let is_of_clock = (FIRST_EPOCH..=LAST_EPOCH).contains(&number);
    is_of_clock.then_some(OffsetAndEpoch::new(Offset(offset), epoch))
}

/// Where a new log begins at this time of day, if the old one is known up to `end`.
/// `None`: too few numbers are left.
#[doc(hidden)]
#[must_use]
pub fn start_by_clock(end: OffsetAndEpoch, wall_ms: i64) -> Option<OffsetAndEpoch> {
    let seconds = (end.offset.0 - FIRST_CLOCK_OFFSET).div_euclid(OFFSETS_PER_SECOND);
    let used = (FIRST_EPOCH + seconds).max(end.epoch.0.into());
    let (used, clock) = (used.max(FIRST_EPOCH - 1), epoch_at(wall_ms));
    let epoch = if clock > used {
        clock
    } else if clock + LEAD_MAX > used {
        used + 1
    } else {
        used + BLIND_EPOCHS + wall_ms.div_euclid(1_000).rem_euclid(BLIND_PERIOD)
    };
    start_of_epoch(Epoch(epoch.try_into().ok()?))
}

/// The time until the second of this first epoch is over. 0 if the clock is far behind it.
#[doc(hidden)]
#[must_use]
pub fn ms_until_after(epoch: Epoch, wall_ms: i64) -> u64 {
    let lead = i64::from(epoch.0) - epoch_at(wall_ms);
    let is_near = start_of_epoch(epoch).is_some() && (0..=LEAD_MAX + 1).contains(&lead);
    let left_ms = (lead + 1) * 1_000 - wall_ms.rem_euclid(1_000);
    if is_near { left_ms.unsigned_abs() } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: i64 = (FIRST_SECOND + 30_000_000) * 1_000 + 400;
    const BACKUP: OffsetAndEpoch = OffsetAndEpoch {
        offset: Offset(5_000),
        epoch: Epoch(7),
    };

    #[test]
    fn later_restore_begins_after_all_that_an_earlier_one_can_have_used() {
        let first = start_by_clock(BACKUP, NOW_MS).unwrap();
        assert_eq!(first.offset, Offset(2_120_000_000_000_000));
        assert_eq!(first.epoch, Epoch(130_000_000));
        let opens_ms = NOW_MS + ms_until_after(first.epoch, NOW_MS).cast_signed();
        assert_eq!(opens_ms, NOW_MS + 600);
        for used_ms in [0, 999, 1_000, 86_400_000] {
            let second = start_by_clock(BACKUP, opens_ms + used_ms).unwrap();
            assert!(second.offset.0 > first.offset.0 + 4_000 * used_ms);
            assert!(second.epoch > first.epoch);
        }
    }

    #[test]
    fn start_is_after_the_backup_whatever_the_clock_says() {
        let restored = start_by_clock(BACKUP, NOW_MS).unwrap();
        let ahead = OffsetAndEpoch::new(Offset(restored.offset.0 + 9), Epoch(130_000_003));
        let explicit = OffsetAndEpoch::new(Offset(5_000_000_000_000_000), Epoch(500_000));
        for end in [BACKUP, restored, ahead, explicit] {
            for wall_ms in [-50_000, 0, FIRST_SECOND * 1_000, NOW_MS - 60_000, NOW_MS] {
                let start = start_by_clock(end, wall_ms).unwrap();
                assert!(start.offset > end.offset && start.epoch > end.epoch);
                assert!(ms_until_after(start.epoch, wall_ms) <= 12_000);
                let later = start_by_clock(end, wall_ms + 20_000).unwrap();
                assert!(later.offset > start.offset, "{end:?} at {wall_ms}");
            }
        }
    }

    #[test]
    fn numbers_end_before_they_overflow() {
        let last = start_of_epoch(Epoch(1_800_000_000)).unwrap();
        assert!(last.offset.0 + 200_000_000_000_000 < 1 << 53);
        assert_eq!(start_by_clock(last, NOW_MS), None);
        assert_eq!(start_by_clock(BACKUP, i64::MAX), None);
    }
}
