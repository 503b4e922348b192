//! Majority arithmetic for elections and for the high watermark. The roles decide which votes and
//! offsets may be counted.

use alloc::vec::Vec;
use quorate_types::{NodeId, Offset, VoterSet};

/// Returns the largest offset that a majority of `ends` has reached.
///
/// Each element is the flushed end offset of one voter, including the leader, or `None` if unknown
/// (KIP-595, Fetch, step 3; Kafka `LeaderState.maybeUpdateHighWatermark`).
pub(crate) fn majority_offset<I>(ends: I) -> Option<Offset>
where
    I: Iterator<Item = Option<Offset>> + Clone,
{
    let majority = ends.clone().count() / 2 + 1;
    let reached_by_majority = |offset: &Offset| {
        let reached = ends.clone().flatten().filter(|end| end >= offset).count();
        reached >= majority
    };
    ends.clone().flatten().filter(reached_by_majority).max()
}

/// The votes of one election.
#[derive(Clone, Debug)]
pub(crate) struct VoteTally {
    votes: Vec<(NodeId, Option<bool>)>,
    /// The number of votes needed to win.
    votes_needed: usize,
    /// The voters whose votes count only if the election is unanimous.
    voters_counted_if_unanimous: Vec<NodeId>,
}

impl VoteTally {
    /// Creates a tally for `voters` in which `local` has voted for itself.
    ///
    /// # Panics
    /// Panics if `local` is not a voter, because observers never run for election.
    pub(crate) fn new(voters: &VoterSet, local: NodeId) -> Self {
        let mut tally = Self {
            votes: voters
                .voters()
                .iter()
                .map(|voter| (voter.key.id, None))
                .collect(),
            votes_needed: voters.majority(),
            voters_counted_if_unanimous: Vec::new(),
        };
        assert!(
            tally.record_vote(local, true),
            "an observer stood for election"
        );
        tally
    }

    /// Makes the election require the votes of all voters.
    pub(crate) fn require_unanimity(mut self) -> Self {
        self.votes_needed = self.votes.len();
        self
    }

    /// Makes the vote of `voter` count only in a unanimous election, because the voter may have
    /// lost records.
    pub(crate) fn count_only_if_unanimous(&mut self, voter: NodeId) {
        if !self.voters_counted_if_unanimous.contains(&voter) {
            self.voters_counted_if_unanimous.push(voter);
        }
    }

    /// Records the response of `voter`, replacing any earlier one. Returns `false` if it is not a
    /// voter.
    pub(crate) fn record_vote(&mut self, voter: NodeId, granted: bool) -> bool {
        match self.votes.iter_mut().find(|(id, _)| *id == voter) {
            Some((_, vote)) => {
                *vote = Some(granted);
                true
            }
            None => false,
        }
    }

    /// Returns whether `voter` granted its vote, or `None` if it has not responded.
    pub(crate) fn recorded_vote(&self, voter: NodeId) -> Option<bool> {
        let entry = self.votes.iter().find(|(id, _)| *id == voter);
        entry.and_then(|(_, vote)| *vote)
    }

    /// Returns whether the voters selected by `grants` are enough to win.
    fn would_win_with_votes(&self, grants: impl Fn(NodeId, Option<bool>) -> bool) -> bool {
        let granting = self.votes.iter().filter(|(id, vote)| grants(*id, *vote));
        let sure = granting
            .clone()
            .filter(|(id, _)| !self.voters_counted_if_unanimous.contains(id));
        sure.count() >= self.votes_needed || granting.count() == self.votes.len()
    }

    pub(crate) fn is_won(&self) -> bool {
        self.would_win_with_votes(|_, vote| vote == Some(true))
    }

    /// Returns whether so many voters have refused that the election cannot be won.
    pub(crate) fn is_lost(&self) -> bool {
        self.is_lost_without_voters(&[])
    }

    /// Returns whether the election is lost, assuming that the voters in `gone` will not respond.
    pub(crate) fn is_lost_without_voters(&self, gone: &[NodeId]) -> bool {
        !self.would_win_with_votes(|id, vote| vote.unwrap_or(!gone.contains(&id)))
    }

