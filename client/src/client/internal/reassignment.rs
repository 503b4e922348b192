//! Decides when the wait for a reassignment is over, and whether it has reached its target.
//!
//! The end of a reassignment is no success by itself: somebody may have cancelled or replaced it.
//! And the leader describes its newest voters, also before they are committed.

use crate::quorum_info::{QuorumInfo, ReplicaInfo};
use quorate_types::{Epoch, NodeId, Offset};
use std::collections::BTreeSet;

/// A voter is suspected of having a new data directory if an observer with the same node id fetched
/// this much more recently.
const STALE_DIRECTORY_LAG_MS: i64 = 1_000;

/// Number of consecutive polls that must suspect a replaced data directory before the wait fails. A
/// voter needs time to find a new leader.
const STALE_DIRECTORY_POLLS_MAX: u32 = 15;

/// Tracks the progress of a voter reassignment across quorum descriptions.
pub struct ReassignmentTracker {
    /// The desired voters. If `None`, they are taken from the first quorum description.
    target_voters: Option<BTreeSet<NodeId>>,
    epoch: Epoch,
    /// The leader's log end offset when it first reported the desired voters.
    log_end_at_target: Option<Offset>,
    stale_directory_polls: u32,
}

impl ReassignmentTracker {
    /// Creates a tracker for a reassignment to `wanted`, or else to the first target that it sees.
    #[must_use]
    pub fn new(wanted: Option<&[NodeId]>) -> Self {
        Self {
            target_voters: wanted.map(|ids| ids.iter().copied().collect()),
            epoch: Epoch(0),
            log_end_at_target: None,
            stale_directory_polls: 0,
        }
    }

    /// Returns whether the desired voter set is committed, or an error if it can no longer be
    /// reached.
    pub fn is_target_committed(&mut self, info: &QuorumInfo) -> Result<bool, String> {
        if info.leader_epoch < self.epoch {
            return Ok(false);
        }
        let is_moving = !info.target_voters.is_empty();
        if is_moving || info.leader_epoch > self.epoch {
            (self.epoch, self.log_end_at_target) = (info.leader_epoch, None);
        }
        let target: BTreeSet<NodeId> = if is_moving {
            info.target_voters.iter().map(|one| one.id).collect()
        } else {
            info.voters.iter().map(|one| one.id).collect()
        };
        let wanted = self.target_voters.get_or_insert_with(|| target.clone());
        if *wanted != target {
            return Err(format!(
                "another request cancelled or replaced the reassignment to {}. The voters {} {}. \
                 Repeat the request if you still want this voter set",
                format_node_ids(wanted.iter().copied()),
                if is_moving { "move to" } else { "are" },
                format_node_ids(target.into_iter()),
            ));
        }
        if is_moving {
            return Ok(false);
        }
        if let Some(voter) = info
            .voters
            .iter()
            .find(|voter| is_directory_replaced(info, voter))
        {
            self.stale_directory_polls += 1;
            return if self.stale_directory_polls < STALE_DIRECTORY_POLLS_MAX {
                Ok(false)
            } else {
                Err(format!(
                    "node {} runs with a new data directory, but the voter set still has its old \
                     directory. Repeat the reassignment to replace that directory",
                    voter.id
                ))
            };
        }
        self.stale_directory_polls = 0;
        let leader = info.voters.iter().find(|one| one.id == info.leader_id);
        self.log_end_at_target = self
            .log_end_at_target
            .or(leader.and_then(|leader| leader.log_end_offset));
        Ok(self.log_end_at_target.is_some() && info.high_watermark >= self.log_end_at_target)
    }
}

/// Formats node ids as a comma-separated list, as `--voters` expects.
pub fn format_node_ids(ids: impl Iterator<Item = NodeId>) -> String {
    let ids: Vec<String> = ids.map(|id| id.to_string()).collect();
    ids.join(",")
}

fn is_directory_replaced(info: &QuorumInfo, voter: &ReplicaInfo) -> bool {
    let limit = voter
        .last_fetch_ms
        .map(|at| at.saturating_add(STALE_DIRECTORY_LAG_MS));
    let mut others = info.observers.iter().filter(|one| one.id == voter.id);
    others.any(|other| other.last_fetch_ms > limit)
}
