//! The check before each change of the voters: a majority of the new voters responds in a round
//! (`confirm`) that began after the request.
//!
//! New voters count as soon as their record is in the log. If their majority needs a replica that
//! failed a moment ago, nothing is committed any more, not even the way back. A recent Fetch does
//! not rule that out.
//!
//! The first attempt at a change begins its round, and a later attempt finds the result.

use crate::membership::VoterChangeError;
use crate::mutant::Mutant;
use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::replication::confirm::Round;
use crate::types::{Instant, NodeId, ReplicaKey, Voter, VoterSet};
use alloc::vec::Vec;

/// The responses that a change needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Needs {
    /// A majority of these must respond.
    pub(crate) majority_of: Vec<ReplicaKey>,
    /// Each of these must respond.
    pub(crate) each_of: Vec<ReplicaKey>,
    /// Those of them that are observers, with their addresses.
    pub(crate) observers: Vec<Voter>,
    /// The change is a step of a reassignment, which no client waits for.
    pub(crate) is_step: bool,
}

impl Needs {
    /// For the change from `before` to `after`. A dead new voter would only raise the majority.
    pub(crate) fn of_change(before: &VoterSet, after: &VoterSet) -> Self {
        let added = after
            .voters()
            .iter()
            .filter(|one| !before.contains(one.key));
        Self {
            majority_of: after.voters().iter().map(|voter| voter.key).collect(),
            each_of: added.clone().map(|voter| voter.key).collect(),
            observers: added.cloned().collect(),
            is_step: false,
        }
    }
}

/// A change that waits for its round.
#[derive(Clone, Debug)]
pub(crate) struct Check {
    needs: Needs,
    round: Round,
    /// The replicas that had not responded at the last attempt.
    missing: Vec<NodeId>,
}

impl Raft {
    /// A client asks for a change. No response from before this moment counts for a request.
    #[doc(hidden)]
    pub fn on_change_requested(&mut self) {
        if let State::Leader(leader) = &mut self.state {
            leader.checks.retain(|check| check.needs.is_step);
        }
    }

    /// The replicas whose responses the requested changes wait for.
    #[doc(hidden)]
    #[must_use]
    pub fn awaited_replicas(&self, now: Instant) -> Vec<NodeId> {
        let missing = self.requested_checks(now).flat_map(|check| &check.missing);
        let mut ids: Vec<NodeId> = missing.copied().collect();
        ids.sort_unstable();
        ids.dedup();
        ids
    }

    /// Whether a requested change waits for its round. A reassignment takes no step meanwhile,
    /// because a cancel would never find a gap between the steps.
    pub(crate) fn has_requested_change(&self, now: Instant) -> bool {
        self.requested_checks(now).next().is_some()
    }

    fn requested_checks(&self, now: Instant) -> impl Iterator<Item = &Check> {
        let checks = match &self.state {
            State::Leader(leader) => &leader.checks[..],
            _ => &[],
        };
        let timeout_ms = self.config.fetch_timeout_ms;
        let is_open = move |check: &&Check| now.ms_since(check.round.began) < timeout_ms;
        checks
            .iter()
            .filter(is_open)
            .filter(|check| !check.needs.is_step)
    }

    /// Succeeds once for each round in which the replicas of `needs` have responded. A round counts
    /// for one fetch timeout. Then its responses are too old, and another round begins.
    pub(crate) fn check_change(
        &mut self,
        now: Instant,
        needs: Needs,
        out: &mut Outputs,
    ) -> Result<(), VoterChangeError> {
        if self.is_mutant(Mutant::ChangeNotConfirmed) || self.is_mutant(Mutant::MajorityNotChecked)
        {
            return Ok(());
        }
        let timeout_ms = self.config.fetch_timeout_ms;
        let State::Leader(leader) = &mut self.state else {
            return Err(VoterChangeError::NotLeader(self.leader_info()));
        };
        let known = leader.checks.iter().position(|check| check.needs == needs);
        let known = known.map(|index| leader.checks.swap_remove(index));
        let is_open = |check: &Check| now.ms_since(check.round.began) < timeout_ms;
        leader.checks.retain(is_open);
        let check = match known {
            Some(check) if is_open(&check) => {
                let missing = self.missing(&check.needs, check.round);
                Check { missing, ..check }
            }
            expired => {
                let round = self.begin_round(now).expect("it leads");
                for observer in &needs.observers {
                    self.invite(observer.clone(), round);
                }
                self.ask_for_confirmation(now, out);
                let missing = self.missing(&needs, expired.map_or(round, |check| check.round));
                Check {
                    needs,
                    round,
                    missing,
                }
            }
        };
        let has_responded = |key: &ReplicaKey| self.has_responded(*key, check.round);
        let voters = &check.needs.majority_of;
        let responded = voters.iter().filter(|key| has_responded(key)).count();
        if responded > voters.len() / 2 && check.needs.each_of.iter().all(has_responded) {
            return Ok(());
        }
        if let State::Leader(leader) = &mut self.state {
            leader.checks.push(check);
        }
        Err(VoterChangeError::NotReady)
    }

    fn missing(&self, needs: &Needs, round: Round) -> Vec<NodeId> {
        let asked = needs.majority_of.iter().chain(&needs.each_of);
        let missing = asked.filter(|key| !self.has_responded(**key, round));
        missing.map(|key| key.id).collect()
    }
}
