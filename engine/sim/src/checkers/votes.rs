//! One vote per epoch and voter, on disk before anybody hears of it, remembered across crashes, and
//! not given again by a voter that lost its disk. And no epoch without somebody who had a reason.

use super::Violation;
use quorate_raft::{ElectionState, Epoch, NodeId};
use std::collections::BTreeMap;

/// The votes as disks hold them and as nodes speak of them.
#[derive(Debug, Default)]
pub struct Votes {
    given: BTreeMap<(NodeId, Epoch), NodeId>,
    durable: BTreeMap<NodeId, ElectionState>,
    /// Of voters with a new disk: the first epoch in which their votes count.
    over: BTreeMap<NodeId, Epoch>,
    /// Of voters with a new disk: the last epoch in which a lost disk may have voted.
    lost_until: BTreeMap<NodeId, Epoch>,
    /// The newest epoch that any disk has held.
    newest: Epoch,
}

impl Votes {
    /// The disk of `node` holds `election` now.
    ///
    /// # Errors
    /// If the epoch went back, nobody had begun it, or the vote of an epoch is a second one.
    pub fn on_persisted(&mut self, node: NodeId, election: ElectionState) -> Result<(), Violation> {
        let before = self.durable.get(&node).copied().unwrap_or_default();
        if election.epoch > self.newest {
            self.newest = election.epoch;
            let stands = election.leader_id == Some(node)
                || election.voted.is_some_and(|voted| voted.id == node);
            // Who led an epoch never does so again, and so it ends it. A slow disk may have held
            // only its candidacy.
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

    /// Somebody stood for election in `epoch`. Others may store it first: a response names it
    /// while the candidate's disk is still at work. A stray counts too where the log names the
    /// voters, because they cannot tell it from a new voter.
    pub fn on_candidate(&mut self, epoch: Epoch) {
        self.newest = self.newest.max(epoch);
    }

    /// The disk of `node` is looked at and holds `election`. What it held in between is not known.
    ///
    /// # Errors
    /// If the epoch went back, or the vote of an epoch is a second one.
    pub fn on_seen(&mut self, node: NodeId, election: ElectionState) -> Result<(), Violation> {
        let before = self.durable.insert(node, election).unwrap_or_default();
        if before.epoch > election.epoch {
            let (from, to) = (before.epoch, election.epoch);
            return Err(Violation::ElectionWentBack { node, from, to });
        }
        let itself = election.leader_id.filter(|leader| *leader == node);
        match (itself, election.voted) {
            (Some(leader), _) => self.give(node, election.epoch, leader),
            (None, Some(voted)) => self.vote(node, election.epoch, voted.id),
            (None, None) => Ok(()),
        }
    }

    /// `voter` tells `candidate`, another node or itself, that it has its vote in `epoch`.
    ///
    /// # Errors
    /// If its disk does not hold that vote yet, or it gave another one.
    pub fn on_told(
        &mut self,
        voter: NodeId,
        epoch: Epoch,
        candidate: NodeId,
    ) -> Result<(), Violation> {
        let durable = self.durable.get(&voter).copied().unwrap_or_default();
        let holds = durable.epoch > epoch
            || durable.epoch == epoch && durable.voted.is_some_and(|voted| voted.id == candidate)
            // Who leads has voted for itself; who follows has kept its vote or its leader.
            || durable.epoch == epoch && durable.leader_id.is_some();
        if !holds {
            return Err(Violation::VoteNotDurable {
                voter,
                epoch,
                candidate,
            });
        }
        self.vote(voter, epoch, candidate)
    }

    /// A new disk does not know the votes of the lost one, and may stand in their epochs. The other
    /// voters must refuse it, so that vote counts only if it leads.
    fn vote(&mut self, voter: NodeId, epoch: Epoch, candidate: NodeId) -> Result<(), Violation> {
        match voter == candidate
            && self
                .lost_until
                .get(&voter)
                .is_some_and(|last| epoch <= *last)
        {
            true => Ok(()),
            false => self.give(voter, epoch, candidate),
        }
    }

    /// `node` restarted and read `election` from its disk.
    ///
    /// # Errors
    /// If that is not what was durable.
    pub fn on_recovered(&self, node: NodeId, election: ElectionState) -> Result<(), Violation> {
        let durable = self.durable.get(&node).copied().unwrap_or_default();
        if stored(durable) == stored(election) || election.epoch > durable.epoch {
            return Ok(());
        }
        // A write that was not reported any more may have landed.
        let keeps_vote = election.voted.map(|voted| voted.id)
            == durable.voted.map(|voted| voted.id)
            || election.leader_id.is_some();
        if election.epoch == durable.epoch && (durable.voted.is_none() || keeps_vote) {
            return Ok(());
        }
        Err(Violation::RecoveredWrongElection { node })
    }

    /// The disk of `node` is gone, and an empty one in its place. What it had given stays given,
    /// but for epochs that the other `voters` have all left: nobody can be elected in these any
    /// more.
    pub fn on_disk_lost(&mut self, node: NodeId, voters: impl Iterator<Item = NodeId>) {
        self.durable.remove(&node);
        let others = voters.filter(|voter| *voter != node);
        let epochs = others.map(|id| self.durable.get(&id).map_or(Epoch(0), |seen| seen.epoch));
        let epochs: Vec<Epoch> = epochs.collect();
        let reached = epochs.iter().copied().max().unwrap_or_default();
        // A candidacy that no other voter has stored ended with the disk.
        (self.given).retain(|(voter, epoch), _| *voter != node || *epoch <= reached);
        self.lost_until.insert(node, reached);
        self.over
            .insert(node, epochs.into_iter().min().unwrap_or_default());
    }

    /// The empty disk of `node` has the directory id of the old one. So the node cannot know that
    /// it has voted. The candidates must refuse its votes, which the checker of leaders shows.
    pub fn on_directory_reused(&mut self, node: NodeId) {
        self.given.retain(|(voter, _), _| *voter != node);
    }

    fn give(&mut self, voter: NodeId, epoch: Epoch, to: NodeId) -> Result<(), Violation> {
        if self.over.get(&voter).is_some_and(|over| epoch < *over) {
            return Ok(());
        }
        match self.given.insert((voter, epoch), to) {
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

/// What the file format keeps of an election (version 0 has no directory ids).
fn stored(election: ElectionState) -> (Epoch, Option<NodeId>, Option<NodeId>) {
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
    fn vote_that_is_told_before_it_is_written_is_found() {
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
    fn second_vote_and_falling_epoch_are_found() {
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
    fn vote_that_was_lost_with_the_disk_is_not_given_again() {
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
    fn new_disk_may_stand_in_an_epoch_of_the_lost_one_but_not_lead() {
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
    fn epoch_that_nobody_stood_for_is_found() {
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
    fn leader_that_voted_for_another_is_found() {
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
    fn forgotten_vote_is_found_at_the_restart() {
        let mut votes = Votes::default();
        votes.on_persisted(3, voted(2, 3)).unwrap();
        votes.on_persisted(1, voted(2, 3)).unwrap();
        assert_eq!(votes.on_recovered(1, voted(2, 3)), Ok(()));
        assert_eq!(votes.on_recovered(1, voted(3, 1)), Ok(()));
        assert!(votes.on_recovered(1, voted(1, 3)).is_err());
        assert!(votes.on_recovered(1, ElectionState::default()).is_err());
    }
}
