//! The cases of `docs/identity.md`, in which a sequence may break a promise.
//!
//! A case must be narrow, or it would hide bugs. So each one needs the mistake that the page
//! describes, and explains only the promises and the nodes that this mistake can affect.

use super::action::Action;
use super::deployment::{Deployment, ORIGINAL, SEPARATE, STRANGER};
use super::promise::Promise;
use crate::faults::voters::node_id_to_index;
use quorate_raft::{NodeId, PeerRejectionReason, Raft, RefusalReason};

/// A situation in which the guards cannot keep a promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Case {
    /// Half or more of the voters are empty, stopped as clones, or late nodes.
    LostMajority,
    /// All voters were wiped, and have bootstrapped a new quorum.
    NewQuorum,
    /// A node has committed records that the voters have given up in a rollback.
    LateNode,
    /// A voter was rolled back alone, and forms a majority with voters that lack writes too.
    ForgetfulVoter,
    /// A voter was rolled back alone to before a change of the voters.
    OldVoterSet,
    /// A copy has started while its original was unreachable.
    UnseenCopy,
    /// An empty node has joined the quorum to which its `--join` led.
    WrongJoin,
    /// A quorum has met a copy of it that runs as a separate quorum.
    Twins,
    /// No voter runs at any address that a node knows.
    LostAddresses,
}

/// What the page tells the operator to do with a node that does not follow.
#[derive(Clone, Copy, Debug)]
pub(super) enum Remedy {
    /// Restart the node with the current addresses in its command.
    Restart,
    /// Start the node with an empty directory.
    Wipe,
}

impl Case {
    /// All cases, in the order of the page.
    pub const ALL: [Self; 9] = [
        Self::LostMajority,
        Self::NewQuorum,
        Self::LateNode,
        Self::ForgetfulVoter,
        Self::OldVoterSet,
        Self::UnseenCopy,
        Self::WrongJoin,
        Self::Twins,
        Self::LostAddresses,
    ];

    /// Returns the name of the case on the page.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::LostMajority => "lost majority",
            Self::NewQuorum => "new quorum",
            Self::LateNode => "late node",
            Self::ForgetfulVoter => "forgetful voter",
            Self::OldVoterSet => "old voter set",
            Self::UnseenCopy => "unseen copy",
            Self::Twins => "twins",
            Self::WrongJoin => "wrong join",
            Self::LostAddresses => "lost addresses",
        }
    }

    /// Returns the remedy, unless the whole quorum needs a recovery.
    pub(super) fn remedy(self) -> Option<Remedy> {
        match self {
            Self::UnseenCopy | Self::LostAddresses => Some(Remedy::Restart),
            Self::LostMajority => None,
            _ => Some(Remedy::Wipe),
        }
    }
}

