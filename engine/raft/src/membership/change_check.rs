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
use crate::replication::confirm::ConfirmationRound;
use alloc::vec::Vec;
use quorate_types::{Instant, NodeId, ReplicaKey, Voter, VoterSet};

/// The replicas that must respond before a voter change is made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RequiredResponses {
    /// The replicas of which a majority must respond.
    pub(crate) majority_set: Vec<ReplicaKey>,
    /// The replicas that must all respond.
    pub(crate) mandatory_replicas: Vec<ReplicaKey>,
    /// The observers that must be contacted, with their addresses.
    pub(crate) observers: Vec<Voter>,
    /// Whether the change is an automatic reassignment step, for which no client is waiting.
    pub(crate) is_reassignment_step: bool,
}

impl RequiredResponses {
    /// Returns the responses required to change the voters from `before` to `after`. Every added
    /// voter must respond, because a dead one would only increase the required majority.
    pub(crate) fn for_voter_change(before: &VoterSet, after: &VoterSet) -> Self {
        let added = after
            .voters()
            .iter()
            .filter(|one| !before.contains(one.key));
        Self {
            majority_set: after.voters().iter().map(|voter| voter.key).collect(),
            mandatory_replicas: added.clone().map(|voter| voter.key).collect(),
            observers: added.cloned().collect(),
            is_reassignment_step: false,
        }
    }
}

/// A voter change that is waiting for replicas to confirm that they are alive.
#[derive(Clone, Debug)]
pub(crate) struct LivenessCheck {
    required_responses: RequiredResponses,
    confirmation_round: ConfirmationRound,
    /// The replicas that had not responded at the last attempt.
    unresponsive_replicas: Vec<NodeId>,
}

impl Raft {
    /// Reports a new client request for a voter change. Discards the liveness checks of earlier
    /// requests, so that only later responses count.
    pub fn on_voter_change_requested(&mut self) {
        if let State::Leader(leader) = &mut self.state {
            leader
                .voter_change_liveness_checks
                .retain(|check| check.required_responses.is_reassignment_step);
        }
    }

    /// Lets a reassignment promote only the given nodes, until the next call. Access control uses
    /// this to hold back a node that another voter would refuse.
    pub fn set_promotable_nodes(&mut self, cleared: Vec<NodeId>) {
        self.promotable_nodes = Some(cleared);
    }

    pub(crate) fn is_promotable(&self, id: NodeId) -> bool {
        self.promotable_nodes
            .as_ref()
            .is_none_or(|cleared| cleared.contains(&id))
    }

    /// Returns the replicas whose responses the requested voter changes are waiting for.
    #[must_use]
    pub fn replicas_blocking_voter_change(&self, now: Instant) -> Vec<NodeId> {
        let missing = self
            .client_liveness_checks(now)
            .flat_map(|check| &check.unresponsive_replicas);
        let mut ids: Vec<NodeId> = missing.copied().collect();
        ids.sort_unstable();
        ids.dedup();
        ids
    }

    /// Returns whether a client's voter change is waiting for its liveness check. A reassignment
    /// pauses meanwhile, or a cancellation could never run between its steps.
    pub(crate) fn has_pending_voter_change(&self, now: Instant) -> bool {
        self.client_liveness_checks(now).next().is_some()
    }

    fn client_liveness_checks(&self, now: Instant) -> impl Iterator<Item = &LivenessCheck> {
        let checks = match &self.state {
            State::Leader(leader) => &leader.voter_change_liveness_checks[..],
            _ => &[],
        };
        let timeout_ms = self.config.fetch_timeout_ms;
        let is_open = move |check: &&LivenessCheck| {
            now.ms_since(check.confirmation_round.started_at) < timeout_ms
        };
        checks
            .iter()
            .filter(is_open)
            .filter(|check| !check.required_responses.is_reassignment_step)
    }

    /// Starts or polls the liveness check for a voter change. Succeeds, consuming the check, once
    /// the replicas in `required_responses` have responded. A check restarts after one fetch
    /// timeout, because its responses are then stale.
    pub(crate) fn poll_liveness_check(
        &mut self,
        now: Instant,
        required_responses: RequiredResponses,
        out: &mut Outputs,
    ) -> Result<(), VoterChangeError> {
        if self.has_planted_bug(Mutant::ChangeNotConfirmed)
            || self.has_planted_bug(Mutant::MajorityNotChecked)
        {
            return Ok(());
        }
        let timeout_ms = self.config.fetch_timeout_ms;
        let State::Leader(leader) = &mut self.state else {
            return Err(VoterChangeError::NotLeader(self.leader_info()));
        };
        let known = leader
            .voter_change_liveness_checks
            .iter()
            .position(|check| check.required_responses == required_responses);
        let known = known.map(|index| leader.voter_change_liveness_checks.swap_remove(index));
        let is_open =
            |check: &LivenessCheck| now.ms_since(check.confirmation_round.started_at) < timeout_ms;
        leader.voter_change_liveness_checks.retain(is_open);
        let check = match known {
            Some(check) if is_open(&check) => {
                let unresponsive_replicas =
                    self.unresponsive_replicas(&check.required_responses, check.confirmation_round);
                LivenessCheck {
                    unresponsive_replicas,
                    ..check
                }
            }
            expired => {
                let confirmation_round = self.begin_confirmation_round(now).expect("it leads");
                for observer in &required_responses.observers {
                    self.require_observer_confirmation(observer.clone(), confirmation_round);
                }
                self.request_leadership_confirmation(now, out);
                let unresponsive_replicas = self.unresponsive_replicas(
                    &required_responses,
                    expired.map_or(confirmation_round, |check| check.confirmation_round),
                );
                LivenessCheck {
                    required_responses,
                    confirmation_round,
                    unresponsive_replicas,
                }
            }
        };
        let has_responded =
            |key: &ReplicaKey| self.has_replica_confirmed(*key, check.confirmation_round);
        let voters = &check.required_responses.majority_set;
        let responded = voters.iter().filter(|key| has_responded(key)).count();
        if responded > voters.len() / 2
            && check
                .required_responses
                .mandatory_replicas
                .iter()
                .all(has_responded)
        {
            return Ok(());
        }
        if let State::Leader(leader) = &mut self.state {
            leader.voter_change_liveness_checks.push(check);
        }
        Err(VoterChangeError::NotReady)
    }

    fn unresponsive_replicas(
        &self,
        needs: &RequiredResponses,
        round: ConfirmationRound,
    ) -> Vec<NodeId> {
        let asked = needs.majority_set.iter().chain(&needs.mandatory_replicas);
        let missing = asked.filter(|key| !self.has_replica_confirmed(**key, round));
        missing.map(|key| key.id).collect()
    }
}
