//! Prevents a node from leading while its access control is locked, and reports the current leader
//! to access control.

use super::RaftLoop;
use quorate_raft::{Instant, NodeId, Role};
use quorate_replica::Now;
use quorate_security::Guard;
use std::sync::Arc;

/// Interval at which an unchanged leader is reported to access control.
const LEADER_REPORT_INTERVAL_MS: u64 = 200;

pub(super) struct AccessControlSync {
    pub node_security: Arc<Guard>,
    last_reported_leader: (Instant, Option<NodeId>),
}

impl AccessControlSync {
    pub(super) fn new(node_security: Arc<Guard>) -> Self {
        Self {
            node_security,
            last_reported_leader: (Instant(0), None),
        }
    }
}

impl RaftLoop {
    pub(super) fn sync_access_control(&mut self, now: Now) {
        let Some(AccessControlSync {
            node_security,
            last_reported_leader,
        }) = &mut self.access_control_sync
        else {
            return;
        };
        let raft = self.quorum_member.replica.raft();
        let is_led = matches!(raft.role(), Role::Leader | Role::Follower);
        let leader = raft.leader_id().filter(|_| is_led);
        if leader != last_reported_leader.1
            || now.instant.ms_since(last_reported_leader.0) >= LEADER_REPORT_INTERVAL_MS
        {
            *last_reported_leader = (now.instant, leader);
            node_security.on_tick(now.instant, leader);
            // After a stall, refresh permissions before serving the requests that queued up.
            (self.quorum_member.service).sync_access_control(now, &mut self.quorum_member.replica);
        }
        if node_security.is_locked_out() == self.quorum_member.replica.raft().may_lead() {
            self.quorum_member
                .replica
                .set_may_lead(now, !node_security.is_locked_out());
        }
    }
}
