//! Keeps a node from leading while its guard is locked, and tells the guard who leads.

use super::RaftLoop;
use quorate_raft::{Instant, NodeId, Role};
use quorate_replica::Now;
use quorate_security::Guard;
use std::sync::Arc;

/// The guard hears of the leader at most this often, unless that changes.
const INTERVAL_MS: u64 = 200;

pub(super) struct Lockout {
    pub guard: Arc<Guard>,
    told: (Instant, Option<NodeId>),
}

impl Lockout {
    pub(super) fn new(guard: Arc<Guard>) -> Self {
        Self {
            guard,
            told: (Instant(0), None),
        }
    }
}

impl RaftLoop {
    pub(super) fn obey_guard(&mut self, now: Now) {
        let Some(Lockout { guard, told }) = &mut self.lockout else {
            return;
        };
        let raft = self.member.replica.raft();
        let is_led = matches!(raft.role(), Role::Leader | Role::Follower);
        let leader = raft.leader_id().filter(|_| is_led);
        if leader != told.1 || now.instant.ms_since(told.0) >= INTERVAL_MS {
            *told = (now.instant, leader);
            guard.on_tick(now.instant, leader);
            // After a pause, this comes before the requests that have waited.
            (self.member.service).follow_access(now, &mut self.member.replica);
        }
        if guard.is_locked() == self.member.replica.raft().may_lead() {
            self.member.replica.set_may_lead(now, !guard.is_locked());
        }
    }
}
