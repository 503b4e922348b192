//! Enforces the log quota, `log.max.bytes`.
//!
//! Batches and the newest snapshot count toward the quota. Preallocated space, rejection records
//! and consumer group records do not.
//!
//! Only the leader enforces the quota, and only on client appends, so it never blocks the leader's
//! own records or replication. Tombstones get an extra allowance, because they are the only way to
//! shrink a compacted log or release a lock.
//!
//! A compacted log with expiry has a second allowance, below that of tombstones, for writing keys
//! with a TTL again. Live keys can then stay while the dead ones expire and free the quota.

use super::Replica;
use crate::key_index::batch_keys::{BatchKeys, KeyChange};
use quorate_format::{BATCH_HEADER_BYTES, BatchHeader, Cleanup, Codec, ConditionSupport};
use quorate_raft::{Mutant, Offset};
use quorate_storage::SnapshotInfo;

/// The size of an allowance on top of a tenth of the quota. It covers the last accepted batch,
/// which may have overshot the previous limit by this much.
const ALLOWANCE_BYTES_MIN: u64 = 1024 * 1024;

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

impl QuotaLevel {
    /// Returns how close `used` is to `max`, if there is such a limit.
    #[must_use]
    pub fn of(used: u64, max: Option<u64>) -> Self {
        let is_near = |max| u128::from(used) * 100 >= u128::from(max) * u128::from(ALARM_PERCENT);
        match max {
            Some(max) if used >= max => Self::UsedUp,
            Some(max) if is_near(max) => Self::Alarm,
            _ => Self::Ample,
        }
    }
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
        QuotaLevel::of(self.bytes, self.max)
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

    /// Returns whether the log is below its quota plus `count` allowances.
    fn is_within_allowances(&self, count: u64) -> bool {
        // Ignore batches covered by the snapshot, since only further appends can roll and remove
        // their segment.
        let since = self.data_bytes_from_offset(self.first_offset_after_snapshot());
        let limit = |max: u64| max.saturating_add(count * (max / 10 + ALLOWANCE_BYTES_MIN));
        (self.log_bytes_max).is_none_or(|max| self.snapshot_bytes() + since < limit(max))
    }

    fn has_allowance_for_rewrites(&self) -> bool {
        self.cleanup_policy().cleanup == Cleanup::Compact
            && self.expiry_start().is_some()
            && !self.raft.has_planted_bug(Mutant::QuotaStopsTtls)
    }

    /// Returns whether keys with a TTL may be written again although the quota is used up.
    pub(super) fn has_room_for_rewrites(&self) -> bool {
        self.has_allowance_for_rewrites() && self.is_within_allowances(1)
    }

    /// Returns whether `batch` may be appended despite a full quota, because each of its records
    /// deletes a key or replaces a value that has a TTL. `hashed` has the keys that a worker has
    /// hashed.
    #[cold]
    pub(super) fn is_exempt_rewrite(&self, batch: &[u8], hashed: Option<&BatchKeys>) -> bool {
        let has_room = self.has_room_for_rewrites()
            && !self.lacks_disk_space()
            && batch.len() as u64 <= ALLOWANCE_BYTES_MIN;
        let index = self.up_to_date_key_index().filter(|_| has_room);
        let (Some(index), Ok(header)) = (index, BatchHeader::parse(batch)) else {
            return false;
        };
        let mut parsed = BatchKeys::default();
        if header.codec() == Codec::None {
            let (hasher, plain) = (
                self.derived.key_indexer.hasher,
                &batch[BATCH_HEADER_BYTES..],
            );
            // A malformed record leaves too few keys.
            let _ = parsed.parse_records(hasher, &header, plain, None);
        }
        let changes = &hashed.unwrap_or(&parsed).key_changes;
        let is_exempt = |change: &KeyChange| {
            let has_ttl = |offset| index.expiring.contains(offset);
            !change.has_value || index.get(change.key).is_some_and(has_ttl)
        };
        changes.len() == header.count.unsigned_abs() as usize && changes.iter().all(is_exempt)
    }

    /// Returns whether a batch of tombstones may be appended despite a full disk or quota.
    pub(super) fn has_allowance_for_tombstones(&self) -> bool {
        let is_stuck =
            self.is_disk_full() && self.unflushed_bytes() >= FULL_DISK_UNFLUSHED_BYTES_MAX;
        let allowances = 1 + u64::from(self.has_allowance_for_rewrites());
        (self.cleanup_policy().cleanup == Cleanup::Compact
            || self.supported_conditions() == ConditionSupport::On)
            && self.is_within_allowances(allowances)
            && !is_stuck
    }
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
