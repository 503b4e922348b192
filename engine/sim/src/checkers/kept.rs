//! No node removes a record that the policy keeps.
//!
//! The newest committed policy is in force. The checker follows what each policy allowed while it
//! was in force. A node may remove that much at any later time, and nothing more.

use super::{LogCopy, SameMap, Violation};
use quorate_format::{Cleanup, CleanupPolicy};
use quorate_raft::{NodeId, Offset};

/// What the policies look at in a batch.
#[derive(Clone, Copy, Debug)]
struct Batch {
    bytes: u64,
    /// Its age counts from this time, in ms since 1970.
    time_ms: i64,
    policy: Option<CleanupPolicy>,
}

/// How much of the committed log the policies have given up.
#[derive(Debug, Default)]
pub struct Kept {
    /// By content.
    batches: SameMap<u64, Batch>,
    policy: CleanupPolicy,
    /// The end of the committed batches that were looked at.
    followed: Offset,
    /// Records before this offset may be removed by age or size.
    removable: Offset,
    /// Bytes from `removable` to `followed`.
    bytes: u64,
    /// Records before this offset may be compacted.
    compactable: Offset,
}

impl Kept {
    /// A node appends a batch. Only the first append of a batch counts.
    pub fn on_append(
        &mut self,
        content: u64,
        bytes: u64,
        time_ms: i64,
        policy: Option<CleanupPolicy>,
    ) {
        self.batches.entry(content).or_insert(Batch {
            bytes,
            time_ms,
            policy,
        });
    }

    /// The policy in force.
    #[must_use]
    pub fn policy(&self) -> CleanupPolicy {
        self.policy
    }

    /// Whether any policy has compacted the log.
    #[must_use]
    pub fn is_compacted(&self) -> bool {
        self.compactable > Offset(0)
    }

    /// Records before this offset may be removed by age or size.
    #[must_use]
    pub fn removable(&self) -> Offset {
        self.removable
    }

    /// Takes what was committed since the last call. `now_ms` is the time of a majority, and
    /// `appended` the log of one node: its uncommitted batches count for the size too.
    pub fn follow(&mut self, committed: &LogCopy, appended: &LogCopy, now_ms: i64) {
        self.expire(committed, appended, now_ms);
        for entry in committed.from(self.followed) {
            let batch = self.batches[&entry.content];
            self.bytes += batch.bytes;
            self.followed = entry.end;
            self.policy = batch.policy.unwrap_or(self.policy);
            if self.policy.cleanup == Cleanup::Compact {
                self.compactable = entry.end;
            }
            self.expire(committed, appended, now_ms);
        }
    }

    fn expire(&mut self, committed: &LogCopy, appended: &LogCopy, now_ms: i64) {
        if self.policy.cleanup != Cleanup::Delete {
            return;
        }
        let later = appended.from(self.followed).iter();
        let later = later.filter_map(|entry| self.batches.get(&entry.content));
        let later: u64 = later.map(|batch| batch.bytes).sum();
        let bytes_max = u64::try_from(self.policy.retention_bytes).unwrap_or(u64::MAX);
        let age_max = Some(self.policy.retention_ms).filter(|ms| *ms >= 0);
        for entry in committed.from(self.removable) {
            let batch = self.batches[&entry.content];
            if entry.end > self.followed {
                return;
            }
            let is_surplus = self.bytes + later - batch.bytes >= bytes_max;
            let is_old = age_max.is_some_and(|ms| now_ms - batch.time_ms >= ms);
            if !is_surplus && !is_old {
                return;
            }
            self.bytes -= batch.bytes;
            self.removable = entry.end;
        }
    }

    /// `node` has a snapshot that ends at `end`. It has no records before `first`, and the later
    /// ones are compacted.
    ///
    /// # Errors
    /// If no policy allowed that.
    pub fn on_snapshot(&self, node: NodeId, first: Offset, end: Offset) -> Result<(), Violation> {
        let (to, allowed) = match first > self.removable || first >= end {
            true => (first, self.removable),
            // A leader compacts what a damaged replica has removed, to make it a snapshot.
            false => (end, self.compactable.max(self.removable)),
        };
        match to <= allowed {
            true => Ok(()),
            false => Err(Violation::RemovedKept { node, to, allowed }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::log_copy::tests::{entry, log};
    use super::*;

    /// One batch of 100 bytes for each policy, a second apart.
    fn kept(policies: &[Option<CleanupPolicy>]) -> (Kept, LogCopy) {
        let (mut kept, mut entries) = (Kept::default(), Vec::new());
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
    fn replaced_policy_allows_nothing_more() {
        let (delete, keep) = (
            policy(Cleanup::Delete, -1, 2_000),
            policy(Cleanup::Keep, -1, -1),
        );
        let (mut kept, log) = kept(&[delete, None, None, keep, None]);
        kept.follow(&log, &log, 60_000);
        assert_eq!(kept.on_snapshot(1, Offset(2), Offset(2)), Ok(()));
        assert!(kept.on_snapshot(1, Offset(3), Offset(3)).is_err());
        assert!(kept.on_snapshot(1, Offset(2), Offset(3)).is_err());
    }

    #[test]
    fn size_limit_keeps_at_least_its_bytes() {
        let (kept, _) = kept(&[policy(Cleanup::Delete, 250, -1), None, None, None, None]);
        assert_eq!(kept.removable(), Offset(2));
    }

    #[test]
    fn compaction_ends_with_its_policy() {
        let (compact, keep) = (
            policy(Cleanup::Compact, -1, -1),
            policy(Cleanup::Keep, -1, -1),
        );
        let (kept, _) = kept(&[None, compact, None, keep, None]);
        assert_eq!(kept.on_snapshot(1, Offset(0), Offset(3)), Ok(()));
        assert!(kept.on_snapshot(1, Offset(0), Offset(4)).is_err());
        assert!(kept.on_snapshot(1, Offset(1), Offset(3)).is_err());
    }
}
