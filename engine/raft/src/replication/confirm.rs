//! Confirmation rounds, in which the leader learns which replicas still follow it after a given
//! moment. Linearizable reads and voter changes (`change_check`) wait for a round.
//!
//! The leader's lease cannot replace a round, because an early election does not wait for the lease
//! to expire. The arrival of a Fetch proves nothing either, because it may have been sent before
//! the round started. A replica has responded once it has done one of the following in this epoch:
//!
//! - It accepted a BeginQuorumEpoch that was sent in this round or a later one. Kafka nodes and all
//!   Quorate releases do that, even as observers.
//! - It acknowledged a record that was appended after the round started.
//! - It fetched again after the response to a Fetch that arrived during the round. This is slow,
//!   but works for a replica that the leader cannot connect to.
//!
//! At most one BeginQuorumEpoch is in flight to each replica. All rounds that start meanwhile share
//! the next one.

use crate::message::{BeginQuorumEpochRequest, Request};
use crate::mutant::Mutant;
use crate::output::{Output, Outputs, RequestId};
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use crate::requests::RequestKind;
use alloc::vec::Vec;
use quorate_types::{DirectoryId, Epoch, Instant, Offset, Peer, ReplicaKey, Voter};

/// A handle to a leadership [confirmation round](crate#confirmation-round). Only responses after
/// the round's start count, and only within the same epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConfirmationRound {
    epoch: Epoch,
    number: u64,
    log_end: Offset,
    pub(crate) started_at: Instant,
}

/// The latest BeginQuorumEpoch request sent to a replica to confirm the leadership.
#[derive(Clone, Copy, Debug)]
struct LeadershipConfirmRequest {
    id: RequestId,
    replica: ReplicaKey,
    round: u64,
}

/// The state of a leader's [confirmation rounds](crate#confirmation-round).
#[derive(Clone, Debug, Default)]
pub(crate) struct ConfirmationRounds {
    latest_round: Option<ConfirmationRound>,
    /// The latest confirmation request sent to each node.
    requests: Vec<LeadershipConfirmRequest>,
    /// The observers that must confirm the leadership in addition to the voters, each with the
    /// round of confirmation requests that needs its response.
    required_observers: Vec<(Voter, ConfirmationRound)>,
}

impl Progress {
    fn has_confirmed_round(&self, round: ConfirmationRound) -> bool {
        // Kafka nodes, which send no start id, may queue a Fetch before the previous response
        // arrives.
        let has_fetched_again =
            self.process_start_id != 0 && self.last_contact_at > Some(round.started_at);
        self.last_confirmed_round >= round.number
            || self.flushed_end_offset > Some(round.log_end)
            || has_fetched_again
    }

    /// Returns whether a confirmation request may be sent to this replica.
    ///
    /// BeginQuorumEpoch aborts a pre-vote. A disconnected replica is skipped, so that a stream of
    /// reads cannot keep it from electing another leader.
    fn may_request_confirmation(&self) -> bool {
        self.last_fetch.is_some() && !self.is_disconnected
    }
}

impl Raft {
    /// Starts a round that confirms this replica's leadership, or returns `None` if it is not the
    /// leader. The requests are sent by the end of the event loop iteration.
    pub fn begin_confirmation_round(&mut self, now: Instant) -> Option<ConfirmationRound> {
        let epoch = self.epoch();
        let log_end = self.log.end();
        let State::Leader(leader) = &mut self.state else {
            return None;
        };
        let before = leader
            .confirmation_rounds
            .latest_round
            .map_or(0, |round| round.number);
        leader.confirmation_rounds.latest_round = Some(ConfirmationRound {
            epoch,
            number: before + 1,
            log_end,
            started_at: now,
        });
        leader.confirmation_rounds.latest_round
    }

    /// Returns whether a majority of the voters has confirmed the leadership in `round`.
    ///
    /// If so, no later leader had committed anything when the round started. This leader's high
    /// watermark, once known, then covers every record acknowledged before the round.
    #[must_use]
    pub fn is_leadership_confirmed(&self, round: ConfirmationRound) -> bool {
        let voters = self.voters().voters().iter();
        let responded = voters.filter(|voter| self.has_replica_confirmed(voter.key, round));
        responded.count() >= self.voters().majority()
            || self.has_planted_bug(Mutant::ReadNotConfirmed)
    }

