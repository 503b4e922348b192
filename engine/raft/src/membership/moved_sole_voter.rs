//! Keeps a sole voter at a new address from growing while its log lists the old one.
//!
//! Such a voter may be a clone, whose original still runs at the old address. New voters would call
//! the original, which would then take itself for an outdated copy and stop (see `outgrown`).
//!
//! A voter normally verifies its new address with a probe, but behind a NAT it may not reach
//! itself. So each observer also reports the address at which it has reached its leader.

use crate::raft::{Raft, State};
use quorate_types::{Endpoint, ReplicaKey};

impl Raft {
    /// Returns the checksum of the address at which this observer has reached its leader, or 0.
    #[inline]
    pub(crate) fn reached_leader_address_checksum(&self) -> u32 {
        match (&self.state, &self.leader_endpoint) {
            (State::Follower(follower), Some(endpoint))
                if !self.is_voter() && follower.has_reached_leader_address =>
            {
                endpoint.checksum()
            }
            _ => 0,
        }
    }

    /// Returns the address in the log, if this is a sole voter that advertises another one.
    #[inline]
    fn old_address_of_sole_voter(&self) -> Option<&Endpoint> {
        let [only] = self.voters().voters() else {
            return None;
        };
        let has_moved = only.endpoint.is_known() && only.endpoint != self.config.local_endpoint;
        (has_moved && self.has_voters_in_log()).then_some(&only.endpoint)
    }

    fn has_observer_reached_leader_at(&self, observer: ReplicaKey, address: &Endpoint) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let stamp = (leader.observers.get(observer)).and_then(|one| one.sender_metadata);
        stamp.is_some_and(|stamp| stamp.leader_address_checksum == address.checksum())
    }

    /// Accepts the new address of this sole voter if `observer` has reached it there.
    #[inline]
    pub(super) fn verify_own_address_by_observer(&mut self, observer: ReplicaKey) {
        let own = &self.config.local_endpoint;
        if self.old_address_of_sole_voter().is_some()
            && self.has_observer_reached_leader_at(observer, own)
        {
            self.change_voter_address(self.config.local, own.clone());
        }
    }

    /// Returns whether `observer` would call this leader, and no other process, as a voter.
    pub(super) fn is_own_listed_address_valid_for(&self, observer: ReplicaKey) -> bool {
        self.old_address_of_sole_voter()
            .is_none_or(|old| self.has_observer_reached_leader_at(observer, old))
    }
}
