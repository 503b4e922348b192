//! The status of this node: its health, and the news for the state and the program.

use super::context::{Context, View};
use super::pace::Speedometer;
use crate::machine::Status;
use crate::order::Step;
use quorate_raft::Epoch;
use quorate_replica::replica::{Fault, Health, Vitals};

/// How far the orders of the applier reach.
pub(super) struct Fed {
    pub epoch: Epoch,
    /// The active version, or 0.
    pub version: u16,
    /// They cover a high watermark that the leader confirmed after this node's start.
    pub has_caught_up: bool,
}

#[derive(Default)]
pub(super) struct OwnStatus {
    vitals: Vitals,
    pub health: Health,
    /// As the applier was told.
    pub told: Status,
}

impl OwnStatus {
    /// Follows the replica. Its health is judged if that `is_due`.
    pub(super) fn watch(&mut self, cx: &Context, is_due: bool, speedometer: &Speedometer) {
        let now = cx.now.instant;
        self.vitals.watch(now, cx.replica);
        // A node that has just come to serve must not look ill.
        if is_due || !self.health.is_current {
            self.health = self.vitals.health(now, cx.replica);
            if let Some(fault) = speedometer.fault(cx) {
                self.health.note_outdated_state(fault);
            }
        }
    }

    /// Publishes a change, and tells the state.
    pub(super) fn tell(&mut self, cx: &mut Context, view: View, fed: Fed) {
        let (version, mut health) = (fed.version, self.health);
        if health.is_current && !fed.has_caught_up {
            health.note_outdated_state(Fault::Behind);
        }
        let (raft, told) = (cx.replica.raft(), &mut self.told);
        // A follower without a majority keeps going back to its dead leader.
        let is_heard = raft.following().is_none_or(|own| own.has_fetched);
        let leader = view.leader.filter(|_| is_heard);
        let leads = view.leads && fed.epoch == view.epoch && version > 0;
        let epoch = view.epoch.0.cast_unsigned();
        let voters = raft.voters().voters().iter().map(|voter| voter.key.id);
        if (leader, leads, epoch) == (told.leader, told.leads, told.epoch)
            && (version, raft.is_voter()) == (told.lowest_version, told.is_voter)
            && health == told.health
            && voters.clone().eq(told.voters.iter().copied())
        {
            return;
        }
        *told = Status {
            leader,
            leads,
            epoch,
            voters: voters.collect(),
            is_voter: raft.is_voter(),
            lowest_version: version,
            health,
            ..Status::default()
        };
        cx.progress.publish(|status| status.clone_from(told));
        cx.out.order(Step::Status(Box::new(told.clone())));
    }
}
