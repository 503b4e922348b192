//! Exposes the retention and compaction progress carried by accepted Fetch messages. Raft stores it
//! for the driver and does not act on it.

use crate::message::{CleanupProgress, CleanupReport};
use crate::raft::{Raft, State};
use alloc::vec::Vec;
use quorate_types::{Instant, NodeId, Offset};

impl Raft {
    /// Returns the retention and compaction progress that this follower's leader last reported.
    #[must_use]
    pub fn leader_cleanup_progress(&self) -> Option<CleanupProgress> {
        match &self.state {
            State::Follower(follower) => follower.leader_cleanup_progress,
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
        voters.filter_map(|voter| voter.cleanup_report)
    }

    /// Returns the voters that keep this leader from knowing that retention ends at `removed_end`
    /// under every later leader too.
    ///
    /// Each voter must have fetched once, because it may have removed more as an earlier leader. A
    /// majority must have repeated the removal, so that a later leader learns of it.
    #[must_use]
    pub fn voters_with_unconfirmed_retention(&self, removed_end: Offset) -> Vec<NodeId> {
        let State::Leader(leader) = &self.state else {
            return Vec::new();
        };
        let mut unknown = Vec::new();
        let mut behind = Vec::new();
        for voter in leader.voters.values() {
            let reported = voter
                .cleanup_report
                .and_then(|(_, report)| report.removed_end);
            if voter.last_fetch.is_none() || reported == Some(CleanupReport::REMOVAL_IN_PROGRESS) {
                unknown.push(voter.key.id);
            } else if reported.is_some_and(|end| end < removed_end) {
                behind.push(voter.key.id);
            }
        }
        if self.voters().len() - behind.len() < self.voters().majority() {
            unknown.append(&mut behind);
        }
        unknown
    }
}
