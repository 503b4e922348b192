//! The Unattached role: the replica follows no leader, and searches for one with Fetch.
//!
//! A voter starts a pre-vote when its election timer expires, whereas an observer only has the
//! `discovery` timer. Only Unattached and Prospective replicas grant votes.

use crate::output::Outputs;
use crate::raft::{Raft, State};
use quorate_types::{ElectionState, Epoch, Instant, NodeId};

/// The state specific to the Unattached role.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unattached {
    /// The time at which a voter starts a pre-vote. `None` for an observer.
    pub(crate) election_deadline: Option<Instant>,
}

impl Raft {
    /// Becomes unattached, either in a newer epoch or, after a failed pre-vote, in the same one.
    pub(crate) fn become_unattached(
        &mut self,
        now: Instant,
        epoch: Epoch,
        leader_id: Option<NodeId>,
        reason: &'static str,
        out: &mut Outputs,
    ) {
        assert_ne!(leader_id, Some(self.local_id()), "unattached to itself");
        let election_deadline = self.inherited_election_deadline(now);
        let voted = (epoch == self.epoch())
            .then_some(self.election_state().voted)
            .flatten();
        let next = ElectionState {
            epoch,
            leader_id,
            voted,
        };
        let state = State::Unattached(Unattached { election_deadline });
        self.enter_role(state, next, None, reason, out);
    }

    /// Returns the election deadline for a replica that becomes unattached, or `None` for an
    /// observer.
    ///
    /// A running election timer is kept, so that a peer cannot postpone elections forever by
    /// raising the epoch (Kafka `QuorumState.transitionToUnattached`). The timer restarts if it has
    /// expired or a pre-vote was lost, to leave time to find a leader.
    fn inherited_election_deadline(&mut self, now: Instant) -> Option<Instant> {
        if !self.is_voter() {
            return None;
        }
        let before = match &self.state {
            State::Unattached(state) => state.election_deadline,
            State::Prospective(state) if !state.tally.is_lost() => Some(state.election_deadline),
            State::Candidate(state) => Some(state.election_deadline),
            State::Resigned(state) => Some(state.election_deadline),
            State::Prospective(_) | State::Leader(_) | State::Follower(_) => None,
        };
        match before {
            Some(deadline) if deadline > now => Some(deadline),
            _ => Some(self.random_election_deadline(now)),
        }
    }
}
