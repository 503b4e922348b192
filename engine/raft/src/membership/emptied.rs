//! Lets a voter that has returned with an empty directory regain its vote.
//!
//! If the log defines the voters, a new directory is an observer, even with a voter's id. The
//! leader then starts the reassignment that an operator would ask for, once all of these hold:
//!
//! - A probe of the voter's address finds the observer, however that spells its address. Silence
//!   alone proves nothing, because the id may be mistyped while the real voter reboots.
//! - The old process has been silent for long enough, and the other voters are in sync.
//! - The observer has caught up, and no other reassignment is pending.
//!
//! If the old directory returns, for example because its volume was not mounted, it is an observer
//! in turn, and regains the vote in the same way.

use crate::identity::Introduction;
use crate::identity::unlisted::may_name_same_host;
use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::types::{Instant, NodeId, ReplicaKey, Voter};
use alloc::vec::Vec;

/// The number of fetch timeouts within which a leader calls a silent voter at its address.
const FETCH_TIMEOUTS_UNTIL_CALLED: u64 = 3;

impl Raft {
    pub(crate) fn announces_promotion_of_emptied_voters(&self) -> bool {
        self.promotes_emptied_voters && matches!(self.state, State::Leader(_))
    }

    /// Returns whether this node has a new directory in the place of a voter, under a leader that
    /// is going to promote it.
    ///
    /// A node that spells its host differently knows that it has the voter's address only once the
    /// leader has called it there. Until that call is overdue, it assumes that it has.
    #[doc(hidden)]
    #[must_use]
    pub fn awaits_promotion(&self, now: Instant) -> bool {
        let (State::Follower(follower), Some(record)) = (&self.state, self.voters_record()) else {
            return false;
        };
        if self.is_voter() || !follower.leader_promotes_emptied_voters {
            return false;
        }
        let local = self.config.local;
        let old = record.voters.get(local.id);
        let own = &self.config.local_endpoint;
        let patience_ms = FETCH_TIMEOUTS_UNTIL_CALLED * self.config.fetch_timeout_ms;
        let may_be_called = (self.first_fetched_at).is_none_or(|at| now.ms_since(at) < patience_ms);
        let is_at_old_address = old.is_some_and(|old| {
            self.called_as == Some(old.key)
                || old.endpoint.port == own.port
                    && (may_be_called || may_name_same_host(&old.endpoint.host, &own.host))
        });
        let Some(reassignment) = &record.reassignment else {
            return is_at_old_address;
        };
        let has_own_id = |keys: &[ReplicaKey]| keys.iter().any(|key| key.id == local.id);
        has_own_id(&reassignment.target)
            && (is_at_old_address
                || reassignment.target.contains(&local) && has_own_id(&reassignment.original))
    }

    /// Starts the promotion of the fetching `process` if it is an emptied voter and that is safe.
    /// Otherwise its next Fetch tries again.
    #[inline]
    pub(crate) fn maybe_promote_emptied_voter(
        &mut self,
        now: Instant,
        process: &Introduction,
        out: &mut Outputs,
    ) {
        let ReplicaKey { id, .. } = process.replica;
        let is_emptied = self.promotes_emptied_voters
            && (self.voters().get(id)).is_some_and(|old| !old.key.matches(process.replica));
        if is_emptied {
            self.promote_emptied_voter(now, process, out);
        }
    }

    #[cold]
    fn promote_emptied_voter(&mut self, now: Instant, process: &Introduction, out: &mut Outputs) {
        let id = process.replica.id;
        let Some(endpoint) = self.voter_address(id).cloned() else {
            return;
        };
        let voter = Voter {
            key: process.replica,
            endpoint,
        };
        if self.has_two_directories(now, id) || !self.check_address(now, &voter) {
            return;
        }
        self.note_replacement_request(now, id);
        let Some(record) = self.voters_record() else {
            return;
        };
        if record.reassignment.is_some()
            || !self.has_caught_up(now, voter.key)
            || self.is_release_too_old_to_vote(voter.key)
            || !self.may_replace_voter_directory(now, id)
        {
            return;
        }
        let mut target = Vec::from_iter(record.voters.voters().iter().map(|one| one.key));
        let place_of = |id: NodeId| record.order.iter().position(|listed| *listed == id);
        target.sort_by_key(|key| place_of(key.id));
        for key in target.iter_mut().filter(|key| key.id == id) {
            *key = voter.key;
        }
        let _ = self.reassign_voters(now, &target, out);
    }
}
