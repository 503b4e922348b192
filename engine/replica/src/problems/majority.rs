//! Detects that a node cannot reach a majority of the voters, which is the worst state of a quorum.
//!
//! The evidence is the list of unreachable peers. A peer enters that list only after it has failed
//! for a second, so an election or a quick restart is not mistaken for a lost majority.

use quorate_raft::{Instant, NodeId, Raft};
use quorate_wire::problems::{Problem, ProblemKind, Problems};
use std::fmt;

/// The words by which a command recognizes a [`LostMajority`] in a node's error message.
const LOST_MAJORITY_PHRASE: &str = " reaches only ";

/// The voters that a node cannot reach, if the remaining ones are no majority.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostMajority {
    /// The node that has made this observation.
    pub reporting_node: NodeId,
    /// The number of voters in the quorum.
    pub voter_count: usize,
    /// The ids of the voters that the node cannot reach.
    pub unreachable_voters: Vec<NodeId>,
    /// The unreachable voters that run with another data directory, so starting them cannot help.
    pub emptied_voters: Vec<NodeId>,
}

impl LostMajority {
    /// Returns `None` if a majority remains without `unreachable_voters`.
    #[must_use]
    pub fn new(
        reporting_node: NodeId,
        voter_count: usize,
        unreachable_voters: Vec<NodeId>,
    ) -> Option<Self> {
        (voter_count > 0 && 2 * unreachable_voters.len() >= voter_count).then_some(Self {
            reporting_node,
            voter_count,
            unreachable_voters,
            emptied_voters: Vec::new(),
        })
    }

    /// Returns `None` if the node has a working leader, or may still reach a majority.
    #[must_use]
    pub fn detect(now: Instant, raft: &Raft, problems: &Problems) -> Option<Self> {
        let has_leader = raft
            .following()
            .is_some_and(|leader| leader.has_fetched && leader.fetch_deadline >= now);
        if has_leader || raft.leads_for_sure(now) {
            return None;
        }
        let problems = problems.current(now);
        let is_unreachable = |id: &NodeId| {
            let address = raft.voter_address(*id).map(ToString::to_string);
            let concerns_voter = |problem: &Problem| {
                problem.kind == ProblemKind::Unreachable
                    && Some(&problem.address) == address.as_ref()
            };
            // A node that has returned with an empty disk is not the voter.
            let is_gone = problems.iter().any(concerns_voter) || raft.has_wrong_directory_id(*id);
            *id != raft.node_id() && is_gone && !raft.is_delivering_to(now, *id)
        };
        let voters = raft.voters().voters();
        let ids = voters.iter().map(|voter| voter.key.id);
        let unreachable = ids.filter(is_unreachable).collect();
        let mut lost = Self::new(raft.node_id(), voters.len(), unreachable)?;
        lost.emptied_voters.clone_from(&lost.unreachable_voters);
        (lost.emptied_voters).retain(|id| raft.has_wrong_directory_id(*id));
        Some(lost)
    }

    /// Returns the rest of `message` from where it describes a lost majority, if it does.
    #[must_use]
    pub fn find_in_message(message: &str) -> Option<&str> {
        let (before, _) = message.split_once(LOST_MAJORITY_PHRASE)?;
        Some(&message[before.rfind("node ")?..])
    }

    /// Returns one sentence that names the state.
    #[must_use]
    pub fn summary(&self) -> String {
        let Self {
            reporting_node: node,
            voter_count: voters,
            ..
        } = self;
        let reached = voters.saturating_sub(self.unreachable_voters.len());
        format!(
            "node {node}{LOST_MAJORITY_PHRASE}{reached} of {voters} voters, so it has no majority \
             and cannot commit"
        )
    }

    /// Returns what the operator should do.
    #[must_use]
    pub fn advice(&self) -> String {
        let names = |ids: &[NodeId]| {
            Vec::from_iter(ids.iter().map(|id| format!("node {id}"))).join(" and ")
        };
        let mut down = self.unreachable_voters.clone();
        down.retain(|id| !self.emptied_voters.contains(id));
        let start = (!down.is_empty()).then(|| {
            let nodes = names(&down);
            format!("Start {nodes}, or repair the network between the peer ports. ")
        });
        let put_back = (!self.emptied_voters.is_empty()).then(|| {
            let nodes = names(&self.emptied_voters);
            format!(
                "The data directory of {nodes} is not the one that the quorum knows, so it has no \
                 vote. Check its volume, and put the old directory back. "
            )
        });
        format!(
            "{}{}If the data is gone, see \"If the majority is lost for good\" in docs/repair.md",
            start.unwrap_or_default(),
            put_back.unwrap_or_default()
        )
    }
}

impl fmt::Display for LostMajority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}. {}", self.summary(), self.advice())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn majority_is_lost_when_half_of_the_voters_are_down() {
        for (voters, tolerated) in [(1, 0), (2, 0), (3, 1), (4, 1), (5, 2)] {
            assert!(LostMajority::new(9, voters, vec![1; tolerated]).is_none());
            assert!(LostMajority::new(9, voters, vec![1; tolerated + 1]).is_some());
        }
        assert!(LostMajority::new(9, 0, Vec::new()).is_none());
    }

    #[test]
    fn advice_asks_to_start_only_the_voters_that_still_have_their_data() {
        let advice = |emptied: &[NodeId]| {
            let mut lost = LostMajority::new(3, 3, vec![1, 2]).expect("no majority");
            lost.emptied_voters = emptied.to_vec();
            lost.advice()
        };
        assert!(advice(&[]).starts_with("Start node 1 and node 2, or"));
        assert!(advice(&[1]).starts_with("Start node 2, or"));
        assert!(advice(&[1]).contains("directory of node 1 is"));
        assert!(advice(&[1, 2]).starts_with("The data directory of node 1 and node 2 is"));
    }
}
