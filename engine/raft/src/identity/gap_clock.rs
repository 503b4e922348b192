//! Derives from the wall clock the offset and epoch at which a log continues after a restore or
//! recovery.
//!
//! Each second maps to one epoch and four million offsets. A log starts at the values of the
//! current second, and accepts records only after that second. No quorum commits four million
//! records per second, so a later restore starts beyond all offsets of an earlier one without
//! knowing about it.
//!
//! The values are persisted, so the mapping must never change. All offsets stay below 2^53, which
//! JSON and JavaScript represent exactly.

use quorate_types::{Epoch, Offset, OffsetAndEpoch};

/// The start of 2026, in seconds since 1970.
const CLOCK_ORIGIN_UNIX_S: i64 = 1_767_225_600;

/// The epoch at which a log starts if it is restored at the start of 2026. Each later second adds
/// one. Restores with an explicit `--offset-gap` use lower epochs.
const CLOCK_DERIVED_EPOCH_MIN: i64 = 100_000_000;

/// The last [clock-derived epoch](crate#clock-derived-epoch), reached in 2079. The remaining 347
/// million epochs are reserved for elections.
const CLOCK_DERIVED_EPOCH_MAX: i64 = 1_800_000_000;

/// The offset at which a log starts if it is restored at the start of 2026. This is twice the
/// largest allowed `--offset-gap`.
const CLOCK_DERIVED_OFFSET_MIN: i64 = 2_000_000_000_000_000;

const RESERVED_OFFSETS_PER_SECOND: i64 = 4_000_000;

/// The number of seconds by which the time implied by a backup's last epoch and offset may be ahead
/// of the wall clock before the clock is considered wrong.
const BACKUP_CLOCK_SKEW_S_MAX: i64 = 10;

/// The number of epochs that a restore skips if the wall clock is behind the time implied by the
/// backup's last epoch and offset. This equals a trillion offsets.
const FALLBACK_EPOCH_GAP: i64 = 250_000;

/// The bound on the extra epochs that a restore skips if the wall clock is behind the time implied
/// by the backup. The extra number is the clock's seconds modulo this value, so that a second
/// restore usually still starts after the first.
const FALLBACK_EXTRA_EPOCHS_MAX: i64 = 1_000_000;

fn epoch_from_wall_clock(wall_ms: i64) -> i64 {
    CLOCK_DERIVED_EPOCH_MIN + wall_ms.div_euclid(1_000) - CLOCK_ORIGIN_UNIX_S
}

/// Returns the log start position for a [clock-derived epoch](crate#clock-derived-epoch), or `None`
/// if the epoch is outside the clock-derived range.
#[must_use]
pub fn restore_position_from_epoch(epoch: Epoch) -> Option<OffsetAndEpoch> {
    let number = i64::from(epoch.0);
    let offset =
        CLOCK_DERIVED_OFFSET_MIN + RESERVED_OFFSETS_PER_SECOND * (number - CLOCK_DERIVED_EPOCH_MIN);
    let is_of_clock = (CLOCK_DERIVED_EPOCH_MIN..=CLOCK_DERIVED_EPOCH_MAX).contains(&number);
    is_of_clock.then_some(OffsetAndEpoch::new(Offset(offset), epoch))
}

/// Returns the start position for a log restored at time `wall_ms` from a backup that ends at
/// `end`. Returns `None` if the offsets or epochs are exhausted.
#[must_use]
pub fn restore_position_from_clock(end: OffsetAndEpoch, wall_ms: i64) -> Option<OffsetAndEpoch> {
    let seconds = (end.offset.0 - CLOCK_DERIVED_OFFSET_MIN).div_euclid(RESERVED_OFFSETS_PER_SECOND);
    let used = (CLOCK_DERIVED_EPOCH_MIN + seconds).max(end.epoch.0.into());
    let used = used.max(CLOCK_DERIVED_EPOCH_MIN - 1);
    let clock = epoch_from_wall_clock(wall_ms);
    let epoch = if clock > used {
        clock
    } else if clock + BACKUP_CLOCK_SKEW_S_MAX > used {
        used + 1
    } else {
        used + FALLBACK_EPOCH_GAP
            + wall_ms
                .div_euclid(1_000)
                .rem_euclid(FALLBACK_EXTRA_EPOCHS_MAX)
    };
    restore_position_from_epoch(Epoch(epoch.try_into().ok()?))
}

/// Returns the time in ms until the [wall-clock second](crate#clock-derived-epoch) that corresponds
/// to `epoch` is over, or 0 if the clock is far behind that second.
#[must_use]
pub fn ms_until_clock_passes_epoch(epoch: Epoch, wall_ms: i64) -> u64 {
    let lead = i64::from(epoch.0) - epoch_from_wall_clock(wall_ms);
    let is_near = restore_position_from_epoch(epoch).is_some()
        && (0..=BACKUP_CLOCK_SKEW_S_MAX + 1).contains(&lead);
    let left_ms = (lead + 1) * 1_000 - wall_ms.rem_euclid(1_000);
    if is_near { left_ms.unsigned_abs() } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: i64 = (CLOCK_ORIGIN_UNIX_S + 30_000_000) * 1_000 + 400;
    const BACKUP: OffsetAndEpoch = OffsetAndEpoch {
        offset: Offset(5_000),
        epoch: Epoch(7),
    };

    #[test]
    fn later_restore_starts_above_all_offsets_an_earlier_restore_could_have_used() {
        let first = restore_position_from_clock(BACKUP, NOW_MS).unwrap();
        assert_eq!(first.offset, Offset(2_120_000_000_000_000));
        assert_eq!(first.epoch, Epoch(130_000_000));
        let opens_ms = NOW_MS + ms_until_clock_passes_epoch(first.epoch, NOW_MS).cast_signed();
        assert_eq!(opens_ms, NOW_MS + 600);
        for used_ms in [0, 999, 1_000, 86_400_000] {
            let second = restore_position_from_clock(BACKUP, opens_ms + used_ms).unwrap();
            assert!(second.offset.0 > first.offset.0 + 4_000 * used_ms);
            assert!(second.epoch > first.epoch);
        }
    }

    #[test]
    fn restored_log_starts_after_the_backup_regardless_of_the_clock() {
        let restored = restore_position_from_clock(BACKUP, NOW_MS).unwrap();
        let ahead = OffsetAndEpoch::new(Offset(restored.offset.0 + 9), Epoch(130_000_003));
        let explicit = OffsetAndEpoch::new(Offset(5_000_000_000_000_000), Epoch(500_000));
        for end in [BACKUP, restored, ahead, explicit] {
            for wall_ms in [
                -50_000,
                0,
                CLOCK_ORIGIN_UNIX_S * 1_000,
                NOW_MS - 60_000,
                NOW_MS,
            ] {
                let start = restore_position_from_clock(end, wall_ms).unwrap();
                assert!(start.offset > end.offset && start.epoch > end.epoch);
                assert!(ms_until_clock_passes_epoch(start.epoch, wall_ms) <= 12_000);
                let later = restore_position_from_clock(end, wall_ms + 20_000).unwrap();
                assert!(later.offset > start.offset, "{end:?} at {wall_ms}");
            }
        }
    }

    #[test]
    fn clock_derived_offsets_and_epochs_do_not_overflow() {
        let last = restore_position_from_epoch(Epoch(1_800_000_000)).unwrap();
        assert!(last.offset.0 + 200_000_000_000_000 < 1 << 53);
        assert_eq!(restore_position_from_clock(last, NOW_MS), None);
        assert_eq!(restore_position_from_clock(BACKUP, i64::MAX), None);
    }
}
