//! Checks that a leader resigns when it loses its majority, so that clients look for a new one.
//!
//! Within twice the check-quorum timeout (which is 1.5 fetch timeouts), enough voters must have
//! fetched to form a majority with the leader.

use super::Violation;
use quorate_raft::{Epoch, Instant, NodeId};
use std::collections::BTreeMap;

/// Tracks when each leader last received a Fetch from each voter, by the leader's own clock.
#[derive(Debug, Default)]
pub struct Leaderships {
    tenure_by_leader: BTreeMap<NodeId, LeaderTenure>,
}

#[derive(Debug)]
struct LeaderTenure {
    epoch: Epoch,
    started_at: Instant,
    last_fetch_by_voter: BTreeMap<NodeId, Instant>,
}

impl Leaderships {
    /// Records that `voter` has fetched from `leader`.
    pub fn on_fetch(&mut self, now: Instant, leader: NodeId, voter: NodeId) {
        if let Some(leadership) = self.tenure_by_leader.get_mut(&leader) {
            leadership.last_fetch_by_voter.insert(voter, now);
        }
    }

    /// Forgets the leadership of a stopped node. A node that stopped before it began its epoch may
    /// win the same epoch again.
    pub fn on_stopped(&mut self, node: NodeId) {
        self.tenure_by_leader.remove(&node);
    }

    /// Checks a node that still leads `epoch` after an iteration. `others_needed` is the number of
    /// other voters it needs for a majority, and `patience_ms` is its check-quorum timeout.
    ///
    /// # Errors
    /// Fails if the leader should have resigned.
    pub fn on_leads(
        &mut self,
        now: Instant,
        leader: NodeId,
        epoch: Epoch,
        others_needed: usize,
        patience_ms: u64,
    ) -> Result<(), Violation> {
        let leadership = self
            .tenure_by_leader
            .entry(leader)
            .or_insert_with(|| LeaderTenure {
                epoch,
                started_at: now,
                last_fetch_by_voter: BTreeMap::new(),
            });
        if leadership.epoch != epoch {
            leadership.epoch = epoch;
            leadership.started_at = now;
            leadership.last_fetch_by_voter.clear();
        }
        let is_recent = |at: Instant| now.ms_since(at) <= 2 * patience_ms + 1;
        let followers = || {
            leadership
                .last_fetch_by_voter
                .values()
                .filter(|at| is_recent(**at))
                .count()
        };
        if is_recent(leadership.started_at) || followers() >= others_needed {
            return Ok(());
        }
        Err(Violation::LeadsAlone { leader, epoch })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_that_fails_to_resign_without_a_majority_is_detected() {
        let mut leaderships = Leaderships::default();
        let ms = |ms| Instant::default().plus_ms(ms);
        let mut leads = |now, voter| {
            if let Some(voter) = voter {
                leaderships.on_fetch(ms(now), 1, voter);
            }
            leaderships.on_leads(ms(now), 1, Epoch(3), 2, 100)
        };
        assert_eq!(leads(10, None), Ok(()));
        assert_eq!(leads(200, Some(2)), Ok(()));
        assert_eq!(leads(211, Some(3)), Ok(()));
        assert_eq!(leads(401, None), Ok(()));
        assert!(leads(402, None).is_err(), "voter 2 is gone");
        assert_eq!(leads(403, Some(2)), Ok(()));
    }
}
