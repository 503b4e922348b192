//! Exposes the retention and compaction progress carried by accepted Fetch messages. Raft stores it
//! for the driver and does not act on it.

use crate::message::{CleanupProgress, CleanupReport};
use crate::raft::{Raft, State};
use crate::types::Instant;

#[doc(hidden)]
impl Raft {
    /// Returns the retention and compaction progress that this follower's leader last reported.
    #[must_use]
    pub fn leader_cleanup(&self) -> Option<CleanupProgress> {
        match &self.state {
            State::Follower(follower) => follower.leader_cleanup,
            _ => None,
        }
    }

    /// Returns each other voter's latest clock and compaction report, with its arrival time. Empty
    /// unless this replica is the leader.
    pub fn cleanup_reports(&self) -> impl Iterator<Item = (Instant, CleanupReport)> {
        let voters = match &self.state {
            State::Leader(leader) => Some(leader.voters.values()),
            _ => None,
        };
        let voters = voters.into_iter().flatten();
        voters.filter_map(|voter| voter.cleanup)
    }
}
