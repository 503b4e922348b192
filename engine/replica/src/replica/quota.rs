//! How much log there may be (`log.max.bytes`): the batches and the newest snapshot count.
//! Space that is only allocated does not, and neither do refusals and the records of groups.
//!
//! Only what clients append is refused, and only by the leader. Records that a leader itself must
//! write, and all that it sends to others, pass: a quota never stands between replicas.
//! Tombstones pass too, because only they can make a compacted log smaller, or release a lock.

use super::Replica;
use quorate_format::{Cleanup, Conditions, Decompressor};
use quorate_raft::Offset;
use quorate_storage::SnapshotInfo;

/// Tombstones may take a tenth more than the quota, and this much: the last batch that was taken
/// may have passed the quota by as much.
const TOMBSTONES_EXTRA_BYTES: u64 = 1024 * 1024;

/// On a full disk, tombstones are refused while so many bytes wait for the disk.
const TOMBSTONES_UNFLUSHED_BYTES: usize = 64 * 1024;

/// From here on there is an alarm, in percent of the quota.
const ALARM_PERCENT: u64 = 90;

/// The size of segments under the quota `max`. Only whole segments are removed, and never the
/// active one. So one segment must not hold much of the quota.
#[doc(hidden)]
#[must_use]
pub fn segment_bytes_within(max: Option<u64>, configured: u64) -> u64 {
    const SEGMENT_BYTES_MIN: u64 = 64 * 1024;
    match max {
        None | Some(0) => configured,
        Some(max) => configured.min((max / 8).max(SEGMENT_BYTES_MIN)),
    }
}

/// How the size of the log stands to its quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaLevel {
    /// Far from it, or there is none.
    Ample,
    /// At 90 % or above.
    Alarm,
    /// Used up: clients' appends are refused.
    UsedUp,
}

/// The size of the log and its quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogSize {
    /// Bytes of all batches, durable or not, and of the newest snapshot, without those of consumer
    /// groups. After a truncation it may say more than there is, by what was cut off.
    pub bytes: u64,
    /// `log.max.bytes`, if there is a quota.
    pub max: Option<u64>,
}

impl LogSize {
    /// Where it stands.
    #[must_use]
    pub fn level(&self) -> QuotaLevel {
        match self.max {
            Some(max) if self.bytes >= max => QuotaLevel::UsedUp,
            Some(_) if self.percent() >= ALARM_PERCENT => QuotaLevel::Alarm,
            _ => QuotaLevel::Ample,
        }
    }

    /// Percent of the quota that are used; 0 without one.
    #[must_use]
    pub fn percent(&self) -> u64 {
        let Some(max) = self.max else { return 0 };
        let percent = u128::from(self.bytes) * 100 / u128::from(max.max(1));
        u64::try_from(percent).unwrap_or(u64::MAX)
    }
}

impl Replica {
    /// The size of the log.
    #[must_use]
    pub fn log_size(&self) -> LogSize {
        LogSize {
            bytes: self.data_bytes_from(self.counted_from()) + self.snapshot_bytes(),
            max: self.log_bytes_max,
        }
    }

    /// Bytes of the batches on the disk, with those of groups.
    #[doc(hidden)]
    #[must_use]
    pub fn batch_bytes(&self) -> u64 {
        self.index.bytes()
    }

    /// Only its records count. No client can free the space of producers and groups.
    fn snapshot_bytes(&self) -> u64 {
        self.snapshot().map_or(0, SnapshotInfo::record_bytes)
    }

    /// Bytes of the batches from `start` on, without those of groups. It may say a little more.
    pub(super) fn data_bytes_from(&self, start: Offset) -> u64 {
        let flushed = if start <= self.index.log_start() {
            self.index.bytes()
        } else if start < self.index.flushed_end() {
            self.index.bytes_from(start)
        } else {
            0
        };
        (flushed + self.unflushed_bytes() as u64).saturating_sub(self.group_bytes_from(start))
    }

    /// The first offset that counts against the quota. The last segment goes only after further
    /// appends, so the part of it that a snapshot replaces must not hold them up.
    pub(super) fn counted_from(&self) -> Offset {
        let last = Offset(self.index.flushed_end().0 - 1);
        let is_only_segment = || self.index.segment_of(last) == Some(self.index.log_start());
        match self.log_bytes_max.is_some() && self.snapshot().is_some() && is_only_segment() {
            true => self.snapshot_start(),
            false => self.index.log_start(),
        }
    }

    /// The part of the quota that the snapshot leaves.
    pub(super) fn quota_for_batches(&self) -> Option<u64> {
        Some(self.log_bytes_max?.saturating_sub(self.snapshot_bytes()))
    }

    /// The quota, if it is used up. It is looked at before a batch, not behind it: the log may be
    /// larger by one batch.
    pub(super) fn used_up_quota(&self) -> Option<u64> {
        (self.log_bytes_max).filter(|_| self.log_size().level() == QuotaLevel::UsedUp)
    }

    /// Whether a client's batch is taken although the disk is full or the quota is used up.
    pub(super) fn frees_space(&self, batch: &[u8]) -> bool {
        let is_stuck = self.is_disk_full() && self.unflushed_bytes() >= TOMBSTONES_UNFLUSHED_BYTES;
        // Batches that the snapshot has too go only when later ones make their segment roll.
        let since = self.data_bytes_from(self.snapshot_start());
        let limit = |max: u64| max.saturating_add(max / 10 + TOMBSTONES_EXTRA_BYTES);
        let needed = self.snapshot_bytes() + since;
        (self.cleanup_policy().cleanup == Cleanup::Compact
            || self.served_conditions() == Conditions::On)
            && self.log_bytes_max.is_none_or(|max| needed < limit(max))
            && !is_stuck
            && has_only_tombstones(batch)
    }
}

fn has_only_tombstones(batch: &[u8]) -> bool {
    let mut decompressor = Decompressor::new();
    let records = decompressor.records(batch);
    records.is_ok_and(|mut records| records.all(|one| one.is_ok_and(|one| one.value.is_none())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn level(bytes: u64, max: Option<u64>) -> QuotaLevel {
        LogSize { bytes, max }.level()
    }

    #[test]
    fn the_alarm_comes_at_nine_tenths_and_the_end_at_all_of_it() {
        let max = Some(1000);
        assert_eq!(level(899, max), QuotaLevel::Ample);
        assert_eq!(level(900, max), QuotaLevel::Alarm);
        assert_eq!(level(999, max), QuotaLevel::Alarm);
        assert_eq!(level(1000, max), QuotaLevel::UsedUp);
        assert_eq!(level(5000, max), QuotaLevel::UsedUp);
        assert_eq!(level(0, Some(0)), QuotaLevel::UsedUp);
        assert_eq!(level(u64::MAX, None), QuotaLevel::Ample);
        assert_eq!(level(u64::MAX - 1, Some(u64::MAX)), QuotaLevel::Alarm);
    }
}
