//! Checks the voting rules.
//!
//! A voter casts at most one vote per epoch, persists it before sending it, and remembers it across
//! crashes. A voter that lost its disk must not vote again in the same epoch. Only a candidate or
//! the previous leader may start a new epoch.

use super::Violation;
use quorate_raft::{ElectionState, Epoch, NodeId};
use std::collections::BTreeMap;

/// Tracks the votes that nodes have persisted and sent.
#[derive(Debug, Default)]
pub struct Votes {
    cast_votes: BTreeMap<(NodeId, Epoch), NodeId>,
    persisted_election_states: BTreeMap<NodeId, ElectionState>,
    /// The first epoch in which votes are still checked, for each voter whose disk was replaced.
    first_checked_epoch: BTreeMap<NodeId, Epoch>,
    /// The last epoch in which each voter may have voted before it lost its disk.
    last_epoch_before_disk_loss: BTreeMap<NodeId, Epoch>,
    /// The highest epoch that any node has persisted or campaigned in.
    highest_epoch: Epoch,
}

impl Votes {
    /// Records that `node` has persisted `election`.
    ///
    /// # Errors
    /// Fails if the epoch decreased, if no candidate started it, or if the node voted twice in it.
    pub fn on_persisted(&mut self, node: NodeId, election: ElectionState) -> Result<(), Violation> {
        let before = self
            .persisted_election_states
            .get(&node)
            .copied()
            .unwrap_or_default();
        if election.epoch > self.highest_epoch {
            self.highest_epoch = election.epoch;
            let stands = election.leader_id == Some(node)
                || election.voted.is_some_and(|voted| voted.id == node);
            // A former leader never resumes its epoch, so it moves on to the next one. With a slow
            // disk, only its candidacy may have been persisted.
            let stood = before.voted.is_some_and(|voted| voted.id == node)
                && before.leader_id.is_none()
                && before.epoch.0 + 1 == election.epoch.0;
            if !stands && !stood && before.leader_id != Some(node) {
                let epoch = election.epoch;
                return Err(Violation::EpochFromNowhere { node, epoch });
            }
        }
        self.on_seen(node, election)
    }

    /// Records that a candidate has started `epoch`.
    ///
    /// Other nodes may persist the epoch first, because a response can carry it while the
    /// candidate's write is still in progress. If the voter set is stored in the log, a foreign
    /// process also counts as a candidate, because the voters cannot distinguish it from a new
    /// voter.
    pub fn on_candidate(&mut self, epoch: Epoch) {
        self.highest_epoch = self.highest_epoch.max(epoch);
    }

    /// Records the election state found on the disk of `node`. Intermediate states may have been
    /// missed.
    ///
    /// # Errors
    /// Fails if the epoch decreased or the node voted twice in it.
    pub fn on_seen(&mut self, node: NodeId, election: ElectionState) -> Result<(), Violation> {
        let before = self
            .persisted_election_states
            .insert(node, election)
            .unwrap_or_default();
        if before.epoch > election.epoch {
            let from = before.epoch;
            let to = election.epoch;
            return Err(Violation::ElectionWentBack { node, from, to });
        }
        let itself = election.leader_id.filter(|leader| *leader == node);
        match (itself, election.voted) {
            (Some(leader), _) => self.insert_unique_vote(node, election.epoch, leader),
            (None, Some(voted)) => self.record_vote(node, election.epoch, voted.id),
            (None, None) => Ok(()),
        }
    }

    /// Records that `voter` has announced its vote in `epoch` for `candidate`, which may be itself.
    ///
    /// # Errors
    /// Fails if the vote is not yet durable, or if the voter has voted for another candidate.
    pub fn on_told(
        &mut self,
        voter: NodeId,
        epoch: Epoch,
        candidate: NodeId,
    ) -> Result<(), Violation> {
        let durable = self
            .persisted_election_states
            .get(&voter)
            .copied()
            .unwrap_or_default();
        let holds = durable.epoch > epoch
            || durable.epoch == epoch && durable.voted.is_some_and(|voted| voted.id == candidate)
            // A leader has voted for itself. A follower has stored either its vote or its leader.
            || durable.epoch == epoch && durable.leader_id.is_some();
        if !holds {
            return Err(Violation::VoteNotDurable {
                voter,
                epoch,
                candidate,
            });
        }
        self.record_vote(voter, epoch, candidate)
    }

