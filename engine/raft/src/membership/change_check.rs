//! The liveness check before a voter change: a majority of the new voters must respond in a
//! confirmation round (see `confirm`) that started after the request.
//!
//! A voter set takes effect as soon as its record is appended. If its majority depends on a replica
//! that has just failed, nothing can be committed any more, not even a rollback. A recent Fetch
//! does not rule that out.
//!
//! The first attempt at a change starts the round, and a later attempt picks up the result.

use crate::membership::VoterChangeError;
use crate::mutant::Mutant;
use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::replication::confirm::Round;
use crate::types::{Instant, NodeId, ReplicaKey, Voter, VoterSet};
use alloc::vec::Vec;

/// The replicas that must respond before a voter change is made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RequiredResponses {
    /// The replicas of which a majority must respond.
    pub(crate) majority_of: Vec<ReplicaKey>,
    /// The replicas that must all respond.
    pub(crate) mandatory_replicas: Vec<ReplicaKey>,
    /// The observers that must be contacted, with their addresses.
    pub(crate) observers: Vec<Voter>,
    /// Whether the change is an automatic reassignment step, for which no client is waiting.
    pub(crate) is_step: bool,
}

impl RequiredResponses {
    /// Returns the responses required to change the voters from `before` to `after`. Every added
    /// voter must respond, because a dead one would only increase the required majority.
    pub(crate) fn of_change(before: &VoterSet, after: &VoterSet) -> Self {
        let added = after
            .voters()
            .iter()
            .filter(|one| !before.contains(one.key));
        Self {
            majority_of: after.voters().iter().map(|voter| voter.key).collect(),
            mandatory_replicas: added.clone().map(|voter| voter.key).collect(),
            observers: added.cloned().collect(),
            is_step: false,
        }
    }
}

/// A voter change that is waiting for replicas to confirm that they are alive.
#[derive(Clone, Debug)]
pub(crate) struct Check {
    needs: RequiredResponses,
    round: Round,
    /// The replicas that had not responded at the last attempt.
    missing: Vec<NodeId>,
}

impl Raft {
    /// Reports a new client request for a voter change. Discards the liveness checks of earlier
    /// requests, so that only later responses count.
    #[doc(hidden)]
    pub fn on_change_requested(&mut self) {
        if let State::Leader(leader) = &mut self.state {
            leader.checks.retain(|check| check.needs.is_step);
        }
    }

    /// Lets a reassignment promote only the given nodes, until the next call. Access control uses
    /// this to hold back a node that another voter would refuse.
    #[doc(hidden)]
    pub fn limit_promotions(&mut self, cleared: Vec<NodeId>) {
        self.promotable = Some(cleared);
    }

    pub(crate) fn is_promotable(&self, id: NodeId) -> bool {
        self.promotable
            .as_ref()
            .is_none_or(|cleared| cleared.contains(&id))
    }

    /// Returns the replicas whose responses the requested voter changes are waiting for.
    #[doc(hidden)]
    #[must_use]
    pub fn awaited_replicas(&self, now: Instant) -> Vec<NodeId> {
        let missing = self.requested_checks(now).flat_map(|check| &check.missing);
        let mut ids: Vec<NodeId> = missing.copied().collect();
        ids.sort_unstable();
        ids.dedup();
        ids
    }

    /// Returns whether a client's voter change is waiting for its liveness check. A reassignment
    /// pauses meanwhile, or a cancellation could never run between its steps.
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

    /// Starts or polls the liveness check for a voter change. Succeeds, consuming the check, once
    /// the replicas in `needs` have responded. A check restarts after one fetch timeout, because
    /// its responses are then stale.
    pub(crate) fn check_change(
        &mut self,
        now: Instant,
        needs: RequiredResponses,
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
                    self.include_observer(observer.clone(), round);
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
        if responded > voters.len() / 2 && check.needs.mandatory_replicas.iter().all(has_responded)
        {
            return Ok(());
        }
        if let State::Leader(leader) = &mut self.state {
            leader.checks.push(check);
        }
        Err(VoterChangeError::NotReady)
    }

    fn missing(&self, needs: &RequiredResponses, round: Round) -> Vec<NodeId> {
        let asked = needs.majority_of.iter().chain(&needs.mandatory_replicas);
        let missing = asked.filter(|key| !self.has_responded(**key, round));
        missing.map(|key| key.id).collect()
    }
}
