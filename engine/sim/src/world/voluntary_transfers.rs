//! Counts the leadership transfers that `faults::settling` limits.

use quorate_raft::{Epoch, FASTER_VOTER_REASON, PREFERRED_VOTER_REASON};

/// The transfers that leaders have made by their own choice since the last other election.
#[derive(Debug, Default)]
pub(crate) struct VoluntaryTransfers {
    /// The epochs that they have ended, in order.
    pub(crate) ended_epochs: Vec<Epoch>,
    pub(crate) for_speed: usize,
    leader_epoch: Epoch,
}

impl VoluntaryTransfers {
    pub(crate) fn on_resigned(&mut self, epoch: Epoch, reason: &str) {
        if [FASTER_VOTER_REASON, PREFERRED_VOTER_REASON].contains(&reason) {
            self.ended_epochs.push(epoch);
            self.for_speed += usize::from(reason == FASTER_VOTER_REASON);
        }
    }

    /// Starts the count again if the previous leader has failed, because the election may then have
    /// chosen a sick voter.
    pub(crate) fn on_elected(&mut self, epoch: Epoch) {
        let previous = std::mem::replace(&mut self.leader_epoch, epoch);
        if self.ended_epochs.last() != Some(&previous) {
            self.ended_epochs.clear();
        }
    }
}