    /// Records a vote, ignoring a node's vote for itself in an epoch from before it lost its disk.
    ///
    /// Such a node has forgotten its votes, so it may campaign in those epochs. The other voters
    /// must reject it, so its own vote counts only if it becomes leader.
    fn record_vote(
        &mut self,
        voter: NodeId,
        epoch: Epoch,
        candidate: NodeId,
    ) -> Result<(), Violation> {
        if voter == candidate
            && self
                .last_epoch_before_disk_loss
                .get(&voter)
                .is_some_and(|last| epoch <= *last)
        {
            Ok(())
        } else {
            self.insert_unique_vote(voter, epoch, candidate)
        }
    }

    /// Checks the election state that `node` read from its disk at a restart.
    ///
    /// # Errors
    /// Fails if the node has lost a persisted epoch or vote.
    pub fn on_recovered(&self, node: NodeId, election: ElectionState) -> Result<(), Violation> {
        let durable = self
            .persisted_election_states
            .get(&node)
            .copied()
            .unwrap_or_default();
        if persisted_election_fields(durable) == persisted_election_fields(election)
            || election.epoch > durable.epoch
        {
            return Ok(());
        }
        // A write may have reached the disk without its completion being reported.
        let keeps_vote = election.voted.map(|voted| voted.id)
            == durable.voted.map(|voted| voted.id)
            || election.leader_id.is_some();
        if election.epoch == durable.epoch && (durable.voted.is_none() || keeps_vote) {
            return Ok(());
        }
        Err(Violation::RecoveredWrongElection { node })
    }

    /// Records that the disk of `node` was replaced with an empty one. The node's earlier votes
    /// still count, except in epochs that all other `voters` have left, where no election can
    /// succeed any more.
    pub fn on_disk_lost(&mut self, node: NodeId, voters: impl Iterator<Item = NodeId>) {
        self.persisted_election_states.remove(&node);
        let others = voters.filter(|voter| *voter != node);
        let epochs = others.map(|id| {
            self.persisted_election_states
                .get(&id)
                .map_or(Epoch(0), |seen| seen.epoch)
        });
        let epochs: Vec<Epoch> = epochs.collect();
        let reached = epochs.iter().copied().max().unwrap_or_default();
        // A candidacy that no other voter has persisted is lost with the disk.
        (self.cast_votes).retain(|(voter, epoch), _| *voter != node || *epoch <= reached);
        self.last_epoch_before_disk_loss.insert(node, reached);
        self.first_checked_epoch
            .insert(node, epochs.into_iter().min().unwrap_or_default());
    }

    /// Forgets the votes of a node whose empty disk reuses the old directory id.
    ///
    /// The node cannot know that it has voted before, so candidates must reject its votes. The
    /// check for one leader per epoch covers that.
    pub fn on_directory_reused(&mut self, node: NodeId) {
        self.cast_votes.retain(|(voter, _), _| *voter != node);
    }

    fn insert_unique_vote(
        &mut self,
        voter: NodeId,
        epoch: Epoch,
        to: NodeId,
    ) -> Result<(), Violation> {
        if self
            .first_checked_epoch
            .get(&voter)
            .is_some_and(|over| epoch < *over)
        {
            return Ok(());
        }
        match self.cast_votes.insert((voter, epoch), to) {
            Some(first) if first != to => Err(Violation::VotedTwice {
                voter,
                epoch,
                first,
                second: to,
            }),
            _ => Ok(()),
        }
    }
}

