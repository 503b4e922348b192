//! Computes the node's status, and publishes changes to the application and the state machine.

use super::context::{Context, Leadership};
use super::pace::LagMonitor;
use crate::machine::Status;
use crate::order::Step;
use quorate_raft::Epoch;
use quorate_replica::replica::{Fault, Health, Vitals};

/// A summary of the part of the log that has been queued for the state machine.
pub(super) struct QueuedLogSummary {
    pub epoch: Epoch,
    /// The active state machine version, or 0 if it is not known yet.
    pub version: u16,
    /// Whether everything that was committed when this node started has been queued for the state
    /// machine.
    pub has_caught_up: bool,
}

#[derive(Default)]
pub(super) struct OwnStatus {
    vitals: Vitals,
    pub health: Health,
    /// The status most recently published to the application and the state machine.
    pub published: Status,
}

impl OwnStatus {
    /// Samples the replica's progress and updates the node's health.
    ///
    /// Health is normally recomputed only if `is_due` is set. While the node is not up to date, it
    /// is recomputed on every call.
    pub(super) fn update_health(&mut self, cx: &Context, is_due: bool, lag_monitor: &LagMonitor) {
        let now = cx.now.instant;
        self.vitals.watch(now, cx.replica);
        // A node that has just become ready must be reported as healthy without delay.
        if is_due || !self.health.is_current {
            self.health = self.vitals.health(now, cx.replica);
            if let Some(fault) = lag_monitor.fault(cx) {
                self.health.note_outdated_state(fault);
            }
        }
    }

    /// Publishes the status to the application and the state machine if it has changed.
    pub(super) fn publish(&mut self, cx: &mut Context, view: Leadership, fed: QueuedLogSummary) {
        let version = fed.version;
        let mut health = self.health;
        if health.is_current && !fed.has_caught_up {
            health.note_outdated_state(Fault::Behind);
        }
        let raft = cx.replica.raft();
        let published = &mut self.published;
        // Without a majority, a follower keeps returning to its dead leader, which must not be
        // reported.
        let is_heard = raft.following().is_none_or(|own| own.has_fetched);
        let leader = view.leader.filter(|_| is_heard);
        let leads = view.leads && fed.epoch == view.epoch && version > 0;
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
        cx.progress.publish(|status| status.clone_from(published));
        cx.out.order(Step::Status(Box::new(published.clone())));
    }
}