impl Deployment<'_> {
    /// Returns whether node `id` is cut off, or its name leads elsewhere.
    fn is_unreachable(&self, id: NodeId) -> bool {
        let host = self.host(id);
        let own = &self.site.hosts[host];
        own.is_isolated || self.site.resolve(&own.node.address) != Some(host)
    }

    /// Records whether `action`, which is about to be carried out, is one of the known mistakes.
    pub(super) fn note_mistake(&mut self, action: Action) {
        let voters = &self.quorums[ORIGINAL].voters;
        match action {
            Action::Wipe(id) => {
                let mut others = voters.iter().filter(|other| **other != id);
                self.mistakes.has_wiped_all_voters |=
                    others.all(|other| self.history_id(self.host(*other)) == 0);
            }
            Action::RollBack(id) => {
                self.mistakes.has_rolled_back_all_voters |= *voters == [id];
                let was_alone = self.backups.len() == 2;
                self.mistakes.has_unreachable_sole_voter |=
                    was_alone && voters.len() > 1 && self.is_unreachable(id);
                self.mistakes.has_restored_removed_voters |= !was_alone && voters.len() == 1;
            }
            Action::RollBackAll => self.mistakes.has_rolled_back_all_voters = true,
            Action::Copy(id) if self.is_unreachable(id) => {
                self.mistakes.unseen_originals.insert(id);
            }
            Action::CopyAll => self.mistakes.has_copied_majority = voters.len() > 1,
            _ => {}
        }
    }

    /// Records the mistakes that show only after an action.
    pub(super) fn note_consequences(&mut self) {
        let voters = self.quorums[ORIGINAL]
            .voters
            .iter()
            .map(|id| self.host(*id));
        let voters = Vec::from_iter(voters);
        // These voters have not caught up since a rollback, a wipe or a partition.
        let lacking = voters
            .iter()
            .filter(|host| self.site.hosts[**host].is_isolated || self.refilling.contains(host));
        let is_forgetful = |host| self.outdated.contains(host) && self.refilling.contains(host);
        self.mistakes.has_forgetful_majority |= voters.len() > 1
            && lacking.count() > voters.len() / 2
            && voters.iter().any(is_forgetful);
        let Some(stranger) = self.quorums[STRANGER].hosts.get(&1) else {
            return;
        };
        for host in self.serving_hosts() {
            let has_joined = self.site.hosts[host].node.node_config.voters.is_empty();
            if has_joined && self.history_id(host) == self.history_id(*stranger) {
                self.mistakes.wrong_joiners.insert(host);
            }
        }
    }

    /// Returns the case that explains why `host` has broken `promise`, if there is one.
    pub(super) fn explain(&self, host: usize, promise: Promise) -> Option<Case> {
        Case::ALL
            .into_iter()
            .find(|case| self.applies(*case, host, promise))
    }

    fn applies(&self, case: Case, host: usize, promise: Promise) -> bool {
        let mistakes = &self.mistakes;
        let own = &self.site.hosts[host];
        let is_late = || self.is_late(host);
        let is_foreign = || {
            self.reports(host, |why| {
                matches!(why, PeerRejectionReason::History { .. })
            })
        };
        match (case, promise) {
            (Case::LostMajority, Promise::Follows) => self.has_lost_majority(own.quorum_index),
            (Case::NewQuorum, Promise::AnswersCorrectly | Promise::KeepsWrites) => {
                mistakes.has_wiped_all_voters
                    && self.history_id(host) != mistakes.original_history_id
            }
            (Case::NewQuorum, Promise::Follows) => mistakes.has_wiped_all_voters && is_foreign(),
            (Case::LateNode, Promise::Follows) => mistakes.has_rolled_back_all_voters && is_late(),
            (Case::ForgetfulVoter, Promise::AnswersCorrectly | Promise::KeepsWrites) => {
                mistakes.has_forgetful_majority
            }
            (Case::ForgetfulVoter, Promise::Follows) => {
                mistakes.has_forgetful_majority && is_late()
            }
            (Case::OldVoterSet, Promise::AnswersCorrectly | Promise::KeepsWrites) => {
                mistakes.has_unreachable_sole_voter
            }
            (Case::OldVoterSet, Promise::Follows) => {
                mistakes.has_restored_removed_voters && self.leader(own.quorum_index).is_none()
            }
            (Case::Twins, _) if self.quorums[SEPARATE].hosts.is_empty() => false,
            (Case::Twins, Promise::Follows)
                if mistakes.has_copied_majority && self.is_refused_as_copy(host) =>
            {
                true
            }
            (Case::Twins, _) if mistakes.has_copied_majority => !self.site.mixed_hosts.is_empty(),
            (Case::Twins, Promise::AnswersCorrectly | Promise::Follows) => {
                let is_voter = self.quorums[own.quorum_index].voters.contains(&own.node.id);
                !is_voter && self.site.mixed_hosts.contains(&host)
            }
            (Case::LostAddresses, Promise::Follows) => self.has_lost_addresses(host),
            (Case::UnseenCopy, Promise::KeepsRunning) => {
                own.quorum_index == ORIGINAL && mistakes.unseen_originals.contains(&own.node.id)
            }
            (Case::UnseenCopy, Promise::Follows) => self.site.raft(host).is_some_and(|raft| {
                raft.refused_peers().any(|peer| {
                    peer.reason == RefusalReason::CopiedDirectory
                        && raft.leader_id() == Some(peer.replica.id)
                        && mistakes.unseen_originals.contains(&peer.replica.id)
                })
            }),
            (Case::WrongJoin, Promise::Follows)
                if self.reports(host, |why| why == PeerRejectionReason::NotJoined) =>
            {
                true
            }
            (Case::WrongJoin, Promise::AnswersCorrectly | Promise::Follows) => {
                mistakes.wrong_joiners.contains(&host)
            }
            _ => false,
        }
    }

    /// Returns whether `host` rejects a peer for a reason that satisfies `is_it`.
    fn reports(&self, host: usize, is_it: fn(PeerRejectionReason) -> bool) -> bool {
        let raft = self.site.raft(host);
        raft.is_some_and(|raft| raft.rejected_peers().iter().any(|one| is_it(one.mismatch)))
    }

    /// Returns whether `host` reports that its leader lacks committed records.
    fn is_late(&self, host: usize) -> bool {
        self.reports(host, |why| {
            matches!(why, PeerRejectionReason::LacksCommitted { .. })
        })
    }

    /// Returns whether another node refuses the process of `host` as a copy.
    fn is_refused_as_copy(&self, host: usize) -> bool {
        let start = self.site.hosts[host].node.process_identity.start;
        let rafts = (0..self.site.hosts.len()).filter_map(|other| self.site.raft(other));
        let mut refused = rafts.flat_map(Raft::refused_peers);
        refused.any(|peer| peer.start == start && peer.reason == RefusalReason::CopiedDirectory)
    }

    /// Returns whether no address in the log or the command of `host` leads to a running peer.
    fn has_lost_addresses(&self, host: usize) -> bool {
        let config = &self.site.hosts[host].node.node_config;
        let logged = self
            .site
            .raft(host)
            .into_iter()
            .flat_map(|raft| raft.voters().voters());
        let listed = config
            .voters
            .iter()
            .map(|id| &config.addresses[node_id_to_index(*id)]);
        let addresses = logged.map(|voter| &voter.endpoint).chain(listed);
        let addresses = addresses.chain(&config.bootstrap_servers);
        let mut reached = addresses.filter_map(|address| self.site.resolve(address));
        reached.all(|found| found == host || self.site.raft(found).is_none())
    }

    /// Returns whether no majority of a quorum's voters runs with a directory that has a vote.
    fn has_lost_majority(&self, quorum: usize) -> bool {
        let voters = &self.quorums[quorum].voters;
        let has_vote = |id: &&NodeId| {
            let hosts = self.serving_hosts().into_iter().filter(|host| {
                let own = &self.site.hosts[*host];
                (own.quorum_index, own.node.id) == (quorum, **id)
                    && !(self.mistakes.has_rolled_back_all_voters && self.is_late(*host))
            });
            let mut rafts = hosts.filter_map(|host| self.site.raft(host));
            rafts.any(|raft| raft.has_voters_in_log() && raft.is_voter())
        };
        voters.iter().filter(has_vote).count() <= voters.len() / 2
    }
}