/// Returns the parts of an election state that the file stores (version 0 has no directory ids).
fn persisted_election_fields(election: ElectionState) -> (Epoch, Option<NodeId>, Option<NodeId>) {
    (
        election.epoch,
        election.leader_id,
        election.voted.map(|voted| voted.id),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_raft::ReplicaKey;

    fn voted(epoch: i32, id: NodeId) -> ElectionState {
        let voted = Some(ReplicaKey::of(id));
        ElectionState {
            epoch: Epoch(epoch),
            leader_id: None,
            voted,
        }
    }

    #[test]
    fn vote_sent_before_it_is_persisted_is_detected() {
        let mut votes = Votes::default();
        let early = votes.on_told(1, Epoch(2), 3);
        assert_eq!(
            early,
            Err(Violation::VoteNotDurable {
                voter: 1,
                epoch: Epoch(2),
                candidate: 3
            })
        );
        votes.on_persisted(3, voted(2, 3)).unwrap();
        votes.on_persisted(1, voted(2, 3)).unwrap();
        assert_eq!(votes.on_told(1, Epoch(2), 3), Ok(()));
        assert!(
            votes.on_told(1, Epoch(2), 2).is_err(),
            "the vote of another"
        );
    }

    #[test]
    fn second_vote_and_falling_epoch_are_detected() {
        let mut votes = Votes::default();
        votes.on_persisted(3, voted(2, 3)).unwrap();
        votes.on_persisted(1, voted(2, 3)).unwrap();
        assert!(matches!(
            votes.on_persisted(1, voted(2, 1)),
            Err(Violation::VotedTwice {
                first: 3,
                second: 1,
                ..
            })
        ));
        assert!(matches!(
            votes.on_persisted(1, voted(1, 3)),
            Err(Violation::ElectionWentBack { .. })
        ));
    }

    #[test]
    fn second_vote_in_an_epoch_after_a_disk_loss_is_detected() {
        let mut votes = Votes::default();
        votes.on_persisted(3, voted(2, 3)).unwrap();
        votes.on_persisted(1, voted(2, 3)).unwrap();
        votes.on_disk_lost(1, 1..=3);
        assert!(matches!(
            votes.on_persisted(1, voted(2, 2)),
            Err(Violation::VotedTwice { .. })
        ));
    }

    #[test]
    fn wiped_node_may_campaign_but_not_lead_in_an_epoch_from_before_the_wipe() {
        let mut votes = Votes::default();
        votes.on_persisted(3, voted(2, 3)).unwrap();
        votes.on_persisted(1, voted(2, 3)).unwrap();
        votes.on_disk_lost(1, 1..=3);
        assert_eq!(votes.on_persisted(1, voted(2, 1)), Ok(()));
        assert_eq!(votes.on_told(1, Epoch(2), 1), Ok(()));
        let leads = ElectionState {
            leader_id: Some(1),
            ..voted(2, 1)
        };
        assert!(matches!(
            votes.on_persisted(1, leads),
            Err(Violation::VotedTwice { .. })
        ));
    }

    #[test]
    fn epoch_without_a_candidate_is_detected() {
        let mut votes = Votes::default();
        let bare = |epoch, leader_id| ElectionState {
            epoch: Epoch(epoch),
            leader_id,
            voted: None,
        };
        assert!(matches!(
            votes.on_persisted(1, bare(1, None)),
            Err(Violation::EpochFromNowhere { node: 1, .. })
        ));
        votes.on_persisted(2, voted(3, 2)).unwrap();
        votes.on_persisted(2, bare(3, Some(2))).unwrap();
        votes.on_persisted(1, bare(3, Some(2))).unwrap();
        assert_eq!(votes.on_persisted(2, bare(4, None)), Ok(()), "it led 3");
        assert!(votes.on_persisted(1, bare(5, None)).is_err());
    }

    #[test]
    fn leader_that_voted_for_another_candidate_in_its_epoch_is_detected() {
        let mut votes = Votes::default();
        votes.on_persisted(3, voted(2, 3)).unwrap();
        votes.on_persisted(1, voted(2, 3)).unwrap();
        let itself = ElectionState {
            epoch: Epoch(2),
            leader_id: Some(1),
            voted: None,
        };
        assert!(matches!(
            votes.on_persisted(1, itself),
            Err(Violation::VotedTwice { .. })
        ));
    }

    #[test]
    fn forgotten_vote_is_detected_at_the_restart() {
        let mut votes = Votes::default();
        votes.on_persisted(3, voted(2, 3)).unwrap();
        votes.on_persisted(1, voted(2, 3)).unwrap();
        assert_eq!(votes.on_recovered(1, voted(2, 3)), Ok(()));
        assert_eq!(votes.on_recovered(1, voted(3, 1)), Ok(()));
        assert!(votes.on_recovered(1, voted(1, 3)).is_err());
        assert!(votes.on_recovered(1, ElectionState::default()).is_err());
    }
}
