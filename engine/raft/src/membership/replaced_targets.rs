//! Moves a reassignment from a dead observer to the running observer with the same node id.
//!
//! An operator names node ids, but the log stores the target with directory ids. If a node has lost
//! its disk just before or after the request, the target names a directory that never returns. So
//! the leader resolves the id again, as a repetition of the request would.
//!
//! Two cases keep their directory. A target that was a voter when the reassignment began is the way
//! back after a cancellation. And the id of a voter passes only to a node at the same address,
//! because a node with a mistyped id must replace nobody (see `emptied`).

use crate::membership::voters::Reassignment;
use crate::raft::{Raft, State};
use quorate_types::{Instant, ReplicaKey};

impl Raft {
    /// Returns `reassignment` with the successor of one dead target, if there is such a pair.
    pub(super) fn retarget_reassignment(
        &self,
        now: Instant,
        reassignment: &Reassignment,
    ) -> Option<Reassignment> {
        let mut targets = reassignment.target.iter().enumerate();
        let (place, successor) = targets.find_map(|(place, key)| {
            Some((place, self.successor_of_target(now, reassignment, *key)?))
        })?;
        let mut next = reassignment.clone();
        next.target[place] = successor;
        Some(next)
    }

    fn successor_of_target(
        &self,
        now: Instant,
        reassignment: &Reassignment,
        target: ReplicaKey,
    ) -> Option<ReplicaKey> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        if self.voters().contains(target)
            || reassignment.original.contains(&target)
            || !self.is_voter_presumed_dead(now, target)
            || self.has_two_directories(now, target.id)
        {
            return None;
        }
        let mut observers = leader.observers.active_with_id(now, target.id);
        let is_running = |key| self.is_replica_live(now, key) && self.has_caught_up(now, key);
        let successor = observers.find(|one| one.key != target && is_running(one.key))?;
        let successor = successor.as_voter()?;
        let has_voter_id = reassignment.original.iter().any(|key| key.id == target.id);
        (!has_voter_id || self.endpoint_of(target) == Some(successor.endpoint))
            .then_some(successor.key)
    }
}
