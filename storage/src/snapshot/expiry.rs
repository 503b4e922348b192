//! Retention: decides which records and tombstones a snapshot drops.
//!
//! In a quorum, the leader supplies both cutoff offsets. Without them the plan uses local snapshot
//! and segment times, which is correct only for an unreplicated log.

use crate::disk::{Disk, DiskFile, OpenMode, none_if_not_found, read_full};
use crate::error::{Context, Operation, StorageError};
use crate::log::ages::Ages;
use crate::segment::{SegmentFile, segment_path};
use crate::snapshot::info::SnapshotInfo;
use crate::snapshot::make::SnapshotPlan;
use crate::snapshot::mutant::SnapshotMutant;
use quorate_raft::Offset;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// The maximum number of earlier snapshots listed in a header.
const EARLIER_SNAPSHOTS_MAX: usize = 1000;

impl SnapshotPlan {
    /// Expires the records before `end` regardless of timestamps, under the `delete` policy.
    #[doc(hidden)]
    #[must_use]
    pub fn with_expired_end(mut self, end: Offset) -> Self {
        self.expired_end = end.min(self.committed);
        self
    }

    /// Limits tombstone removal to offsets before `end`, under the `compact` policy.
    #[doc(hidden)]
    #[must_use]
    pub fn with_tombstones_end(mut self, end: Offset) -> Self {
        self.tombstones_end = Some(end);
        self
    }

    /// Makes the job persist the record ages before it builds the snapshot.
    #[doc(hidden)]
    #[must_use]
    pub fn storing(mut self, ages: Ages) -> Self {
        self.ages = Some(ages);
        self
    }

    /// Returns a flag that, when set, cancels the job with
    /// [`Stopped`](crate::SnapshotError::Stopped).
    #[doc(hidden)]
    #[must_use]
    pub fn stop_switch(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.stop)
    }

    /// Returns the end offsets and creation times of past snapshots and of the new one, which ends
    /// at `end`. Among the entries older than `delete.retention.ms`, only the newest is kept.
    pub(super) fn snapshot_times(&self, end: Offset) -> Vec<(Offset, i64)> {
        let known = self.previous.iter().flat_map(|previous| &previous.earlier);
        let mut earlier: Vec<(Offset, i64)> = known.copied().collect();
        earlier.push((end, self.now_ms));
        let is_old = |(_, made_ms): &(Offset, i64)| self.has_expired(*made_ms);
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

    fn has_expired(&self, made_ms: i64) -> bool {
        made_ms.saturating_add(self.policy.delete_retention_ms) <= self.now_ms
    }

    /// Returns the offset below which tombstones have expired.
    pub(super) fn tombstones_end(&self) -> Offset {
        if self.is_mutant(SnapshotMutant::DeletionsForgotten) {
            return Offset(i64::MAX);
        }
        self.tombstones_end.unwrap_or_else(|| {
            let earlier = self.previous.iter().flat_map(|previous| &previous.earlier);
            let old = earlier.filter(|(_, made_ms)| self.has_expired(*made_ms));
            old.map(|(end, _)| *end).max().unwrap_or_default()
        })
    }

    /// Returns the offset below which records expire regardless of timestamps, because they exceed
    /// `retention.bytes` or the leader has held them for `retention.ms`.
    pub(super) fn surplus_end(&self) -> Offset {
        let mut end = self.expired_end;
        let mut bytes = self.index.size_lower_bound();
        let limit = u64::try_from(self.policy.retention_bytes).unwrap_or(u64::MAX);
        for (_, next, segment_bytes) in self.index.inactive_segments() {
            bytes = bytes.saturating_sub(segment_bytes);
            if next > self.committed || bytes < limit {
                break;
            }
            end = end.max(next);
        }
        end
    }

    /// Returns the new log start under all retention rules, including segment timestamps.
    pub(super) fn retained_from<D: Disk>(&self, disk: &D) -> Result<Offset, StorageError> {
        let mut start = self.surplus_end().max(self.index.log_start());
        if self.policy.retention_ms < 0 {
            return Ok(start);
        }
        let oldest_ms = self.now_ms.saturating_sub(self.policy.retention_ms);
        // The records of the snapshot lie before all segments, so they would go with the first one.
        let stays = |previous: &SnapshotInfo| {
            let newest_ms = previous.times.last().map(|(_, newest_ms)| *newest_ms);
            let is_old = newest_ms.is_some_and(|ms| (0..oldest_ms).contains(&ms));
            previous.has_records() && !is_old && start <= previous.id.offset
        };
        if self.previous.as_ref().is_some_and(stays) {
            return Ok(start);
        }
        for (base, next, _) in self.index.inactive_segments() {
            if next <= start {
                continue;
            }
            let is_old = |newest: i64| newest < oldest_ms && next <= self.committed;
            if !newest_time(disk, self.index.dir(), base)?.is_some_and(is_old) {
                break;
            }
            start = next;
        }
        Ok(start)
    }
}

/// Returns the largest timestamp of a finished segment, in ms. `None` if its index is not written
/// yet.
fn newest_time<D: Disk>(disk: &D, dir: &Path, base: Offset) -> Result<Option<i64>, StorageError> {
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
