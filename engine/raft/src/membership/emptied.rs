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
//!
//! A new directory at another address needs an operator's reassignment. It is not ready until then,
//! or a script that replaces one machine after another would end the majority. That applies only if
//! the node's own configuration lists it as a voter, and only while the old directory does not
//! respond to the node's probes. Any other node with a voter's id is an ordinary observer.

use crate::identity::Introduction;
use crate::identity::unlisted::may_name_same_host;
use crate::membership::addresses::ProbeResult;
use crate::output::Outputs;
use crate::raft::{Raft, State};
use alloc::vec::Vec;
use quorate_types::{Endpoint, Instant, NodeId, ReplicaKey, Voter};

/// The number of fetch timeouts within which a leader calls a silent voter at its address.
const FETCH_TIMEOUTS_UNTIL_CALLED: u64 = 3;

impl Raft {
    /// Returns whether this node has a new directory in the place of a voter, and lacks the vote
    /// until its leader or an operator promotes it.
    ///
    /// A node that spells its host differently knows that it has the voter's address only once the
    /// leader has called it there. Until that call is overdue, it assumes that it has.
    #[must_use]
    pub fn awaits_promotion(&self, now: Instant) -> bool {
        let (State::Follower(follower), Some(record)) = (&self.state, self.voters_record()) else {
            return false;
        };
        // A Kafka leader never promotes a node by itself.
        if self.is_voter() || !follower.has_quorate_leader {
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
        let replaces_silent_voter = (self.configured_predecessor())
            .is_some_and(|old| self.responding_predecessor != Some(old.key));
        let is_replacement = is_at_old_address || replaces_silent_voter;
        let Some(reassignment) = &record.reassignment else {
            return is_replacement;
        };
        let has_own_id = |keys: &[ReplicaKey]| keys.iter().any(|key| key.id == local.id);
        has_own_id(&reassignment.target)
            && (is_replacement
                || reassignment.target.contains(&local) && has_own_id(&reassignment.original))
    }

    /// Returns the voter that has this node's id and another directory, if the configuration lists
    /// this node as a voter.
    fn configured_predecessor(&self) -> Option<&Voter> {
        let id = self.local_id();
        self.config.voters.get(id).filter(|_| !self.is_voter())?;
        self.voters_record()?.voters.get(id)
    }

    /// Returns the address to probe in order to learn whether the old directory of this node's id
    /// still runs.
    pub(crate) fn predecessor_address(&self) -> Option<Endpoint> {
        let old = &self.configured_predecessor()?.endpoint;
        (old.is_known() && *old != self.config.local_endpoint).then(|| old.clone())
    }

    /// Records whether a probe of `endpoint` has found the old directory of this node's id.
    pub(crate) fn note_predecessor_probe(&mut self, endpoint: &Endpoint, found: ProbeResult) {
        if let Some(old) = self.configured_predecessor()
            && old.endpoint == *endpoint
        {
            self.responding_predecessor = match found {
                ProbeResult::Nobody => None,
                ProbeResult::Unnamed => Some(old.key),
                ProbeResult::Process(replica, _) => Some(replica),
            };
        }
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
        let is_emptied =
            (self.voters().get(id)).is_some_and(|old| !old.key.matches(process.replica));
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
            || self.is_unable_to_read_log(voter.key)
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
