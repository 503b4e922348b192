//! Moves leadership to the voter that the operator prefers (`quorum.leader.priorities`).
//!
//! A leader that has served its shortest term hands over to a voter with a higher priority.
//!
//! A voter with a negative priority is a *last resort*, such as a tie-breaker that clients cannot
//! reach. It gets the leadership only from a leader that cannot go on, and only if no other voter
//! can take it. It also starts its elections late. It cannot be barred from them, because it may
//! be the only live voter with all committed records. If it wins, it hands over as soon as another
//! voter has caught up, even a demoted one.
//!
//! Priorities play no part in granting votes, because a preferred candidate with a short log could
//! then block every election.

use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use crate::transfer::TransferCause;
use crate::transfer::trouble::Severity;
use alloc::vec::Vec;
use core::cmp::Reverse;
use quorate_types::{Instant, NodeId};

/// The interval at which a leader of last resort looks for a successor.
const SUCCESSOR_SEARCH_INTERVAL_MS: u64 = 100;

/// The shortest and the longest pause between two transfers of a last resort.
const TRANSFER_PAUSE_MS: (u64, u64) = (2_000, 60_000);

/// How much a voter is wanted as the leader, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Preference {
    LastResort,
    /// The voter was too slow as a leader, kept failing as one, or failed to take over.
    Demoted,
    Priority(i32),
}

/// The growing pause between the transfers of a last resort. It outlives a leadership, because a
/// successor that cannot serve hands the leadership back.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LastResortBackoff {
    pause_ms: u64,
    ends_at: Instant,
}

impl LastResortBackoff {
    /// Records a transfer, and returns the earliest time of the next one.
    fn on_transfer(&mut self, now: Instant) -> Instant {
        let (shortest_ms, longest_ms) = TRANSFER_PAUSE_MS;
        let is_repeated = now.ms_since(self.ends_at) < longest_ms;
        let doubled_ms = if is_repeated { 2 * self.pause_ms } else { 0 };
        self.pause_ms = doubled_ms.clamp(shortest_ms, longest_ms);
        self.ends_at = now.plus_ms(self.pause_ms);
        self.ends_at
    }
}

impl Raft {
    /// Returns whether voter `id` should lead only while no other can, because its priority is
    /// negative.
    #[must_use]
    pub fn is_last_resort(&self, id: NodeId) -> bool {
        self.config.hand_over.is_last_resort(id)
    }

    /// Returns whether a leader that could go on may hand over to voter `id`.
    pub(super) fn may_choose_as_successor(&self, id: NodeId) -> bool {
        !self.is_last_resort(id) || self.is_last_resort(self.local_id())
    }

    pub(super) fn leader_preference(&self, now: Instant, id: NodeId) -> Preference {
        match self.configured_preference(id) {
            Preference::Priority(_) if self.is_demoted(now, id) => Preference::Demoted,
            configured => configured,
        }
    }

    fn configured_preference(&self, id: NodeId) -> Preference {
        match self.is_last_resort(id) {
            true => Preference::LastResort,
            false => Preference::Priority(self.config.hand_over.priority(id)),
        }
    }

    /// Returns when a newly elected leader first looks for a voter with a higher priority, or
    /// `None` if there can be none.
    pub(super) fn first_priority_check_deadline(&self, now: Instant) -> Option<Instant> {
        if self.is_last_resort(self.local_id()) {
            let backoff = self.leader_eligibility.last_resort_backoff;
            let soonest = now.plus_ms(SUCCESSOR_SEARCH_INTERVAL_MS);
            return Some(soonest.max(backoff.ends_at));
        }
        let hand_over = &self.config.hand_over;
        let own = hand_over.priority(self.local_id());
        // Include nodes that may only become voters later.
        let may_find = (hand_over.priorities.iter()).any(|(_, priority)| *priority > own);
        may_find.then(|| now.plus_ms(hand_over.term_min_ms))
    }

    /// Periodically transfers leadership to a voter that outranks this leader.
    pub(crate) fn maybe_transfer_by_priority(&mut self, now: Instant, out: &mut Outputs) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        let deadline = leader.transfer_state.priority_check_deadline;
        if deadline.is_none_or(|due| due > now) {
            return;
        }
        // Starting a transfer would abort the one in progress, which may be an operator's.
        let is_idle = leader.transfer_state.active_transfer.is_none();
        let found = is_idle.then(|| self.preferred_successor(now)).flatten();
        let next_check_at = match (self.is_last_resort(self.local_id()), found) {
            (true, Some(_)) => self.leader_eligibility.last_resort_backoff.on_transfer(now),
            (true, None) => now.plus_ms(SUCCESSOR_SEARCH_INTERVAL_MS),
            (false, Some(_)) => now.plus_ms(self.config.hand_over.term_min_ms.max(1)),
            (false, None) => now.plus_ms(self.config.fetch_timeout_ms.max(1)),
        };
        if let State::Leader(leader) = &mut self.state {
            leader.transfer_state.priority_check_deadline = Some(next_check_at);
        }
        if let Some(id) = found {
            self.begin_transfer(now, id, TransferCause::Priority, None, out);
        }
    }

    /// Returns the caught-up voter with the highest priority, if it outranks this leader. Voters
    /// that have a disk problem, may not lead or are being removed are skipped. So are those that
    /// lack their key index, or would be slow to elect or sick as leaders, unless this leader is a
    /// last resort and finds no other.
    fn preferred_successor(&mut self, now: Instant) -> Option<NodeId> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        // A demotion does not count against the leader, which may have taken over after recovering.
        let own = self.configured_preference(self.local_id());
        let can_lead = |voter: &&Progress| {
            voter.disk_problems.severity() == Severity::Healthy
                && !voter.is_ineligible_to_lead()
                && !self.is_voter_being_removed(voter.key)
                && voter.has_caught_up_within(now, self.config.fetch_timeout_ms)
                && self.leader_preference(now, voter.key.id) > own
        };
        let mut preferred = Vec::from_iter(leader.voters.values().filter(can_lead));
        preferred.sort_by_key(|voter| Reverse(self.leader_preference(now, voter.key.id)));
        let best = preferred.first().map(|voter| voter.key.id);
        preferred.retain(|voter| {
            !voter.is_building_key_index() && !self.would_hand_back(now, leader, voter.key.id)
        });
        let ids = Vec::from_iter(preferred.iter().map(|voter| voter.key.id));
        self.first_quickly_elected(now, &ids)
            .or(best.filter(|_| own == Preference::LastResort))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_of_a_last_resort_grows_while_the_leadership_keeps_returning() {
        let (mut backoff, mut now) = (LastResortBackoff::default(), Instant::default());
        for seconds in [2, 4, 8, 16, 32, 60, 60] {
            let next = backoff.on_transfer(now);
            assert_eq!(next, now.plus_ms(seconds * 1000));
            now = next;
        }
        now = now.plus_ms(60_000);
        assert_eq!(backoff.on_transfer(now), now.plus_ms(2_000));
    }
}
