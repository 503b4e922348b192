//! Keeps leadership away from a voter that is still building its key index.
//!
//! Such a leader can append, but conditions and reads by key wait for its index. It is the last
//! choice as a successor, and if it wins an election anyway, it transfers leadership to a voter
//! that has an index. This is only a preference: if no voter has one, the leader stays.

use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::transfer::TransferCause;
use alloc::vec::Vec;
use quorate_types::{Instant, NodeId, ReplicaKey};

/// How long a build must have lasted before it is worth a transfer.
const BUILD_DURATION_MIN_MS: u64 = 1_000;

/// The interval at which a leader without an index looks for a successor.
const SUCCESSOR_SEARCH_INTERVAL_MS: u64 = 100;

/// How many fetch timeouts a leader waits after a transfer that has failed, because each attempt
/// can pause appends.
const FETCH_TIMEOUTS_BETWEEN_TRANSFERS: u64 = 5;

impl Raft {
    /// Reports whether this replica is building its key index.
    pub fn set_building_key_index(&mut self, now: Instant, is_building: bool) {
        if is_building == self.is_building_key_index() {
            return;
        }
        self.leader_eligibility.key_index_build_start = is_building.then_some(now);
        let transfer_at = self.first_key_index_transfer_at(now);
        if let State::Leader(leader) = &mut self.state {
            leader.transfer_state.key_index_transfer_at = transfer_at;
        }
    }

    pub(crate) fn is_building_key_index(&self) -> bool {
        self.leader_eligibility.key_index_build_start.is_some()
    }

    /// Returns whether this voter is building its key index while its leader is not.
    #[must_use]
    pub fn lacks_key_index_that_leader_has(&self) -> bool {
        self.is_building_key_index()
            && self.is_voter()
            && matches!(&self.state, State::Follower(follower) if follower.has_fetched)
            && !self.leader_eligibility.is_leader_building_key_index
    }

    /// Returns when a leader should first look for a successor, or `None` if it has its index.
    pub(super) fn first_key_index_transfer_at(&self, now: Instant) -> Option<Instant> {
        let start = self.leader_eligibility.key_index_build_start?;
        let earliest = now.plus_ms(SUCCESSOR_SEARCH_INTERVAL_MS);
        Some(start.plus_ms(BUILD_DURATION_MIN_MS).max(earliest))
    }

    /// Transfers leadership to a live, caught-up voter that has a key index, if that is due.
    pub(crate) fn maybe_transfer_for_key_index(&mut self, now: Instant, out: &mut Outputs) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        let transfer_at = leader.transfer_state.key_index_transfer_at;
        if transfer_at.is_none_or(|due| due > now) {
            return;
        }
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        let own_severity = self.disk_trouble().severity();
        let is_better = |key: &ReplicaKey| {
            leader.voters.get(&key.id).is_some_and(|voter| {
                !voter.is_building_key_index()
                    && self.may_choose_as_successor(key.id)
                    && !voter.is_ineligible_to_lead()
                    && voter.disk_problems.severity() <= own_severity
                    && voter.is_live(now, fetch_timeout_ms)
                    && voter.has_caught_up_within(now, fetch_timeout_ms)
            })
        };
        // Starting a transfer would abort the one in progress, which may be an operator's.
        let is_idle = leader.transfer_state.active_transfer.is_none();
        let successors = self.ranked_successors(now, leader).into_iter();
        let successors = successors.filter(|key| is_idle && is_better(key));
        let successors: Vec<NodeId> = successors.map(|key| key.id).collect();
        let successor = self.first_quickly_elected(now, &successors);
        let pause_ms = match successor {
            Some(_) => fetch_timeout_ms.saturating_mul(FETCH_TIMEOUTS_BETWEEN_TRANSFERS),
            None => SUCCESSOR_SEARCH_INTERVAL_MS,
        };
        if let State::Leader(leader) = &mut self.state {
            leader.transfer_state.key_index_transfer_at = Some(now.plus_ms(pause_ms));
        }
        if let Some(successor) = successor {
            self.begin_transfer(now, successor, TransferCause::KeyIndex, None, out);
        }
    }
}
