//! Retention: decides which records and tombstones a snapshot drops.
//!
//! In a quorum, the leader supplies both cutoff offsets. Without them the plan uses local snapshot
//! and segment times, which is correct only for an unreplicated log.

use crate::disk::{Disk, DiskFile, OpenMode, none_if_not_found, read_full};
use crate::error::{Context, Operation, StorageError};
use crate::log::ages::RecordAges;
use crate::segment::{SegmentFile, segment_path};
use crate::snapshot::info::SnapshotInfo;
use crate::snapshot::make::SnapshotPlan;
use quorate_raft::{Mutant, Offset};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// The maximum number of earlier snapshots listed in a header.
const EARLIER_SNAPSHOTS_MAX: usize = 1000;

impl SnapshotPlan {
    /// Expires the records before `end` regardless of timestamps, under the `delete` policy.
    #[must_use]
    pub fn with_expired_end_offset(mut self, end: Offset) -> Self {
        self.expired_end_offset = end.min(self.committed_end_offset);
        self
    }

    /// Limits tombstone removal to offsets before `end`, under the `compact` policy.
    #[must_use]
    pub fn with_tombstone_removal_limit(mut self, end: Offset) -> Self {
        self.tombstone_removal_limit = Some(end);
        self
    }

    /// Makes the job persist the record ages before it builds the snapshot.
    #[must_use]
    pub fn with_record_ages(mut self, ages: RecordAges) -> Self {
        self.record_ages = Some(ages);
        self
    }

    /// Returns a flag that, when set, cancels the job with
    /// [`Stopped`](crate::SnapshotError::Stopped).
    #[must_use]
    pub fn cancel_flag(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.cancel_flag)
    }

    /// Returns the end offsets and creation times of past snapshots and of the new one, which ends
    /// at `end`. Among the entries older than `delete.retention.ms`, only the newest is kept.
    pub(super) fn snapshot_creation_times(&self, end: Offset) -> Vec<(Offset, i64)> {
        let known = self
            .previous_snapshot
            .iter()
            .flat_map(|previous| &previous.snapshot_creation_times);
        let mut earlier: Vec<(Offset, i64)> = known.copied().collect();
        earlier.push((end, self.now_ms));
        let is_old = |(_, made_ms): &(Offset, i64)| self.is_past_tombstone_retention(*made_ms);
        let old = earlier.iter().rposition(is_old).unwrap_or(0);
        earlier.drain(..old);
        if earlier.len() > EARLIER_SNAPSHOTS_MAX {
            // Keep the later entry of each pair, which can only lengthen retention.
            let mut number = earlier.len();
            earlier.retain(|_| {
                number -= 1;
                number.is_multiple_of(2)
            });
        }
        earlier
    }

    fn is_past_tombstone_retention(&self, made_ms: i64) -> bool {
        made_ms.saturating_add(self.cleanup_policy.delete_retention_ms) <= self.now_ms
    }

    /// Returns the offset below which tombstones have expired.
    pub(super) fn expired_tombstones_end_offset(&self) -> Offset {
        if self.has_planted_bug(Mutant::DeletionsForgotten) {
            return Offset(i64::MAX);
        }
        self.tombstone_removal_limit.unwrap_or_else(|| {
            let earlier = self
                .previous_snapshot
                .iter()
                .flat_map(|previous| &previous.snapshot_creation_times);
            let old = earlier.filter(|(_, made_ms)| self.is_past_tombstone_retention(*made_ms));
            old.map(|(end, _)| *end).max().unwrap_or_default()
        })
    }

    /// Returns the offset below which records expire regardless of timestamps, because they exceed
    /// `retention.bytes` or the leader has held them for `retention.ms`.
    pub(super) fn forced_expiry_end_offset(&self) -> Offset {
        let mut end = self.expired_end_offset;
        let mut bytes = self.segment_index.size_lower_bound();
        let limit = u64::try_from(self.cleanup_policy.retention_bytes).unwrap_or(u64::MAX);
        for (_, next, segment_bytes) in self.segment_index.inactive_segments() {
            bytes = bytes.saturating_sub(segment_bytes);
            if next > self.committed_end_offset || bytes < limit {
                break;
            }
            end = end.max(next);
        }
        end
    }

    /// Returns the new log start under all retention rules, including segment timestamps.
    pub(super) fn log_start_after_retention<D: Disk>(
        &self,
        disk: &D,
    ) -> Result<Offset, StorageError> {
        let mut start = self
            .forced_expiry_end_offset()
            .max(self.segment_index.log_start());
        if self.cleanup_policy.retention_ms < 0 {
            return Ok(start);
        }
        let oldest_ms = self.now_ms.saturating_sub(self.cleanup_policy.retention_ms);
        // The records of the snapshot lie before all segments, so they would go with the first one.
        let stays = |previous: &SnapshotInfo| {
            let newest_ms = previous.time_index.last().map(|(_, newest_ms)| *newest_ms);
            let is_old = newest_ms.is_some_and(|ms| (0..oldest_ms).contains(&ms));
            previous.has_records() && !is_old && start <= previous.id.offset
        };
        if self.previous_snapshot.as_ref().is_some_and(stays) {
            return Ok(start);
        }
        for (base, next, _) in self.segment_index.inactive_segments() {
            if next <= start {
                continue;
            }
            let is_old = |newest: i64| newest < oldest_ms && next <= self.committed_end_offset;
            if !segment_max_timestamp(disk, self.segment_index.dir(), base)?.is_some_and(is_old) {
                break;
            }
            start = next;
        }
        Ok(start)
    }
}

/// Returns the largest timestamp of a finished segment, in ms. `None` if its index is not written
/// yet.
fn segment_max_timestamp<D: Disk>(
    disk: &D,
    dir: &Path,
    base: Offset,
) -> Result<Option<i64>, StorageError> {
    /// The size of a `.timeindex` entry.
    const ENTRY_BYTES: u64 = 12;
    let path = segment_path(dir, base, SegmentFile::TimeIndex);
    let file =
        none_if_not_found(disk.open(&path, OpenMode::Read)).during(Operation::Open, &path)?;
    let Some(file) = file else {
        return Ok(None);
    };
    let bytes = file.len().during(Operation::Read, &path)?;
    let Some(last) = (bytes / ENTRY_BYTES).checked_sub(1) else {
        return Ok(None);
    };
    let mut time = [0; 8];
    let read = read_full(&file, &mut time, last * ENTRY_BYTES).during(Operation::Read, &path)?;
    Ok((read == time.len()).then(|| i64::from_be_bytes(time)))
}
