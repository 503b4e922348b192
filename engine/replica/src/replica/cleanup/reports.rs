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
use quorate_format::{Cleanup, CleanupPolicy, Conditions};
use quorate_raft::{CleanupReport, NodeId, Offset, Peer, Request, RequestId, Role};
use quorate_storage::SnapshotInfo;

/// How long a waiting change of the settings pauses retention, so that the followers of a busy log
/// can catch up with it.
const RETENTION_PAUSE_MS: u64 = 1_000;

impl Replica {
    /// Sends a request to a peer, and attaches this follower's cleanup report to a Fetch.
    pub(in crate::replica) fn send(
        &mut self,
        now: Now,
        to: Peer,
        id: RequestId,
        mut request: Request,
    ) {
        if let Request::Fetch(fetch) = &mut request {
            fetch.cleanup = self.cleanup_report(now);
        }
        self.emit(Work::Send(to, id, request));
    }

    fn cleanup_report(&self, now: Now) -> Option<CleanupReport> {
        let removed_end = self.removed_end();
        let has_news = self.cleanup_policy().cleanup != Cleanup::Keep
            || removed_end != Offset(0)
            || self.derived.policies.include_retention();
        has_news.then(|| {
            let mut report = CleanupReport::new(now.wall_ms, self.reported_end());
            report.removed_end = Some(removed_end);
            report
        })
    }

    /// Returns the offset below which retention has removed this replica's records, or
    /// [`CleanupReport::REMOVING`].
    fn removed_end(&self) -> Offset {
        if self.saves_state() {
            Offset(0)
        } else if self.cleaner.plans_retention && self.snapshots.is_making() {
            CleanupReport::REMOVING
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
        self.cleaner.leader_earliest = reported.fold(self.cleaner.leader_earliest, Offset::max);
    }

    /// Returns whether this replica still has records that a leader has removed.
    pub(in crate::replica) fn lags_in_retention(&self) -> bool {
        self.cleaner.leader_earliest > self.snapshot_start()
    }

    /// Returns the voters for which this leader must wait before it changes the log's settings to
    /// `policy` and `conditions`.
    pub(crate) fn awaited_for_retention(
        &mut self,
        now: Now,
        policy: CleanupPolicy,
        conditions: Conditions,
    ) -> Vec<NodeId> {
        let keeps_keys =
            |cleanup, conditions| cleanup == Cleanup::Compact || conditions == Conditions::On;
        let current = self.cleanup_policy();
        if self.raft.role() != Role::Leader
            || self.derived.policies.newest().is_none()
            || keeps_keys(current.cleanup, self.served_conditions())
            || !keeps_keys(policy.cleanup, conditions)
        {
            return Vec::new();
        }
        // A follower of an older release reports nothing, so it must learn of the removal together
        // with the new settings.
        self.decide_as_leader(now, &current);
        self.cleaner.retention_paused_until = now.instant.plus_ms(RETENTION_PAUSE_MS);
        let removed_end = self.removed_end();
        if removed_end == CleanupReport::REMOVING || self.lags_in_retention() {
            return vec![self.raft.node_id()];
        }
        self.raft.voters_unsettled_in_retention(removed_end)
    }
}