    /// Returns whether the voters that have responded would be enough to win, without those that
    /// have refused and are among the `opponents`.
    pub(crate) fn could_win_with_responders(&self, opponents: &[NodeId]) -> bool {
        self.would_win_with_votes(|id, vote| {
            vote.is_some_and(|granted| granted || !opponents.contains(&id))
        })
    }

    /// Returns the voters that refused their vote, ascending by id.
    pub(crate) fn refusing_voters(&self) -> Vec<NodeId> {
        let refused = self.votes.iter().filter(|(_, vote)| *vote == Some(false));
        refused.map(|(id, _)| *id).collect()
    }

    /// Returns the voters that granted their vote, ascending by id.
    pub(crate) fn granting_voters(&self) -> Vec<NodeId> {
        let granted = self.votes.iter().filter(|(_, vote)| *vote == Some(true));
        granted.map(|(id, _)| *id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Rng;
    use quorate_types::{Endpoint, ReplicaKey, Voter};

    fn voters(count: i32) -> VoterSet {
        let voter = |id| Voter {
            key: ReplicaKey::of(id),
            endpoint: Endpoint {
                host: "h".into(),
                port: 1,
            },
        };
        VoterSet::new((1..=count).map(voter).collect())
    }

    /// Computes the majority offset by sorting, as a reference implementation.
    fn naive_majority_offset(ends: &[Option<Offset>]) -> Option<Offset> {
        let mut sorted = ends.to_vec();
        sorted.sort();
        sorted.reverse();
        sorted.get(sorted.len() / 2).copied().flatten()
    }

    /// Conformance 125. Checks that `majority_offset` agrees with a sorting implementation on
    /// random inputs.
    #[test]
    fn majority_offset_matches_a_naive_implementation() {
        let mut rng = Rng::new(3);
        for _ in 0..20_000 {
            let count = rng.next_index(8);
            let mut ends = Vec::new();
            for _ in 0..count {
                let offset = i64::try_from(rng.next_below(6)).unwrap();
                ends.push((rng.next_below(4) > 0).then_some(Offset(offset)));
            }
            assert_eq!(
                majority_offset(ends.iter().copied()),
                naive_majority_offset(&ends),
                "{ends:?}"
            );
        }
    }

    #[test]
    fn vote_tally_matches_a_naive_implementation() {
        let mut rng = Rng::new(4);
        for _ in 0..5_000 {
            let count = i32::try_from(rng.next_index(7)).unwrap() + 1;
            let mut tally = VoteTally::new(&voters(count), 1);
            let mut responses = alloc::collections::BTreeMap::from([(1, true)]);
            for _ in 0..rng.next_index(6) {
                let voter = i32::try_from(rng.next_index(7)).unwrap() + 1;
                let granted = rng.next_below(2) == 0;
                assert_eq!(tally.record_vote(voter, granted), voter <= count);
                if voter <= count {
                    responses.insert(voter, granted);
                }
            }
            let total = usize::try_from(count).unwrap();
            let granted = responses.values().filter(|granted| **granted).count();
            let refused = responses.len() - granted;
            assert_eq!(tally.is_won(), 2 * granted > total);
            assert_eq!(tally.is_lost(), 2 * (total - refused) <= total);
        }
    }

    /// Conformance 102. Checks that a sole voter wins with its own vote.
    #[test]
    fn sole_voter_wins_its_election_at_once() {
        let tally = VoteTally::new(&voters(1), 1);
        assert!(tally.is_won());
        assert_eq!(tally.granting_voters(), [1]);
    }

    /// Conformance 73, 102, 103. Checks that a candidate among three voters wins with one other
    /// vote, and loses with two refusals.
    #[test]
    fn three_voter_election_is_won_by_one_grant_and_lost_by_two_rejections() {
        let mut tally = VoteTally::new(&voters(3), 2);
        assert!(!tally.is_won() && !tally.is_lost());
        tally.record_vote(1, false);
        assert!(!tally.is_lost() && tally.is_lost_without_voters(&[3]));
        tally.record_vote(3, false);
        assert!(tally.is_lost());
        tally.record_vote(3, true);
        assert!(tally.is_won());
        assert_eq!(tally.granting_voters(), [2, 3]);
        assert_eq!(tally.recorded_vote(1), Some(false));
    }
}
