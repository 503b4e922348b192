//! Computes the node's status, and publishes changes to the application and the state machine.

use super::context::{Context, Leadership};
use super::pace::LagMonitor;
use crate::machine::Status;
use crate::order::ApplierTaskKind;
use quorate_raft::{Epoch, Standing};
use quorate_replica::replica::{Fault, Health, HealthMonitor};
use std::sync::atomic::Ordering;

/// A summary of the part of the log that has been queued for the state machine.
pub(super) struct ApplyQueueSummary {
    pub epoch: Epoch,
    /// The active state machine version, or 0 if it is not known yet.
    pub active_version: u16,
    /// Whether everything that was committed when this node started has been queued for the state
    /// machine.
    pub has_caught_up: bool,
}

#[derive(Default)]
pub(super) struct StatusPublisher {
    health_monitor: HealthMonitor,
    pub health: Health,
    /// The status most recently published to the application and the state machine.
    pub published_status: Status,
}

impl StatusPublisher {
    /// Samples the replica's progress and updates the node's health.
    ///
    /// Health is normally recomputed only if `is_due` is set. While the node is not up to date, it
    /// is recomputed on every call.
    pub(super) fn update_health(&mut self, cx: &Context, is_due: bool, lag_monitor: &LagMonitor) {
        let now = cx.now.instant;
        self.health_monitor.sample_progress(now, cx.replica);
        // A node that has just become ready must be reported as healthy without delay.
        if is_due || !self.health.is_current {
            self.health = self.health_monitor.health(now, cx.replica);
            if let Some(fault) = lag_monitor.stall_or_lag_fault(cx) {
                self.health.mark_out_of_date(fault);
            }
        }
    }

    /// Publishes the status to the application and the state machine if it has changed.
    pub(super) fn publish(&mut self, cx: &mut Context, view: Leadership, fed: ApplyQueueSummary) {
        let version = fed.active_version;
        let mut health = self.health;
        if health.is_current && !fed.has_caught_up {
            health.mark_out_of_date(Fault::Behind);
        }
        let raft = cx.replica.raft();
        let published = &mut self.published_status;
        // Without a majority, a follower keeps returning to its dead leader, which must not be
        // reported.
        let standing = raft.standing(cx.now.instant);
        let leader = view.leader.filter(|_| standing.has_leader());
        if health.is_current && !standing.has_leader() {
            health.mark_out_of_date(Fault::NoLeader);
        }
        cx.shared_progress
            .is_refused
            .store(standing == Standing::Refused, Ordering::Relaxed);
        let leads = view.is_leader && fed.epoch == view.epoch && version > 0;
        let epoch = view.epoch.0.cast_unsigned();
        let voters = raft.voters().voters().iter().map(|voter| voter.key.id);
        if (leader, leads, epoch) == (published.leader, published.leads, published.epoch)
            && (version, raft.is_voter()) == (published.lowest_version, published.is_voter)
            && health == published.health
            && voters.clone().eq(published.voters.iter().copied())
        {
            return;
        }
        *published = Status {
            leader,
            leads,
            epoch,
            voters: voters.collect(),
            is_voter: raft.is_voter(),
            lowest_version: version,
            health,
            ..Status::default()
        };
        cx.shared_progress
            .publish_status(|status| status.clone_from(published));
        cx.outbox
            .queue_applier_task(ApplierTaskKind::Status(Box::new(published.clone())));
    }
}