    /// Returns whether `replica` has confirmed the leadership in `round`. The leader itself always
    /// has.
    pub(crate) fn has_replica_confirmed(
        &self,
        replica: ReplicaKey,
        round: ConfirmationRound,
    ) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        // A static voter has no directory id in the voter set, but has one in its progress.
        let voter = leader.voters.get(&replica.id);
        let voter = voter.filter(|voter| replica.matches(voter.key));
        let progress = voter.or_else(|| leader.observers.get(replica));
        round.epoch == self.epoch()
            && (replica.matches(self.config.local)
                || progress.is_some_and(|progress| progress.has_confirmed_round(round)))
    }

    /// Sends BeginQuorumEpoch to an observer that does not fetch, if this replica is the leader.
    /// The observer cannot find the quorum itself once all nodes that it knew have been replaced.
    pub fn announce_leader_to_observer(&mut self, now: Instant, observer: Peer, out: &mut Outputs) {
        let Peer { id, endpoint } = observer;
        if self.voters().get(id).is_some() || !self.election.is_durable() {
            return;
        }
        self.requests.clear_backoff(id);
        if self.requests.is_ready(id)
            && let Some(round) = self.begin_confirmation_round(now)
        {
            let key = ReplicaKey::new(id, DirectoryId::UNDEFINED);
            self.send_confirmation_request(now, Voter { key, endpoint }, round, out);
        }
    }

    /// Includes an observer in a [confirmation round](crate#confirmation-round), for at most one
    /// fetch timeout.
    pub(crate) fn require_observer_confirmation(
        &mut self,
        observer: Voter,
        round: ConfirmationRound,
    ) {
        if let State::Leader(leader) = &mut self.state {
            self.requests.clear_backoff(observer.key.id);
            let observers = &mut leader.confirmation_rounds.required_observers;
            observers.retain(|(known, _)| known.key != observer.key);
            observers.push((observer, round));
        }
    }

    /// Sends BeginQuorumEpoch to each voter that has yet to confirm the leadership, and to the
    /// observers that a voter change waits for. Skips replicas that are disconnected, have a
    /// request in flight or are in a retry backoff.
    #[inline]
    pub(crate) fn request_leadership_confirmation(&mut self, now: Instant, out: &mut Outputs) {
        if matches!(&self.state, State::Leader(leader)
            if leader.confirmation_rounds.latest_round.is_some())
        {
            self.send_latest_round_requests(now, out);
        }
    }

    #[inline(never)]
    fn send_latest_round_requests(&mut self, now: Instant, out: &mut Outputs) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(round) = leader
            .confirmation_rounds
            .latest_round
            .filter(|_| self.election.is_durable())
        else {
            return;
        };
        let timeout_ms = self.config.fetch_timeout_ms;
        let observers = &mut leader.confirmation_rounds.required_observers;
        observers.retain(|(_, round)| now.ms_since(round.started_at) < timeout_ms);
        while let Some(replica) = self.next_replica_to_confirm(round) {
            self.send_confirmation_request(now, replica, round, out);
        }
    }

    fn next_replica_to_confirm(&self, newest: ConfirmationRound) -> Option<Voter> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        let is_free = |progress: &Progress| {
            progress.may_request_confirmation() && self.requests.is_ready(progress.key.id)
        };
        // Observers go first, because one may share its node id with a voter that never responds.
        let observer =
            leader
                .confirmation_rounds
                .required_observers
                .iter()
                .find(|(observer, round)| {
                    let progress = leader.observers.get(observer.key);
                    progress.is_some_and(|progress| {
                        !progress.has_confirmed_round(*round) && is_free(progress)
                    })
                });
        if let Some((observer, _)) = observer {
            return Some(observer.clone());
        }
        let owes = |voter: &&Progress| !voter.has_confirmed_round(newest) && is_free(voter);
        let key = leader.voters.values().find(owes)?.key;
        let endpoint = self.voter_endpoint(key.id)?;
        Some(Voter { key, endpoint })
    }

    /// Sends a leadership confirmation request to `replica`. It includes the directory id, so a
    /// wiped node at the same address rejects it.
    fn send_confirmation_request(
        &mut self,
        now: Instant,
        replica: Voter,
        round: ConfirmationRound,
        out: &mut Outputs,
    ) {
        let Voter { key, endpoint } = replica;
        // The request doubles as an announcement, because continuous reads leave no free slot for a
        // separate one.
        let mut holders = Vec::new();
        if self.voters().contains(key) {
            self.on_voter_table_sent(key.id, self.holders_version());
            holders = self.announced_voter_table();
        }
        let request = Request::BeginQuorumEpoch(BeginQuorumEpochRequest {
            voter: Some(key),
            leader_id: self.local_id(),
            epoch: self.epoch(),
            endpoint: Some(self.own_address().clone()),
            holders,
        });
        let kind = RequestKind::BeginQuorumEpoch;
        let id = self.requests.start(now, key.id, kind);
        if let State::Leader(leader) = &mut self.state {
            let requests = &mut leader.confirmation_rounds.requests;
            requests.retain(|request| request.replica.id != key.id);
            requests.push(LeadershipConfirmRequest {
                id,
                replica: key,
                round: round.number,
            });
        }
        let to = Peer {
            id: key.id,
            endpoint,
        };
        out.push(Output::Send { to, id, request });
    }

    /// Records that BeginQuorumEpoch request `id` was accepted. Returns whether it was a
    /// confirmation request to an observer.
    pub(crate) fn on_confirmation_accepted(&mut self, id: RequestId) -> bool {
        let State::Leader(leader) = &mut self.state else {
            return false;
        };
        let mut requests = leader.confirmation_rounds.requests.iter();
        let Some(&LeadershipConfirmRequest { replica, round, .. }) =
            requests.find(|one| one.id == id)
        else {
            return false;
        };
        if let Some(progress) = leader.replica_progress_mut(replica) {
            progress.last_confirmed_round = round;
        }
        !self.voters().contains(replica)
    }
}
