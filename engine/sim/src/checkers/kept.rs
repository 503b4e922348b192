//! Checks that no node removes a record that the cleanup policy retains.
//!
//! The newest committed policy is in force. The checker tracks how much of the log each policy
//! allowed to be deleted or compacted while it was in force. A node may remove that much at any
//! later time, but no more.

use super::{DeterministicHashMap, LogCopy, Violation};
use quorate_format::{Cleanup, CleanupPolicy};
use quorate_raft::{NodeId, Offset};

/// The properties of a batch that cleanup policies depend on.
#[derive(Clone, Copy, Debug)]
struct BatchRetentionInfo {
    bytes: u64,
    /// The time from which the batch's age is measured, in ms since the Unix epoch.
    timestamp_ms: i64,
    policy: Option<CleanupPolicy>,
}

/// Tracks how much of the committed log the cleanup policies allow to be deleted or compacted.
#[derive(Debug, Default)]
pub struct Kept {
    /// All appended batches, by content hash.
    batches: DeterministicHashMap<u64, BatchRetentionInfo>,
    policy: CleanupPolicy,
    /// The end offset of the committed batches processed so far.
    processed_end_offset: Offset,
    /// Records before this offset may be removed by age or size.
    removable_end_offset: Offset,
    /// The size of the batches between the offsets `removable_end_offset` and
    /// `processed_end_offset`.
    retained_bytes: u64,
    /// Records before this offset may be compacted.
    compactable_end_offset: Offset,
}

impl Kept {
    /// Records an appended batch. Only the first append of each batch counts.
    pub fn on_append(
        &mut self,
        content: u64,
        bytes: u64,
        time_ms: i64,
        policy: Option<CleanupPolicy>,
    ) {
        self.batches.entry(content).or_insert(BatchRetentionInfo {
            bytes,
            timestamp_ms: time_ms,
            policy,
        });
    }

    /// Returns the cleanup policy in force.
    #[must_use]
    pub fn policy(&self) -> CleanupPolicy {
        self.policy
    }

    /// Returns whether any part of the log was committed under the `compact` policy.
    #[must_use]
    pub fn is_compacted(&self) -> bool {
        self.compactable_end_offset > Offset(0)
    }

    /// Returns the offset below which records may be removed by age or size.
    #[must_use]
    pub fn removable(&self) -> Offset {
        self.removable_end_offset
    }

    /// Processes the batches committed since the last call.
    ///
    /// `now_ms` is the wall-clock time according to a majority of the voters. `appended` is one
    /// node's log, whose uncommitted batches also count towards the size limit.
    pub fn follow(&mut self, committed: &LogCopy, appended: &LogCopy, now_ms: i64) {
        self.advance_removable_offset(committed, appended, now_ms);
        for entry in committed.from(self.processed_end_offset) {
            let batch = self.batches[&entry.content];
            self.retained_bytes += batch.bytes;
            self.processed_end_offset = entry.end;
            self.policy = batch.policy.unwrap_or(self.policy);
            if self.policy.cleanup == Cleanup::Compact {
                self.compactable_end_offset = entry.end;
            }
            self.advance_removable_offset(committed, appended, now_ms);
        }
    }

    fn advance_removable_offset(&mut self, committed: &LogCopy, appended: &LogCopy, now_ms: i64) {
        if self.policy.cleanup != Cleanup::Delete {
            return;
        }
        let later = appended.from(self.processed_end_offset).iter();
        let later = later.filter_map(|entry| self.batches.get(&entry.content));
        let later: u64 = later.map(|batch| batch.bytes).sum();
        let bytes_max = u64::try_from(self.policy.retention_bytes).unwrap_or(u64::MAX);
        let age_max = Some(self.policy.retention_ms).filter(|ms| *ms >= 0);
        for entry in committed.from(self.removable_end_offset) {
            let batch = self.batches[&entry.content];
            if entry.end > self.processed_end_offset {
                return;
            }
            let is_surplus = self.retained_bytes + later - batch.bytes >= bytes_max;
            let is_old = age_max.is_some_and(|ms| now_ms - batch.timestamp_ms >= ms);
            if !is_surplus && !is_old {
                return;
            }
            self.retained_bytes -= batch.bytes;
            self.removable_end_offset = entry.end;
        }
    }

    /// Checks a snapshot of `node` that drops the records before `first` and compacts those from
    /// `first` to `end`.
    ///
    /// # Errors
    /// Fails if no policy allowed the removal or the compaction.
    pub fn on_snapshot(&self, node: NodeId, first: Offset, end: Offset) -> Result<(), Violation> {
        let (to, allowed) = if first > self.removable_end_offset || first >= end {
            (first, self.removable_end_offset)
        } else {
            // To build a snapshot for a damaged replica, a leader compacts the range that the
            // replica has removed.
            (
                end,
                self.compactable_end_offset.max(self.removable_end_offset),
            )
        };
        if to <= allowed {
            Ok(())
        } else {
            Err(Violation::RemovedKept { node, to, allowed })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::log_copy::tests::{entry, log};
    use super::*;

    /// Builds a log with one 100-byte batch per element of `policies`, one second apart.
    fn kept(policies: &[Option<CleanupPolicy>]) -> (Kept, LogCopy) {
        let mut kept = Kept::default();
        let mut entries = Vec::new();
        for (base, policy) in (0..).zip(policies) {
            entries.push(entry(base, base + 1, 1, base.unsigned_abs()));
            kept.on_append(base.unsigned_abs(), 100, 1_000 * base, *policy);
            kept.follow(&log(&entries), &log(&entries), 1_000 * base);
        }
        (kept, log(&entries))
    }

    fn policy(cleanup: Cleanup, retention_bytes: i64, retention_ms: i64) -> Option<CleanupPolicy> {
        Some(CleanupPolicy {
            cleanup,
            retention_bytes,
            retention_ms,
            ..CleanupPolicy::default()
        })
    }

    #[test]
    fn replaced_retention_policy_allows_no_further_record_deletion() {
        let delete = policy(Cleanup::Delete, -1, 2_000);
        let keep = policy(Cleanup::Keep, -1, -1);
        let (mut kept, log) = kept(&[delete, None, None, keep, None]);
        kept.follow(&log, &log, 60_000);
        assert_eq!(kept.on_snapshot(1, Offset(2), Offset(2)), Ok(()));
        assert!(kept.on_snapshot(1, Offset(3), Offset(3)).is_err());
        assert!(kept.on_snapshot(1, Offset(2), Offset(3)).is_err());
    }

    #[test]
    fn size_retention_must_keep_at_least_the_configured_bytes() {
        let (kept, _) = kept(&[policy(Cleanup::Delete, 250, -1), None, None, None, None]);
        assert_eq!(kept.removable(), Offset(2));
    }

    #[test]
    fn compaction_is_not_allowed_after_its_policy_is_replaced() {
        let compact = policy(Cleanup::Compact, -1, -1);
        let keep = policy(Cleanup::Keep, -1, -1);
        let (kept, _) = kept(&[None, compact, None, keep, None]);
        assert_eq!(kept.on_snapshot(1, Offset(0), Offset(3)), Ok(()));
        assert!(kept.on_snapshot(1, Offset(0), Offset(4)).is_err());
        assert!(kept.on_snapshot(1, Offset(1), Offset(3)).is_err());
    }
}
