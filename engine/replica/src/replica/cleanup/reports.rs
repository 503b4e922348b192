//! Makes the voters agree on what retention has removed.
//!
//! A leader removes records before it tells its followers, so after a failover one voter may have
//! removed more than the others. Each follower therefore reports its own removals in its Fetch, and
//! the leader repeats the largest one.
//!
//! That suffices while the policy is `delete`, under which old records may vanish at any time. A
//! log that serves keys or is compacted must not lose a record later, so the change to such
//! settings waits until the voters are known to agree.

use crate::now::Now;
use crate::replica::Replica;
use crate::work::Work;
use quorate_format::{Cleanup, CleanupPolicy, ConditionSupport};
use quorate_raft::{CleanupReport, NodeId, Offset, Peer, Request, RequestId, Role};
use quorate_storage::SnapshotInfo;

/// How long a waiting change of the settings pauses retention, so that the followers of a busy log
/// can catch up with it.
const RETENTION_PAUSE_MS: u64 = 1_000;

impl Replica {
    /// Sends a request to a peer, and attaches this follower's cleanup report to a Fetch.
    pub(in crate::replica) fn send_peer_request(
        &mut self,
        now: Now,
        to: Peer,
        id: RequestId,
        mut request: Request,
    ) {
        if let Request::Fetch(fetch) = &mut request {
            fetch.cleanup = self.cleanup_report(now);
        }
        self.emit_work(Work::Send(to, id, request));
    }

    fn cleanup_report(&self, now: Now) -> Option<CleanupReport> {
        let removed_end = self.retention_removed_end();
        let has_news = self.cleanup_policy().cleanup != Cleanup::Keep
            || removed_end != Offset(0)
            || self.derived.cleanup_policies.any_enables_retention();
        has_news.then(|| {
            let mut report = CleanupReport::new(now.wall_ms, self.reported_compacted_end());
            report.removed_end = Some(removed_end);
            report
        })
    }

    /// Returns the offset below which retention has removed this replica's records, or
    /// [`CleanupReport::REMOVAL_IN_PROGRESS`].
    fn retention_removed_end(&self) -> Offset {
        if self.uses_state_snapshots() {
            Offset(0)
        } else if self.cleaner.is_retention_planned && self.snapshots.is_creating_snapshot() {
            CleanupReport::REMOVAL_IN_PROGRESS
        } else {
            self.snapshot()
                .and_then(SnapshotInfo::earliest_offset)
                .unwrap_or_default()
        }
    }

    /// Adopts the largest removal that a voter has reported to this leader.
    pub(in crate::replica) fn adopt_reported_retention(&mut self) {
        let reported = self
            .raft
            .cleanup_reports()
            .filter_map(|(_, report)| report.removed_end);
        self.cleaner.leader_earliest_offset =
            reported.fold(self.cleaner.leader_earliest_offset, Offset::max);
    }

    /// Returns whether this replica still has records that a leader has removed.
    pub(in crate::replica) fn is_retention_behind_leader(&self) -> bool {
        self.cleaner.leader_earliest_offset > self.first_offset_after_snapshot()
    }

    /// Returns the voters for which this leader must wait before it changes the log's settings to
    /// `policy` and `conditions`.
    pub(crate) fn voters_blocking_policy_change(
        &mut self,
        now: Now,
        policy: CleanupPolicy,
        conditions: ConditionSupport,
    ) -> Vec<NodeId> {
        let keeps_keys =
            |cleanup, conditions| cleanup == Cleanup::Compact || conditions == ConditionSupport::On;
        let current = self.cleanup_policy();
        if self.raft.role() != Role::Leader
            || self.derived.cleanup_policies.newest().is_none()
            || keeps_keys(current.cleanup, self.supported_conditions())
            || !keeps_keys(policy.cleanup, conditions)
        {
            return Vec::new();
        }
        // The leader does not wait for a Kafka node or a lagging minority. They must learn of the
        // removal together with the new settings.
        self.decide_cleanup_as_leader(now, &current);
        self.cleaner.retention_paused_until = now.instant.plus_ms(RETENTION_PAUSE_MS);
        let removed_end = self.retention_removed_end();
        if removed_end == CleanupReport::REMOVAL_IN_PROGRESS || self.is_retention_behind_leader() {
            return vec![self.raft.node_id()];
        }
        // Only data records matter. An emptied snapshot's earliest offset also counts the control
        // records at its end, which a voter that has compacted since then never reports.
        let readable_from = self.snapshot().and_then(|info| info.readable_from);
        let removed_data_end = readable_from.map_or(removed_end, |from| from.min(removed_end));
        self.raft
            .voters_with_unconfirmed_retention(removed_data_end)
    }
}
