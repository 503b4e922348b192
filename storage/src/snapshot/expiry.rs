//! The records and tombstones that a snapshot leaves out for their age or the size of the log.
//!
//! A member of a quorum gets both limits from its leader. A plan without them goes by the times of
//! its own snapshots and segments, which is right only for a log without other replicas.

use crate::disk::{Disk, DiskFile, OpenMode, found, read_full};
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

/// Earlier snapshots that are remembered.
const EARLIER_MAX: usize = 1000;

impl SnapshotPlan {
    /// With `delete`, the records before `end` go, whatever their timestamps are.
    #[doc(hidden)]
    #[must_use]
    pub fn with_expired_end(mut self, end: Offset) -> Self {
        self.expired_end = end.min(self.committed);
        self
    }

    /// With `compact`, only the tombstones before `end` go.
    #[doc(hidden)]
    #[must_use]
    pub fn with_tombstones_end(mut self, end: Offset) -> Self {
        self.tombstones_end = Some(end);
        self
    }

    /// Stores the ages of the records first.
    #[doc(hidden)]
    #[must_use]
    pub fn storing(mut self, ages: Ages) -> Self {
        self.ages = Some(ages);
        self
    }

    /// Set to true, it ends the work with [`Stopped`](crate::SnapshotError::Stopped).
    #[doc(hidden)]
    #[must_use]
    pub fn stop_switch(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.stop)
    }

    /// Earlier snapshots and this one. Of those so old that they say no more than the next one,
    /// only the last is kept.
    pub(super) fn earlier(&self, end: Offset) -> Vec<(Offset, i64)> {
        let known = self.previous.iter().flat_map(|previous| &previous.earlier);
        let mut earlier: Vec<(Offset, i64)> = known.copied().collect();
        earlier.push((end, self.now_ms));
        let is_old = |(_, made_ms): &(Offset, i64)| self.has_expired(*made_ms);
        let old = earlier.iter().rposition(is_old).unwrap_or(0);
        earlier.drain(..old);
        if earlier.len() > EARLIER_MAX {
            // The later of two neighbours speaks for both: its records are kept for longer.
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

    /// Tombstones before this offset have expired.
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

    /// The records before this offset go whatever their timestamps are: they exceed
    /// `retention.bytes`, or the leader has had them for `retention.ms`.
    pub(super) fn surplus_end(&self) -> Offset {
        let mut end = self.expired_end;
        let mut bytes = self.index.least_bytes();
        let limit = u64::try_from(self.policy.retention_bytes).unwrap_or(u64::MAX);
        for (_, next, segment_bytes) in self.index.followed_segments() {
            bytes = bytes.saturating_sub(segment_bytes);
            if next > self.committed || bytes < limit {
                break;
            }
            end = end.max(next);
        }
        end
    }

    /// Where the log is to begin. Whole segments also go by their timestamps.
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
        for (base, next, _) in self.index.followed_segments() {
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

/// The largest timestamp of a finished segment, in ms. `None` if its index is not written yet.
fn newest_time<D: Disk>(disk: &D, dir: &Path, base: Offset) -> Result<Option<i64>, StorageError> {
    /// A timestamp and an offset.
    const ENTRY_BYTES: u64 = 12;
    let path = segment_path(dir, base, SegmentFile::TimeIndex);
    let file = found(disk.open(&path, OpenMode::Read)).during(Operation::Open, &path)?;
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
