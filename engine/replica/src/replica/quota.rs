//! Enforces the log quota, `log.max.bytes`.
//!
//! Batches and the newest snapshot count toward the quota. Preallocated space, rejection records
//! and consumer group records do not.
//!
//! Only the leader enforces the quota, and only on client appends, so it never blocks the leader's
//! own records or replication. Tombstones get an extra allowance, because they are the only way to
//! shrink a compacted log or release a lock.

use super::Replica;
use quorate_format::{Cleanup, ConditionSupport, Decompressor};
use quorate_raft::Offset;
use quorate_storage::SnapshotInfo;

/// Allowance for tombstones on top of 110 % of the quota. It covers the last accepted batch, which
/// may have overshot the quota by this much.
const TOMBSTONE_ALLOWANCE_BYTES: u64 = 1024 * 1024;

/// Amount of unflushed data at which even tombstones are rejected on a full disk.
const FULL_DISK_UNFLUSHED_BYTES_MAX: usize = 64 * 1024;

/// Quota usage, in percent, at which the alarm is raised.
const ALARM_PERCENT: u64 = 90;

/// Returns the segment size to use under the quota `max`. Only whole inactive segments can be
/// removed, so each must be a small fraction of the quota.
#[must_use]
pub fn segment_bytes_for_quota(max: Option<u64>, configured: u64) -> u64 {
    const SEGMENT_BYTES_MIN: u64 = 64 * 1024;
    match max {
        None | Some(0) => configured,
        Some(max) => configured.min((max / 8).max(SEGMENT_BYTES_MIN)),
    }
}

/// How close the log is to its quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaLevel {
    /// Usage is below 90 %, or there is no quota.
    Ample,
    /// At least 90 % of the quota is used.
    Alarm,
    /// The quota is exhausted, and client appends are rejected.
    UsedUp,
}

/// The size of the log and its quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogSize {
    /// The size of all batches, flushed or not, plus the newest snapshot, excluding consumer group
    /// records. It may still include recently truncated data.
    pub bytes: u64,
    /// The quota (`log.max.bytes`), if one is set.
    pub max: Option<u64>,
}

impl LogSize {
    /// Returns how close the log is to its quota.
    #[must_use]
    pub fn level(&self) -> QuotaLevel {
        match self.max {
            Some(max) if self.bytes >= max => QuotaLevel::UsedUp,
            Some(_) if self.percent() >= ALARM_PERCENT => QuotaLevel::Alarm,
            _ => QuotaLevel::Ample,
        }
    }

    /// Returns the percentage of the quota in use, or 0 if there is no quota.
    #[must_use]
    pub fn percent(&self) -> u64 {
        let Some(max) = self.max else { return 0 };
        let percent = u128::from(self.bytes) * 100 / u128::from(max.max(1));
        u64::try_from(percent).unwrap_or(u64::MAX)
    }
}

impl Replica {
    /// Returns the log's size and quota.
    #[must_use]
    pub fn log_size(&self) -> LogSize {
        LogSize {
            bytes: self.data_bytes_from_offset(self.quota_start_offset()) + self.snapshot_bytes(),
            max: self.log_bytes_max,
        }
    }

    /// Returns the size of all batches on disk, including consumer group records.
    #[must_use]
    pub fn batch_bytes_on_disk(&self) -> u64 {
        self.segment_index.bytes()
    }

    /// Returns the size of the snapshot's records. Producer and group state is excluded, because
    /// clients cannot free it.
    fn snapshot_bytes(&self) -> u64 {
        self.snapshot().map_or(0, SnapshotInfo::record_bytes)
    }

    /// Returns the size of the batches from `start` on, excluding consumer group records. May
    /// slightly overestimate.
    pub(super) fn data_bytes_from_offset(&self, start: Offset) -> u64 {
        let flushed = if start <= self.segment_index.log_start() {
            self.segment_index.bytes()
        } else if start < self.segment_index.flushed_end() {
            self.segment_index.bytes_from(start)
        } else {
            0
        };
        (flushed + self.unflushed_bytes() as u64)
            .saturating_sub(self.group_record_bytes_from_offset(start))
    }

    /// Returns the first offset that counts toward the quota.
    ///
    /// The last segment can be removed only after further appends. If it is the only one, the part
    /// covered by the snapshot is not counted, since it could block those appends forever.
    pub(super) fn quota_start_offset(&self) -> Offset {
        let last = Offset(self.segment_index.flushed_end().0 - 1);
        let is_only_segment =
            || self.segment_index.segment_of(last) == Some(self.segment_index.log_start());
        if self.log_bytes_max.is_some() && self.snapshot().is_some() && is_only_segment() {
            self.first_offset_after_snapshot()
        } else {
            self.segment_index.log_start()
        }
    }

    /// Returns the quota that remains after subtracting the snapshot.
    pub(super) fn quota_excluding_snapshot(&self) -> Option<u64> {
        Some(self.log_bytes_max?.saturating_sub(self.snapshot_bytes()))
    }

    /// Returns the quota if it is exhausted. This is checked before each append, so the log can
    /// exceed it by one batch.
    pub(super) fn quota_if_exhausted(&self) -> Option<u64> {
        (self.log_bytes_max).filter(|_| self.log_size().level() == QuotaLevel::UsedUp)
    }

    /// Returns whether `batch` consists of tombstones that may be appended despite a full disk or
    /// quota.
    pub(super) fn is_exempt_tombstone_batch(&self, batch: &[u8]) -> bool {
        let is_stuck =
            self.is_disk_full() && self.unflushed_bytes() >= FULL_DISK_UNFLUSHED_BYTES_MAX;
        // Ignore batches covered by the snapshot, since only further appends can roll and remove
        // their segment.
        let since = self.data_bytes_from_offset(self.first_offset_after_snapshot());
        let limit = |max: u64| max.saturating_add(max / 10 + TOMBSTONE_ALLOWANCE_BYTES);
        let needed = self.snapshot_bytes() + since;
        (self.cleanup_policy().cleanup == Cleanup::Compact
            || self.supported_conditions() == ConditionSupport::On)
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
    fn quota_warns_at_90_percent_and_is_exhausted_at_100() {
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
