//! What replicas have told each other about the removal of records. The core keeps it from the
//! Fetches and responses that it has accepted, and decides nothing by it.

use crate::message::{CleanupProgress, CleanupReport};
use crate::raft::{Raft, State};
use crate::types::Instant;

#[doc(hidden)]
impl Raft {
    /// What the leader of this follower has removed, if it says so.
    #[must_use]
    pub fn leader_cleanup(&self) -> Option<CleanupProgress> {
        match &self.state {
            State::Follower(follower) => follower.leader_cleanup,
            _ => None,
        }
    }

    /// At a leader: the latest report of each other voter that sends one, and when it came.
    pub fn cleanup_reports(&self) -> impl Iterator<Item = (Instant, CleanupReport)> {
        let voters = match &self.state {
            State::Leader(leader) => Some(leader.voters.values()),
            _ => None,
        };
        let voters = voters.into_iter().flatten();
        voters.filter_map(|voter| voter.cleanup)
    }
}
