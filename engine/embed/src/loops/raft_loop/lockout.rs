//! Prevents a node from leading while its access control is locked, and reports the current leader
//! to access control.

use super::RaftLoop;
use quorate_raft::{Instant, NodeId, Role};
use quorate_replica::Now;
use quorate_security::Guard;
use std::sync::Arc;

/// Interval at which an unchanged leader is reported to access control.
const INTERVAL_MS: u64 = 200;

pub(super) struct Lockout {
    pub guard: Arc<Guard>,
    reported: (Instant, Option<NodeId>),
}

impl Lockout {
    pub(super) fn new(guard: Arc<Guard>) -> Self {
        Self {
            guard,
            reported: (Instant(0), None),
        }
    }
}

impl RaftLoop {
    pub(super) fn sync_access_control(&mut self, now: Now) {
        let Some(Lockout { guard, reported }) = &mut self.lockout else {
            return;
        };
        let raft = self.member.replica.raft();
        let is_led = matches!(raft.role(), Role::Leader | Role::Follower);
        let leader = raft.leader_id().filter(|_| is_led);
        if leader != reported.1 || now.instant.ms_since(reported.0) >= INTERVAL_MS {
            *reported = (now.instant, leader);
            guard.on_tick(now.instant, leader);
            // After a stall, refresh permissions before serving the requests that queued up.
            (self.member.service).follow_access(now, &mut self.member.replica);
        }
        if guard.is_locked() == self.member.replica.raft().may_lead() {
            self.member.replica.set_may_lead(now, !guard.is_locked());
        }
    }
}
